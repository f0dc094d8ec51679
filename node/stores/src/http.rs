//! An HTTP client with limits on time and response size. It follows no redirects, and its errors never contain a URL
//! path.

mod connector;
pub mod trust;

use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use flotilla_vfs::{Buffer, VfsError, VfsResult};
use http::header::USER_AGENT;
use http::{HeaderValue, Request, Response, StatusCode, Uri};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full};
use hyper::body::{Body as _, Incoming};
use hyper_rustls::{ConfigBuilderExt, HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::capture_connection;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use rustls::ClientConfig;
use tokio::time::timeout;

use self::connector::Connector;

const READ_TIMEOUT: Duration = Duration::from_secs(60);
/// The idle timeout of pooled connections. It is shorter than the servers' timeouts, because a request on a connection
/// that has just closed has an unknown outcome.
const IDLE_TIMEOUT: Duration = Duration::from_secs(4);
/// The size limit of responses other than file content. It is large because Tahoe-LAFS lists a whole folder in one
/// response.
pub const MAX_RESPONSE_BYTES: usize = 64 << 20;

pub type Body = UnsyncBoxBody<Bytes, io::Error>;

/// An extension of a request, with the time that the server may work before it answers.
#[derive(Clone, Copy, Default)]
pub struct WorkTime(pub Duration);

/// A pooling HTTP client that connects only to allowed addresses.
#[derive(Clone)]
pub struct Http {
    client: Client<HttpsConnector<Connector>, Body>,
    connector: Connector,
}

impl Http {
    /// Creates a client that trusts the system's CA certificates. `may_reach` decides which IP addresses the client may
    /// connect to.
    pub fn new(may_reach: impl Fn(IpAddr) -> bool + Send + Sync + 'static) -> io::Result<Self> {
        Ok(Http::with(Connector::new(may_reach), system_trust()?))
    }

    /// Creates a client for a hook, whose address the operator has chosen. It follows `HTTPS_PROXY` only on request.
    pub fn for_hook(ca_file: Option<&Path>, uses_proxy: bool) -> Result<Self, String> {
        let tls = ca_file.map_or_else(|| system_trust().map_err(|error| error.to_string()), file_trust)?;
        let connector = Connector::new(|_| true);
        Ok(Http::with(if uses_proxy { connector } else { connector.without_proxy() }, tls))
    }

    /// Returns a client that trusts only the certificates in `ca_file`, if one is given.
    pub fn trusting(&self, ca_file: Option<&Path>) -> Result<Self, String> {
        let Some(file) = ca_file else { return Ok(self.clone()) };
        Ok(Http::with(self.connector.clone(), file_trust(file)?))
    }

    fn with(connector: Connector, tls: ClientConfig) -> Self {
        let tls = HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http().enable_http1();
        let mut client = Client::builder(TokioExecutor::new());
        client.pool_timer(TokioTimer::new()).pool_idle_timeout(IDLE_TIMEOUT).pool_max_idle_per_host(64);
        Http { client: client.build(tls.wrap_connector(connector.clone())), connector }
    }

    /// Sends a request and reads the whole response. [`VfsError::StorageRefused`] means that nothing was sent.
    pub async fn send(&self, request: Request<Bytes>, max_response_bytes: usize) -> VfsResult<Response<Bytes>> {
        let WorkTime(work_time) = request.extensions().get().copied().unwrap_or_default();
        // Allow one more second per 64 KiB.
        let time_limit = READ_TIMEOUT + work_time + Duration::from_secs(request.body().len() as u64 >> 16);
        collect(
            timeout(time_limit, self.begin(request.map(full_body))).await.map_err(incomplete_response)??,
            max_response_bytes,
        )
        .await
    }

    /// Sends a request, and ignores the body of the response. The caller must apply a timeout.
    pub async fn head_of(&self, request: Request<Bytes>) -> VfsResult<Response<()>> {
        Ok(self.begin(request.map(full_body)).await?.map(drop))
    }

    /// Sends a request and waits for the response headers. The caller must apply a timeout.
    pub(crate) async fn begin(&self, mut request: Request<Body>) -> VfsResult<Response<Incoming>> {
        // Common firewall rules refuse a request without this header.
        request.headers_mut().entry(USER_AGENT).or_insert(HeaderValue::from_static("flotilla"));

        let connection = capture_connection(&mut request);
        let response = self.client.request(request).await;

        // MinIO closes the connection after a failed condition, without saying so. A further request would be lost.
        if response.as_ref().is_ok_and(|response| response.status() == StatusCode::PRECONDITION_FAILED)
            && let Some(connected) = &*connection.connection_metadata()
        {
            connected.poison();
        }

        let unreached = |why| VfsError::StorageRefused(format!("the store cannot be reached: {why}"));
        response.map_err(|error| if error.is_connect() { unreached(cause(&error)) } else { incomplete_response(error) })
    }
}

fn system_trust() -> io::Result<ClientConfig> {
    let tls = ClientConfig::builder_with_provider(rustls::crypto::aws_lc_rs::default_provider().into());
    Ok(tls.with_safe_default_protocol_versions().map_err(io::Error::other)?.with_native_roots()?.with_no_client_auth())
}

fn file_trust(file: &Path) -> Result<ClientConfig, String> {
    trust::config(file).map_err(|error| format!("ca_file: {}: {error}", file.display()))
}

pub fn full_body(data: Bytes) -> Body {
    Full::new(data).map_err(|never| match never {}).boxed_unsync()
}

pub async fn collect(response: Response<Incoming>, max_response_bytes: usize) -> VfsResult<Response<Bytes>> {
    let (head, mut body) = response.into_parts();
    let mut data = Buffer::with_capacity(max_response_bytes.min(body.size_hint().lower() as usize));
    let all = async {
        while let Some(frame) = timeout(READ_TIMEOUT, body.frame()).await.map_err(incomplete_response)? {
            data.extend_from_slice(&frame.map_err(incomplete_response)?.into_data().unwrap_or_default());
            if data.len() > max_response_bytes {
                return Err(unknown_outcome("the store's answer is too long"));
            }
        }
        Ok(())
    };
    timeout(15 * READ_TIMEOUT, all).await.map_err(incomplete_response)??;
    Ok(Response::from_parts(head, Bytes::from_owner(data)))
}

/// Validates the URL of the setting `key`, and returns it without a trailing `/`.
pub fn base_url(key: &str, text: &str) -> Result<String, String> {
    let is_plain = |url: Uri| matches!(url.scheme_str(), Some("http" | "https")) && !text.contains(['@', '?', '#']);
    let text = text.trim().trim_end_matches('/');
    text.parse().is_ok_and(is_plain).then(|| text.to_owned()).ok_or(format!("{key}: give a URL like https://host:port"))
}

/// Returns the error for a request that may have taken effect.
pub fn unknown_outcome(text: impl ToString) -> VfsError {
    io::Error::other(text.to_string()).into()
}

pub fn incomplete_response(error: impl std::error::Error) -> VfsError {
    unknown_outcome(format!("no whole answer from the store: {}", cause(&error)))
}

fn cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| with_advice(error.to_string()), cause)
}

/// Appends a hint to errors that a misconfigured endpoint causes.
fn with_advice(error: String) -> String {
    let remedies = [
        ("Connection refused", "check the endpoint's host and port"),
        ("lookup address", "check the endpoint's host; S3 may need force_path_style"),
        ("corrupt message", "this port speaks no TLS, so try http:// or another port"),
        ("invalid HTTP", "this port speaks no plain HTTP, so try https:// or another port"),
        ("invalid peer certificate", "name the store's certificate or its CA in ca_file"),
    ];
    remedies
        .iter()
        .find(|(sign, _)| error.contains(sign))
        .map(|(_, remedy)| format!("{error}: {remedy}"))
        .unwrap_or(error)
}
