//! The access log: one line per admin request for each of the log targets [`REQUESTS`] and [`HTTPD`] that is enabled.
//!
//! A line has the caller, the route and the outcome. Bodies, queries and headers hold secrets and are never logged,
//! except for `Host` and `User-Agent` in the `httpd` line.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Instant;

use axum::body::Body;
use axum::extract::{ConnectInfo, MatchedPath, Request};
use axum::http::header::{HOST, USER_AGENT};
use axum::http::uri::{Authority, Scheme};
use axum::http::{HeaderMap, Method, Version};
use axum::middleware::Next;
use axum::response::Response;
use hyper::body::{Frame, SizeHint};
use tracing::Level;

/// The `tracing` target reserved for the access log.
pub const REQUESTS: &str = "flotilla::requests";
/// The `tracing` target reserved for the access log in the format of SFTPGo 0.9.
pub const HTTPD: &str = "flotilla::httpd";
/// The maximum number of characters logged for a text that the client chooses.
const MAX_TEXT_CHARS: usize = 200;
/// The path prefix of health probes, which are too frequent to log.
const HEALTH: &str = "/grpc.health.";

/// The access log fields that become known only while the request is being handled.
#[derive(Default)]
struct LogFields {
    caller: Option<String>,
    request_id: Option<String>,
}

tokio::task_local! {
    static LOG_FIELDS: RefCell<LogFields>;
}

/// Records the caller of the current request.
pub(crate) fn record_caller(caller: &str) {
    let _ = LOG_FIELDS.try_with(|known| known.borrow_mut().caller = Some(caller.to_owned()));
}

/// Records the request id that the current response carries.
pub(crate) fn record_request_id(request_id: &str) {
    let _ = LOG_FIELDS.try_with(|known| known.borrow_mut().request_id = Some(request_id.to_owned()));
}

/// The middleware that logs each request.
pub(crate) async fn log(request: Request, next: Next) -> Response {
    let is_enabled = tracing::enabled!(target: REQUESTS, Level::INFO) || tracing::enabled!(target: HTTPD, Level::INFO);
    if !is_enabled || request.uri().path().starts_with(HEALTH) {
        return next.run(request).await;
    }
    let mut line = AccessLogLine::of(&request);
    let run = async {
        let response = next.run(request).await;
        (response, LOG_FIELDS.with(RefCell::take))
    };
    let (response, known) = LOG_FIELDS.scope(RefCell::default(), run).await;
    let shown = |name: &str| response.headers().get(name).and_then(|value| value.to_str().ok()).map(str::to_owned);
    line.request_id = known.request_id.or_else(|| shown("flotilla-request-id"));
    line.caller = known.caller.unwrap_or_default();
    line.status = response.status().as_u16();
    line.record_grpc_status(response.headers());
    response.map(|body| Body::new(LoggedBody { body, line }))
}

/// An access log line. It is written on drop, when the response has ended or the caller has disconnected.
struct AccessLogLine {
    begun: Instant,
    method: Method,
    route: String,
    uri: String,
    version: Version,
    user_agent: String,
    /// The client's address, or `None` for a client of the Unix socket.
    remote_addr: Option<String>,
    caller: String,
    /// The request's idempotency id. Only write requests have one.
    request_id: Option<String>,
    /// The HTTP status, or 0 if the caller disconnected before the response.
    status: u16,
    response_body_bytes: u64,
    /// The gRPC status, which arrives at the end of the response.
    call: Option<tonic::Code>,
}

impl AccessLogLine {
    fn of(request: &Request) -> AccessLogLine {
        let pattern = request.extensions().get::<MatchedPath>().map(MatchedPath::as_str);
        let asked = || truncated(request.uri().path());
        let user_agent = request.headers().get(USER_AGENT).map(|value| String::from_utf8_lossy(value.as_bytes()));
        let peer = request.extensions().get::<ConnectInfo<SocketAddr>>();
        AccessLogLine {
            begun: Instant::now(),
            method: request.method().clone(),
            // The pattern of a gRPC route names only the service, so log the path instead.
            route: pattern.filter(|pattern| !pattern.contains("{*")).map_or_else(asked, str::to_owned),
            uri: uri_without_secrets(request),
            version: request.version(),
            user_agent: truncated(&user_agent.unwrap_or_default()),
            remote_addr: peer.map(|peer| peer.0.to_string()),
            caller: String::new(),
            request_id: None,
            status: 0,
            response_body_bytes: 0,
            call: None,
        }
    }

    fn record_grpc_status(&mut self, fields: &HeaderMap) {
        self.call = fields.get("grpc-status").map(|code| tonic::Code::from_bytes(code.as_bytes())).or(self.call);
    }

    /// Writes the line in Flotilla's own format.
    fn log_request(&self) {
        let AccessLogLine { begun, method, route, remote_addr, caller, request_id, status, call, .. } = self;
        tracing::info!(
            target: REQUESTS,
            sender = "request",
            method = method.as_str(),
            route = route.as_str(),
            caller = caller.as_str(),
            remote_addr = remote_addr.as_deref(),
            status,
            grpc_status = call.map(|code| format!("{code:?}")),
            ms = begun.elapsed().as_millis() as u64,
            request_id = request_id.as_deref(),
        );
    }

    /// Writes the line in the format of SFTPGo 0.9, whose fields are present in every line.
    fn log_httpd(&self) {
        tracing::info!(
            target: HTTPD,
            sender = "httpd",
            method = self.method.as_str(),
            proto = ?self.version,
            remote_addr = self.remote_addr.as_deref().unwrap_or_default(),
            request_id = self.request_id.clone().unwrap_or_else(|| uuid::Uuid::new_v4().to_string()),
            uri = self.uri.as_str(),
            user_agent = self.user_agent.as_str(),
            resp_status = self.status,
            resp_size = self.response_body_bytes,
            elapsed_ms = self.begun.elapsed().as_millis() as u64,
            grpc_status = self.call.map(|code| format!("{code:?}")),
        );
    }
}

impl Drop for AccessLogLine {
    fn drop(&mut self) {
        self.log_request();
        self.log_httpd();
    }
}

/// Returns the request's absolute URI without its query and user information. The listener supplies the scheme.
fn uri_without_secrets(request: &Request) -> String {
    let scheme = request.extensions().get::<Scheme>().map_or("http", Scheme::as_str);
    let header = || request.headers().get(HOST)?.to_str().ok();
    let authority = request.uri().authority().map(Authority::as_str).or_else(header).unwrap_or_default();
    let host = authority.rsplit_once('@').map_or(authority, |(_, host)| host);
    format!("{scheme}://{}{}", truncated(host), truncated(request.uri().path()))
}

fn truncated(text: &str) -> String {
    text.chars().take(MAX_TEXT_CHARS).collect()
}

/// A response body that owns the request's access log line, so that the line is written when the response ends.
struct LoggedBody {
    body: Body,
    line: AccessLogLine,
}

impl hyper::body::Body for LoggedBody {
    type Data = axum::body::Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Self::Data>, Self::Error>>> {
        let polled = Pin::new(&mut self.body).poll_frame(cx);
        if let Poll::Ready(Some(Ok(frame))) = &polled {
            self.line.response_body_bytes += frame.data_ref().map_or(0, |data| data.len() as u64);
            if let Some(trailers) = frame.trailers_ref() {
                self.line.record_grpc_status(trailers);
            }
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_logged_uri_has_the_listeners_scheme_no_secret_and_a_bounded_length() {
        let logged = |uri: &str| {
            let request = Request::builder().uri(uri).header(HOST, "node:8080").extension(Scheme::HTTPS);
            uri_without_secrets(&request.body(Body::empty()).unwrap())
        };
        assert_eq!(logged("/users/ann?token=secret"), "https://node:8080/users/ann");
        assert_eq!(logged("http://ann:secret@other/users"), "https://other/users");
        assert_eq!(logged(&"/a".repeat(1000)).len(), "https://node:8080".len() + MAX_TEXT_CHARS);
    }
}
