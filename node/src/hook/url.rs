//! A URL as the hook: a POST of JSON, signed if there is a secret.

use std::path::Path;

use anyhow::{Context, Result, anyhow, bail};
use aws_lc_rs::hmac;
use http::{Request, StatusCode, Uri, header};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::{Client, connect::HttpConnector};
use hyper_util::rt::TokioExecutor;

use super::{Facts, Unreached};
use crate::config::secret_file;

#[derive(Debug)]
pub(super) struct Endpoint {
    url: Uri,
    client: Client<HttpsConnector<HttpConnector>, String>,
    key: Option<hmac::Key>,
}

impl Endpoint {
    pub fn new(url: Uri, secret: Option<&Path>) -> Result<Self> {
        let tls =
            HttpsConnectorBuilder::new().with_provider_and_native_roots(rustls::crypto::aws_lc_rs::default_provider());
        let connector = tls.context("actions.hook needs the system's CA certificates")?.https_or_http().enable_http1();
        // On a connection that was at rest, a failure would not tell whether the hook has acted.
        let client = Client::builder(TokioExecutor::new()).pool_max_idle_per_host(0).build(connector.build());
        let secret = secret.map(|file| secret_file::read("actions.secret_file", file)).transpose()?;
        let key = secret.map(|secret| hmac::Key::new(hmac::HMAC_SHA256, secret.trim().as_bytes()));
        Ok(Endpoint { url, client, key })
    }

    /// The answer's body is not read, and a redirection is not followed.
    pub async fn post(&self, facts: &Facts) -> Result<()> {
        let (body, mut request) =
            (facts.json(), Request::post(&self.url).header(header::CONTENT_TYPE, "application/json"));
        if let Some(key) = &self.key {
            request = request
                .header("flotilla-signature", format!("sha256={}", hex::encode(hmac::sign(key, body.as_bytes()))));
        }
        match self.client.request(request.body(body)?).await.map(|answer| answer.status()) {
            Ok(StatusCode::OK) => Ok(()),
            Ok(busy @ (StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS)) => {
                Err(anyhow!(busy).context(Unreached))
            }
            Ok(status) => bail!("the hook answered {status}"),
            Err(error) if error.is_connect() => Err(error).context(Unreached),
            Err(error) => Err(error.into()),
        }
    }
}
