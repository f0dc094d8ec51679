//! The web console: HTML pages over the admin service. It has no permissions and no rules of its own.
//!
//! `pages.rs` lists the routes, and `serve.rs` takes a request to its page.

mod assets;
mod confirm;
mod context;
mod failure;
mod fields;
mod frame;
mod live;
mod login;
mod pages;
mod reply;
mod route;
mod serve;
mod sign_on;
mod ui;
mod visit;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::response::Redirect;
use axum::routing::{any, get, post};
use flotilla_api::{Service, Verb};
use flotilla_sign_on::SignOn;

use self::route::RouteKind;

/// The path below which the console is served.
pub const BASE: &str = "/web/admin";

/// The console's settings.
#[derive(Clone)]
pub struct Config {
    pub login_lifetime: Duration,
    pub sign_on: Option<Arc<SignOn>>,
    /// `None` if this node serves no FTPS.
    pub ftps: Option<FtpsListener>,
    pub sftp_address: Option<PublicAddress>,
    pub ftp_address: Option<PublicAddress>,
    pub portal_url: Option<String>,
}

/// The address that partners connect to. Without a port, that of the listener applies.
#[derive(Clone)]
pub struct PublicAddress {
    host: String,
    port: Option<u16>,
}

impl PublicAddress {
    /// Parses `HOST` or `HOST:PORT`.
    pub fn parse(text: &str) -> Option<PublicAddress> {
        let authority: http::uri::Authority = text.parse().ok()?;
        let (host, port) = (authority.host().to_owned(), authority.port_u16());
        let rest = port.map(|port| format!(":{port}")).unwrap_or_default();
        (!host.is_empty() && text == [&*host, &rest].concat()).then_some(PublicAddress { host, port })
    }
}

/// The FTPS listener that the console names for partners.
#[derive(Clone, Copy)]
pub struct FtpsListener {
    pub address: SocketAddr,
    pub is_implicit: bool,
}

/// The state that all requests share.
#[derive(Clone)]
struct Console {
    service: Arc<Service>,
    config: Config,
}

/// Builds the console's router. A `CancellationToken` in a request's extensions ends its live stream.
pub fn routes(service: Arc<Service>, config: Config) -> Router {
    let mut router = login::routes().merge(sign_on::routes()).merge(assets::routes());
    for route in pages::ROUTES.iter() {
        let handler = move |State(console), visit, body| serve::serve(console, route, visit, body);
        let by_method = if route.kind == RouteKind::Page { get(handler) } else { post(handler) };
        router = router.route(&ui::url(route.path, &[]), by_method);
    }
    router
        .route("/", get(async || Redirect::to(BASE)))
        .route(&format!("{BASE}/{{*unknown}}"), any(failure::no_such_page))
        .method_not_allowed_fallback(failure::no_such_page)
        .layer(axum::middleware::map_response(async |response| flotilla_html::with_security_headers(response)))
        .with_state(Console { service, config })
}

/// Lists the method, the path below [`BASE`] and the admin operation of each route that needs a login.
pub fn route_table() -> impl Iterator<Item = (&'static str, &'static str, Verb)> {
    let method = |kind| if kind == RouteKind::Page { "GET" } else { "POST" };
    pages::ROUTES.iter().map(move |route| (method(route.kind), route.path, route.verb))
}
