//! The HTTP client with which `flotilla dev` calls the admin port of its nodes.

use std::path::Path;
use std::time::Duration;

use anyhow::{Error, Result};
use http::{Method, Request, StatusCode, header};
use http_body_util::{BodyExt, Limited};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use serde_json::Value;

const TIMEOUT: Duration = Duration::from_secs(2);
const MAX_RESPONSE_BYTES: usize = 1 << 20;

pub(super) struct AdminClient {
    port: u16,
    token: String,
}

impl AdminClient {
    /// Creates a client for the node at `port`, with the admin token of the cluster in `dir`.
    pub fn new(port: u16, dir: &Path) -> Result<Self> {
        let token = std::fs::read_to_string(dir.join("admin.token"))?;
        Ok(AdminClient { port, token: token.trim().to_owned() })
    }

    pub async fn get(&self, path: &str) -> Result<(StatusCode, Value)> {
        self.send(Method::GET, path, String::new()).await
    }

    /// Returns the status and the body of the response. A body that is not JSON becomes null.
    pub async fn send(&self, method: Method, path: &str, body: String) -> Result<(StatusCode, Value)> {
        let request = Request::builder()
            .method(method)
            .uri(format!("http://127.0.0.1:{}{path}", self.port))
            .header(header::AUTHORIZATION, format!("Bearer {}", self.token))
            .body(body)?;

        let exchange = async {
            let response = Client::builder(TokioExecutor::new()).build_http().request(request).await?;
            let status = response.status();
            let body = Limited::new(response.into_body(), MAX_RESPONSE_BYTES).collect().await;
            let bytes = body.map_err(Error::from_boxed)?.to_bytes();

            Ok((status, serde_json::from_slice(&bytes).unwrap_or_default()))
        };
        tokio::time::timeout(TIMEOUT, exchange).await?
    }
}
