//! The access log: one line per admin request, if the log target [`REQUESTS`] is enabled.
//!
//! A line has the caller, the route and the outcome. Bodies, queries and headers hold secrets and are never logged.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Instant;

use axum::body::Body;
use axum::extract::{ConnectInfo, MatchedPath, Request};
use axum::http::{HeaderMap, Method};
use axum::middleware::Next;
use axum::response::Response;
use hyper::body::{Frame, SizeHint};
use tracing::Level;

/// The `tracing` target reserved for the access log.
pub const REQUESTS: &str = "flotilla::requests";
/// The maximum number of characters logged for an unknown path.
const MAX_PATH_CHARS: usize = 200;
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
    if !tracing::enabled!(target: REQUESTS, Level::INFO) || request.uri().path().starts_with(HEALTH) {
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
    /// The client's address, or `None` for a client of the Unix socket.
    remote_addr: Option<String>,
    caller: String,
    /// The request's idempotency id. Only write requests have one.
    request_id: Option<String>,
    /// The HTTP status, or 0 if the caller disconnected before the response.
    status: u16,
    /// The gRPC status, which arrives at the end of the response.
    call: Option<tonic::Code>,
}

impl AccessLogLine {
    fn of(request: &Request) -> AccessLogLine {
        let pattern = request.extensions().get::<MatchedPath>().map(MatchedPath::as_str);
        let asked = || request.uri().path().chars().take(MAX_PATH_CHARS).collect();
        let peer = request.extensions().get::<ConnectInfo<SocketAddr>>();
        AccessLogLine {
            begun: Instant::now(),
            method: request.method().clone(),
            // The pattern of a gRPC route names only the service, so log the path instead.
            route: pattern.filter(|pattern| !pattern.contains("{*")).map_or_else(asked, str::to_owned),
            remote_addr: peer.map(|peer| peer.0.to_string()),
            caller: String::new(),
            request_id: None,
            status: 0,
            call: None,
        }
    }

    fn record_grpc_status(&mut self, fields: &HeaderMap) {
        self.call = fields.get("grpc-status").map(|code| tonic::Code::from_bytes(code.as_bytes())).or(self.call);
    }
}

impl Drop for AccessLogLine {
    fn drop(&mut self) {
        let AccessLogLine { begun, method, route, remote_addr, caller, request_id, status, call } = self;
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
        if let Poll::Ready(Some(Ok(frame))) = &polled
            && let Some(trailers) = frame.trailers_ref()
        {
            self.line.record_grpc_status(trailers);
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
