//! Opens the sign-on of the console and of the portal, and checks both against their providers.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use flotilla_auth::secret_file;
use flotilla_cli::SignOnSite;
use flotilla_sign_on::{SignOn, Transport};
use flotilla_stores::Http;
use futures::future::BoxFuture;
use http::{Request, Response};

use crate::config::{ConfigArgs, SignOnSection};
use crate::hook::url::described;

struct Client(Http);

impl Transport for Client {
    fn send(&self, request: Request<Vec<u8>>, max_bytes: usize) -> BoxFuture<'_, Result<Response<Vec<u8>>, String>> {
        Box::pin(async move {
            let response = self.0.send(request.map(Bytes::from), max_bytes).await;
            Ok(response.map_err(|error| described(&error).to_string())?.map(Vec::from))
        })
    }
}

/// Fails if a file of the section cannot be used. The provider is not asked.
pub fn open(SignOnSection { key, settings, public_url }: SignOnSection<'_>) -> Result<SignOn> {
    secret_file::read(&format!("{key}.client_secret_file"), &settings.client_secret_file)?;

    let http = Http::for_hook(settings.ca_file.as_deref(), settings.use_proxy);
    let opened = http.and_then(|http| SignOn::new(settings.clone(), public_url, Box::new(Client(http))));
    opened.map_err(anyhow::Error::msg).context(key)
}

pub async fn check(file: &Path) -> Result<Vec<SignOnSite>> {
    let config = ConfigArgs::of(file).load()?.config;

    let mut sites = Vec::new();
    for section in config.sign_on_sections() {
        // As root, the check would pass with a secret that the service cannot read.
        let sign_on = crate::owner::run(&config.node.data, || open(section))?;
        sites.push(SignOnSite {
            section: section.key,
            issuer: section.settings.issuer.clone(),
            redirect_uri: sign_on.callback_url().to_owned(),
            fault: sign_on.check().await.err().map(|refusal| refusal.reason.replace(char::is_control, " ")),
        });
    }

    ensure!(!sites.is_empty(), "{} has no [admin.sign_on], and no portal with a [portal.sign_on]", file.display());
    Ok(sites)
}
