//! Sends the requests to a provider, within bounds on their time and size.

use std::io;
use std::time::Duration;

use futures::future::BoxFuture;
use openidconnect::{AsyncHttpClient, HttpRequest, HttpResponse};

use crate::settings::is_secure_url;

/// The time that the identity provider has for one answer.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum size of one answer of the identity provider.
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// An HTTP client. It must follow no redirect, because a request may hold the client's secret.
pub trait Transport: Send + Sync {
    fn send(&self, request: HttpRequest, max_response_bytes: usize) -> BoxFuture<'_, Result<HttpResponse, String>>;
}

pub(crate) struct BoundedClient {
    pub transport: Box<dyn Transport>,
    /// Whether the issuer uses plain HTTP on loopback. No other provider may send the node to its local services.
    pub is_local: bool,
}

impl BoundedClient {
    /// Refuses an address that the provider has named, if secrets would be exposed on the way there.
    pub fn check_url(&self, url: &str) -> Result<(), String> {
        if is_secure_url(url) && (self.is_local || url.starts_with("https:")) {
            return Ok(());
        }
        Err(format!("{url} does not use HTTPS"))
    }
}

impl<'c> AsyncHttpClient<'c> for BoundedClient {
    type Error = io::Error;
    type Future = BoxFuture<'c, io::Result<HttpResponse>>;

    fn call(&'c self, request: HttpRequest) -> Self::Future {
        Box::pin(async move {
            let url = request.uri().to_string();
            self.check_url(&url).map_err(io::Error::other)?;

            let sent = tokio::time::timeout(REQUEST_TIMEOUT, self.transport.send(request, MAX_RESPONSE_BYTES)).await;
            let answer = sent.unwrap_or_else(|_| Err(format!("no answer within {} s", REQUEST_TIMEOUT.as_secs())));
            answer.map_err(|why| io::Error::other(format!("{url}: {why}")))
        })
    }
}
