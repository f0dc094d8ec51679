//! Opens TCP connections to allowed addresses, directly or through the proxy in `HTTPS_PROXY`.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::BoxFuture;
use http::Uri;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::Matcher;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tower::{BoxError, ServiceExt};

const CONNECT: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub struct Connector {
    may_reach: Arc<dyn Fn(IpAddr) -> bool + Send + Sync>,
    proxies: Arc<Matcher>,
}

impl Connector {
    pub fn new(may_reach: impl Fn(IpAddr) -> bool + Send + Sync + 'static) -> Self {
        Connector { may_reach: Arc::new(may_reach), proxies: Arc::new(Matcher::from_env()) }
    }

    /// Returns a connector that ignores `HTTPS_PROXY`.
    pub fn without_proxy(self) -> Self {
        Connector { proxies: Arc::new(Matcher::builder().build_lossy()), ..self }
    }

    async fn connect(self, url: Uri) -> Result<TokioIo<TcpStream>, BoxError> {
        let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
        let proxy = self.proxies.intercept(&url).filter(|_| url.scheme_str() == Some("https"));
        let addresses = match tokio::net::lookup_host((host, 0)).await {
            // Behind a proxy, often only the proxy resolves public names.
            Err(_) if proxy.is_some() => Vec::new(),
            found => self.allowed(found?)?,
        };
        let Some(proxy) = proxy.filter(|_| !addresses.iter().any(|address| address.ip().is_loopback())) else {
            let resolver =
                tower::service_fn(move |_| std::future::ready(io::Result::Ok(addresses.clone().into_iter())));
            return Ok(tuned(HttpConnector::new_with_resolver(resolver)).oneshot(url).await?);
        };
        if proxy.uri().scheme_str() != Some("http") {
            return Err("HTTPS_PROXY must begin with http://".into());
        }
        let tunnel = Tunnel::new(proxy.uri().clone(), tuned(HttpConnector::new()));
        let tunnel = proxy.basic_auth().cloned().into_iter().fold(tunnel, Tunnel::with_auth);
        Ok(tunnel.oneshot(url).await.map_err(|error| format!("the proxy in HTTPS_PROXY failed: {error}"))?)
    }

    fn allowed(&self, found: impl Iterator<Item = SocketAddr>) -> Result<Vec<SocketAddr>, String> {
        let (allowed, others): (Vec<_>, Vec<_>) = found.partition(|one| (self.may_reach)(one.ip().to_canonical()));
        match others.first().filter(|_| allowed.is_empty()) {
            Some(other) => Err(format!("{} is not in stores.allowed_addresses", other.ip())),
            None => Ok(allowed),
        }
    }
}

fn tuned<R>(mut tcp: HttpConnector<R>) -> HttpConnector<R> {
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    tcp.set_connect_timeout(Some(CONNECT));
    tcp.set_tcp_user_timeout(Some(super::READ_TIMEOUT / 2));
    tcp
}

impl tower::Service<Uri> for Connector {
    type Response = TokioIo<TcpStream>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Self::Response, BoxError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, url: Uri) -> Self::Future {
        Box::pin(self.clone().connect(url))
    }
}
