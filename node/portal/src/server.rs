//! The portal's server, which binds its ports, admits connections and runs until it is drained.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use flotilla_net::listener::{self, Listen};
use flotilla_net::trusted_proxies::TrustedProxies;
use flotilla_net::{Admission, Shutdown, accept};
use flotilla_session::{Core, Protocol};
use flotilla_sign_on::SignOn;
use futures::future::BoxFuture;
use rustls::ServerConfig;
use rustls::server::ResolvesServerCert;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use crate::brand::Brand;
use crate::client;
use crate::forwarding::ProxyWarning;
use crate::guest::Pace;
use crate::sessions::Sessions;

pub struct Config {
    pub listen: Vec<Listen>,
    /// Without one, the listeners serve plain HTTP.
    pub certificate: Option<Arc<dyn ResolvesServerCert>>,
    /// The start of links' addresses. If it is empty, the address of the request applies.
    pub public_url: String,
    pub proxies: TrustedProxies,
    pub brand: Brand,
    pub login_time: Duration,
    pub sign_on: Option<SignOn>,
    pub max_link_days: u32,
    /// The time that transfers get to finish after a drain has begun.
    pub drain: Duration,
    /// Says whether a balancer may send clients to this node.
    pub is_ready: Box<dyn Fn() -> bool + Send + Sync>,
}

#[derive(Debug, thiserror::Error)]
#[error("cannot listen on {address} (portal.listen): {error}")]
pub struct BindError {
    address: SocketAddr,
    error: io::Error,
}

/// The state that all connections share.
pub(crate) struct Portal {
    pub config: Config,
    pub core: Arc<Core>,
    pub admission: Arc<Admission>,
    pub tls: Option<TlsAcceptor>,
    pub shutdown: Shutdown,
    pub sessions: Sessions,
    pub pace: Pace,
    pub proxy_warning: ProxyWarning,
    /// Lets one new password be hashed at a time.
    pub hashing: Arc<Semaphore>,
}

/// A server that has bound its ports, but accepts no connection until [`PortalServer::run`] is called.
pub struct PortalServer {
    portal: Arc<Portal>,
    listeners: Vec<TcpListener>,
}

impl PortalServer {
    /// Binds the listeners. Needs a tokio runtime.
    pub fn bind(config: Config, admission: Arc<Admission>, core: Arc<Core>) -> Result<Self, BindError> {
        let bind = |&Listen { address, .. }| listener::bind(address).map_err(|error| BindError { address, error });
        let listeners = config.listen.iter().map(bind).collect::<Result<_, _>>()?;
        let (tls, hashing) = (config.certificate.clone().map(acceptor), Arc::new(Semaphore::new(1)));
        let (shutdown, sessions, pace, proxy_warning) = Default::default();
        let portal =
            Arc::new(Portal { config, core, admission, tls, shutdown, sessions, pace, proxy_warning, hashing });
        Ok(PortalServer { portal, listeners })
    }

    /// Serves until `drain` is cancelled, and returns when all connections have ended.
    ///
    /// The future is boxed, so that it is compiled here and not in the program's crate.
    pub fn run(self, drain: CancellationToken) -> BoxFuture<'static, ()> {
        Box::pin(self.serve(drain))
    }

    async fn serve(self, drain: CancellationToken) {
        let mut loops = JoinSet::new();
        for (listener, listen) in self.listeners.into_iter().zip(&self.portal.config.listen) {
            let (portal, proxy) = (Arc::clone(&self.portal), listen.proxy_protocol);
            loops.spawn(accept::run(Protocol::Http, listener, drain.clone(), move |tcp, peer| {
                if let Ok(open) = portal.admission.enter(Protocol::Http, peer) {
                    let header = portal.config.proxies.header_from(peer.ip());
                    portal.shutdown.tasks.spawn(client::serve(Arc::clone(&portal), proxy, header, tcp, open));
                }
            }));
        }
        accept::join(loops, "portal_accept").await;
        self.portal.shutdown.run(self.portal.config.drain).await;
    }
}

fn acceptor(certificate: Arc<dyn ResolvesServerCert>) -> TlsAcceptor {
    let builder = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
    let builder = builder.with_safe_default_protocol_versions().expect("the provider supports TLS 1.2 and 1.3");
    let mut config = builder.with_no_client_auth().with_cert_resolver(certificate);
    // With one request at a time on a socket, a cut can reset it (protocol rule 24.4).
    config.alpn_protocols = vec![b"http/1.1".into()];
    TlsAcceptor::from(Arc::new(config))
}
