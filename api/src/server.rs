//! The admin listener. gRPC, REST and the metrics require a token, and health checks do not.

mod accept;
mod client;
mod limiter;
mod local;
mod tls;

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::{StatusCode, Uri};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use flotilla_net::trusted_proxies::TrustedProxies;
use futures::future::BoxFuture;
use metrics_exporter_prometheus::PrometheusHandle;
use serde_json::json;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use self::accept::{HttpListener, Timeouts};
use self::local::LocalListener;
pub use self::tls::{ServerCertificate, Tls, TlsError, TlsMaterial};
use crate::access::Verb;
use crate::readiness::Readiness;
use crate::service::Service;
use crate::service::callers::identity::Origin;
use crate::{grpc, requests, rest};

/// How long running requests may continue at shutdown. It covers a write's longest waits: 10 s for a quorum, and 1 s
/// for nodes to confirm that they closed revoked sessions.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(12);

/// Returns whether an address is that of a trusted proxy.
type ProxyCheck = Arc<dyn Fn(IpAddr) -> bool + Send + Sync>;

/// The listener settings of an [`ApiServer`].
pub struct Config {
    /// The address of the admin listener.
    pub listen: SocketAddr,
    /// The TLS settings. Without them, `listen` must be a loopback address.
    pub tls: Option<Arc<Tls>>,
    /// The address of an extra listener that serves only health checks.
    pub health: Option<SocketAddr>,
    /// Finds the proxies that may begin a check on that listener with a PROXY header.
    pub health_proxies: Option<ProxyCheck>,
    /// The path of the local Unix socket, if any (see `local.rs`).
    pub local: Option<PathBuf>,
    /// The routes of the web console. Only the admin listener serves them.
    pub console: Option<Router>,
    /// The proxies in front of the admin listener.
    pub proxies: TrustedProxies,
}

impl Config {
    /// Returns the settings for a single listener without TLS, console or proxies.
    pub fn new(listen: SocketAddr) -> Config {
        Config {
            listen,
            tls: None,
            health: None,
            health_proxies: None,
            local: None,
            console: None,
            proxies: TrustedProxies::default(),
        }
    }
}

/// An admin server that is bound to its addresses but not yet running.
pub struct ApiServer {
    admin: HttpListener,
    health: Option<HttpListener>,
    local: Option<LocalListener>,
    /// Ends open streams at shutdown.
    shutdown: CancellationToken,
    service: Arc<Service>,
}

#[derive(Clone)]
struct Health {
    readiness: Arc<dyn Readiness>,
    /// The metrics exporter, and the service that authorizes its readers. `None` on the health-only listener.
    metrics: Option<(PrometheusHandle, Arc<Service>)>,
}

impl ApiServer {
    /// Binds all listeners. An error names the address that failed.
    pub async fn bind(
        config: Config,
        service: Arc<Service>,
        readiness: Arc<dyn Readiness>,
        metrics: PrometheusHandle,
    ) -> Result<ApiServer, std::io::Error> {
        if config.tls.is_none() {
            require_loopback(config.listen)?;
        }
        let health = Health { readiness: Arc::clone(&readiness), metrics: None };
        let plain = Router::new()
            .route("/livez", get(livez))
            .route("/readyz", get(readyz))
            .route("/healthz", get(healthz))
            .with_state(health.clone());
        let exported = Health { metrics: Some((metrics, Arc::clone(&service))), ..health };
        let metrics = Router::new().route("/metrics", get(render)).with_state(exported);
        let shutdown = CancellationToken::new();
        let logged = axum::middleware::from_fn(requests::log);
        let calls = grpc::routes(Arc::clone(&service), readiness, shutdown.clone()).layer(logged.clone());
        let rest = rest::routes(Arc::clone(&service), shutdown.clone()).layer(logged.clone());
        let calls = rest.merge(calls);
        let on_socket = calls.clone().route("/livez", get(livez)).merge(metrics.clone());
        let local = config.local.map(|path| LocalListener::bind(&path, without_last_slash(on_socket))).transpose()?;
        let from_floor = axum::middleware::from_fn_with_state(Arc::clone(&service), refuse_below_floor);
        let console = config.console.map(|routes| routes.route_layer(from_floor)).unwrap_or_default();
        let console = console.layer(axum::Extension(shutdown.clone())).layer(logged);
        let admin = console.merge(calls).merge(plain.clone()).merge(metrics);
        let (admin, plain) = (without_last_slash(admin), without_last_slash(plain));
        let health = match config.health {
            Some(address) => {
                let listener = bind("health.listen", address).await?;
                let proxies = TrustedProxies::default();
                Some(HttpListener {
                    listener,
                    router: plain,
                    tls: None,
                    proxies,
                    may_send_header: config.health_proxies,
                    timeouts: Timeouts::SHORT,
                })
            }
            None => None,
        };
        let listener = bind("admin.listen", config.listen).await?;
        let admin = HttpListener {
            listener,
            router: admin,
            tls: config.tls,
            proxies: config.proxies,
            may_send_header: None,
            timeouts: Timeouts::DEFAULT,
        };
        Ok(ApiServer { admin, health, local, shutdown, service })
    }

    pub fn address(&self) -> std::io::Result<SocketAddr> {
        self.admin.listener.local_addr()
    }

    /// Serves until `stop` is cancelled, then waits up to `DRAIN_TIMEOUT` for running requests.
    ///
    /// The future is boxed, so that the HTTP server is compiled here and not in the caller's crate.
    pub fn run(self, stop: CancellationToken) -> BoxFuture<'static, std::io::Result<()>> {
        Box::pin(self.serve(stop))
    }

    async fn serve(self, stop: CancellationToken) -> std::io::Result<()> {
        let health = async {
            if let Some(health) = self.health {
                health.serve(stop.clone()).await;
            }
        };
        let local = async {
            if let Some(local) = self.local {
                local.serve(stop.clone()).await;
            }
        };
        let served = async { tokio::join!(self.admin.serve(stop.clone()), health, local) };
        let cut_off = async {
            stop.cancelled().await;
            self.shutdown.cancel();
            tokio::time::sleep(DRAIN_TIMEOUT).await;
        };
        let upkeep = async {
            tokio::join!(self.service.log_changes(), self.service.raise_feature_level());
            // The cluster may stop before the requests finish. Keep serving them.
            std::future::pending().await
        };
        tokio::select! {
            _ = served => {}
            () = cut_off => {}
            () = upkeep => {}
        }
        Ok(())
    }
}

/// Answers in place of the console while the cluster is below the floor of feature levels.
async fn refuse_below_floor(State(service): State<Arc<Service>>, request: Request, next: Next) -> Response {
    match service.require_floor().await {
        Ok(()) => next.run(request).await,
        Err(error) => (StatusCode::SERVICE_UNAVAILABLE, error.message).into_response(),
    }
}

/// Treats `/users/` as `/users` on every route. People, clients and proxies often add the slash.
fn without_last_slash(routes: Router) -> Router {
    let shorten = async |mut request: Request| {
        if let Some(uri) = trim_trailing_slash(request.uri()) {
            *request.uri_mut() = uri;
        }
        request
    };
    // Layers run after routing, so the rewrite needs an outer router.
    Router::new().fallback_service(routes).layer(axum::middleware::map_request(shorten))
}

fn trim_trailing_slash(uri: &Uri) -> Option<Uri> {
    let path = uri.path().strip_suffix('/').filter(|path| !path.is_empty())?;
    let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(format!("{path}{query}").parse().ok()?);
    Uri::from_parts(parts).ok()
}

async fn bind(key: &str, address: SocketAddr) -> std::io::Result<TcpListener> {
    let named = |error: std::io::Error| std::io::Error::new(error.kind(), format!("{key} {address}: {error}"));
    TcpListener::bind(address).await.map_err(named)
}

/// Checks that a listener without TLS is on loopback, because it carries tokens and passwords.
fn require_loopback(address: SocketAddr) -> std::io::Result<()> {
    if address.ip().is_loopback() {
        return Ok(());
    }
    let text =
        format!("admin.listen {address}: not loopback, and there is no TLS: add [admin.tls] or listen on 127.0.0.1");
    Err(std::io::Error::new(std::io::ErrorKind::InvalidInput, text))
}

async fn livez() -> impl IntoResponse {
    ([(crate::interface::HEADER, crate::interface::ID.as_str())], "ok")
}

async fn readyz(State(health): State<Health>) -> Response {
    let reasons = health.readiness.reasons();
    let status = if reasons.is_empty() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    (status, axum::Json(json!({"ready": reasons.is_empty(), "reasons": reasons}))).into_response()
}

/// Answers in the form of SFTPGo's health check. It says `ok` only while the node can take logins.
async fn healthz(State(health): State<Health>) -> Response {
    let reasons = health.readiness.reasons();
    if reasons.is_empty() {
        return "ok".into_response();
    }
    (StatusCode::SERVICE_UNAVAILABLE, reasons.join("\n")).into_response()
}

/// Serves the metrics, which reveal much about the cluster. Loopback needs a token too, because a proxy on this machine
/// brings every client from there.
async fn render(State(health): State<Health>, request: Request) -> Response {
    let Some((metrics, service)) = health.metrics else { return StatusCode::NOT_FOUND.into_response() };
    let (head, _) = request.into_parts();
    let origin = Origin::of(&head.extensions);

    match service.authorize(&head.headers, &origin, Some(Verb::GetStatus)).await {
        Ok(_) => metrics.render().into_response(),
        Err(error) => rest::ErrorResponse(error).into_response(),
    }
}
