//! An admin client for REST and gRPC. Each failure states whether the call certainly had no effect, or may have had
//! one.

mod grpc;
mod stream;

pub use grpc::GrpcFailure;
pub use stream::{Frame, Stream};

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use serde_json::Value;

/// A client of one node's admin API. Each call opens a new connection, because a pooled connection could hide a network
/// partition.
#[derive(Clone)]
pub struct Admin {
    address: SocketAddr,
    token: String,
}

/// A REST response with a status below 500.
#[derive(Clone, Debug)]
pub struct AdminResponse {
    pub status: u16,
    pub body: Value,
    /// The value of the `Flotilla-Log-Index` header.
    pub index: Option<u64>,
    /// The revision from the `ETag` header.
    pub revision: Option<u64>,
}

/// A call that got no response, or a server error.
#[derive(Clone, Debug)]
pub struct AdminCallError {
    /// Whether the call certainly has no effect, now or later.
    pub definite: bool,
    pub text: String,
}

impl std::fmt::Display for AdminCallError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.text)
    }
}

/// A REST request.
#[derive(Clone, Debug, Default)]
pub struct AdminRequest<'a> {
    pub method: &'a str,
    pub path: &'a str,
    pub body: Option<&'a Value>,
    pub if_match: Option<u64>,
    pub request_id: Option<uuid::Uuid>,
}

impl Admin {
    pub fn new(address: SocketAddr, token: &str) -> Admin {
        Admin { address, token: token.to_owned() }
    }

    pub async fn get(&self, path: &str, limit: Duration) -> Result<AdminResponse, AdminCallError> {
        self.call(AdminRequest { method: "GET", path, ..AdminRequest::default() }, limit).await
    }
    pub async fn post(&self, path: &str, body: &Value, limit: Duration) -> Result<AdminResponse, AdminCallError> {
        self.call(AdminRequest { method: "POST", path, body: Some(body), ..AdminRequest::default() }, limit).await
    }

    /// Sends a REST request. A status of 500 or above is an error. The request may then still have taken effect, unless
    /// the server's response rules that out.
    pub async fn call(&self, ask: AdminRequest<'_>, limit: Duration) -> Result<AdminResponse, AdminCallError> {
        let unsure = |text: String| AdminCallError { definite: false, text };
        let request = self.request(&ask).map_err(|error| AdminCallError { definite: true, text: error.to_string() })?;
        let client: Client<HttpConnector, Full<Bytes>> =
            Client::builder(TokioExecutor::new()).pool_max_idle_per_host(0).build_http();
        let answer = async {
            let response = client.request(request).await.map_err(|error| AdminCallError {
                definite: error.is_connect(),
                text: format!("{} {}: {error}", ask.method, ask.path),
            })?;
            let number = |name: &str| {
                let text = response.headers().get(name)?.to_str().ok()?;
                text.trim_start_matches("W/").trim_matches('"').parse().ok()
            };
            let (index, revision) = (number("flotilla-log-index"), number("etag"));
            let status = response.status().as_u16();
            let bytes = response.into_body().collect().await.map_err(|error| unsure(error.to_string()))?.to_bytes();
            let body = serde_json::from_slice(&bytes)
                .unwrap_or_else(|_| Value::String(String::from_utf8_lossy(&bytes).into_owned()));
            if status >= 500 {
                let definite = body["definite"].as_bool().unwrap_or(false);
                return Err(AdminCallError { definite, text: format!("{status} {body}") });
            }
            Ok(AdminResponse { status, body, index, revision })
        };
        match tokio::time::timeout(limit, answer).await {
            Ok(answer) => answer,
            Err(_) => Err(unsure(format!("{} {}: no answer within {limit:?}", ask.method, ask.path))),
        }
    }

    fn request(&self, ask: &AdminRequest<'_>) -> Result<http::Request<Full<Bytes>>, http::Error> {
        let mut request = http::Request::builder()
            .method(ask.method)
            .uri(format!("http://{}{}", self.address, ask.path))
            .header("authorization", format!("Bearer {}", self.token))
            .header("content-type", "application/json");
        if let Some(revision) = ask.if_match {
            request = request.header("if-match", format!("\"{revision}\""));
        }
        if let Some(id) = ask.request_id {
            request = request.header("flotilla-request-id", id.to_string());
        }
        request.body(Full::new(ask.body.map_or_else(Bytes::new, |body| Bytes::from(body.to_string()))))
    }
}
