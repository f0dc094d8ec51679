//! Listens on the passive ports and the relay port, and routes each connection to a session or to another node.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use flotilla_cluster::Cluster;
use flotilla_cluster::report::FtpPorts;
use flotilla_net::listener::ProxyProtocol;
use flotilla_net::proxy::ProxyHeader;
use flotilla_net::{Shutdown, accept};
use flotilla_session::Protocol;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::{Client, Incoming, Passive, covers};
use crate::config::{Config, Listen};
use crate::relay::{Blocks, Relay};
use crate::server::Error;

/// The maximum number of data connections whose PROXY header is being read.
const MAX_PENDING_HEADERS: usize = 512;

/// The bound data ports of a node.
pub(crate) struct DataPorts {
    listeners: Vec<TcpListener>,
    relay_listener: Option<(TcpListener, SocketAddr)>,
    /// `None` where nodes need no distinct blocks, because clients connect to them directly.
    blocks: Option<Arc<Blocks>>,
    router: Arc<Router>,
}

struct Router {
    passive: Arc<Passive>,
    relay: Option<Relay>,
    pending_headers: Semaphore,
    shutdown: Shutdown,
}

/// Why a data connection was reset, as the label of its metric.
pub(crate) type Refused = &'static str;

impl DataPorts {
    pub(crate) fn bind(
        config: &Config,
        passive: Arc<Passive>,
        cluster: Arc<dyn Cluster>,
        shutdown: Shutdown,
    ) -> Result<Self, Error> {
        let listeners = bind_passive(config)?;
        let relay_listener = config.relay.as_ref().map(|relay| bind_relay(relay.listen)).transpose()?;
        let blocks = Blocks::new(cluster, config.passive_ports.clone());
        let relay = config.relay.clone().map(|relay| Relay::new(relay, Arc::clone(&blocks)));
        let has_proxy = config.listen.iter().any(|listen| listen.proxy_protocol == ProxyProtocol::Required);
        let blocks = (has_proxy || relay.is_some()).then_some(blocks);
        let router =
            Arc::new(Router { passive, relay, pending_headers: Semaphore::new(MAX_PENDING_HEADERS), shutdown });
        Ok(DataPorts { listeners, relay_listener, blocks, router })
    }

    /// Returns the ports that other nodes need to know.
    pub(crate) fn announced(&self) -> FtpPorts {
        let relay = self.relay_listener.as_ref().map(|(_, address)| address.port());
        FtpPorts { passive: self.router.passive.waits.ports.clone(), relay }
    }

    /// Starts to accept connections. The returned tasks run until the drain is over.
    pub(crate) fn start(self) -> JoinSet<()> {
        let (mut loops, stop) = (JoinSet::new(), self.router.shutdown.stop.clone());
        let relayed = self.relay_listener.map(|(listener, _)| (listener, true));
        for (listener, is_relayed) in self.listeners.into_iter().map(|listener| (listener, false)).chain(relayed) {
            let router = Arc::clone(&self.router);
            let serve = move |tcp, peer| router.spawn(tcp, peer, is_relayed);
            loops.spawn(accept::run(Protocol::Ftp, listener, stop.clone(), serve));
        }
        if let Some(blocks) = self.blocks {
            loops.spawn(async move { _ = stop.run_until_cancelled(blocks.learn()).await });
        }
        loops
    }
}

impl Router {
    fn spawn(self: &Arc<Self>, tcp: TcpStream, peer: SocketAddr, is_relayed: bool) {
        let (Ok(local), Ok(incoming)) = (tcp.local_addr(), Incoming::new(tcp)) else { return };
        let router = Arc::clone(self);
        tokio::spawn(self.shutdown.stop.clone().run_until_cancelled_owned(async move {
            let routed = match &router.relay {
                Some(relay) if is_relayed => router.route_relayed(relay, incoming).await,
                _ => router.route(incoming, peer, local).await,
            };
            if let Err(reason) = routed {
                metrics::counter!("flotilla_ftp_data_refused_total", "reason" => reason).increment(1);
                tracing::debug!(sender = "ftp", remote_addr = %peer, %local, reason, "data connection refused");
            }
        }));
    }

    async fn route(&self, mut incoming: Incoming, peer: SocketAddr, local: SocketAddr) -> Result<(), Refused> {
        let proxied = self.passive.needs_header(local.ip(), peer.ip());
        let remote = if proxied { self.read_header(&mut incoming, peer).await? } else { peer };
        let (client, port) = (Client { address: remote.ip().to_canonical(), proxied }, local.port());
        match &self.relay {
            Some(relay) if !self.passive.waits.ports.contains(&port) => {
                self.shutdown.tasks.track_future(relay.forward(client, port, incoming)).await
            }
            _ => self.deliver(client, port, incoming),
        }
    }

    /// Routes a connection from another node. It is never relayed again, so it cannot loop.
    async fn route_relayed(&self, relay: &Relay, mut incoming: Incoming) -> Result<(), Refused> {
        let (client, port) = relay.receive(&mut incoming.tcp).await?;
        self.deliver(client, port, incoming)
    }

    /// Reads the PROXY header, and returns the client's address.
    async fn read_header(&self, incoming: &mut Incoming, peer: SocketAddr) -> Result<SocketAddr, Refused> {
        let _permit = self.pending_headers.try_acquire().map_err(|_| "busy")?;
        let admission = &self.passive.admission;
        let (header, first) = admission.read_proxy(&mut incoming.tcp, peer).await.map_err(|refusal| {
            admission.record_refusal(Protocol::Ftp, peer, &refusal);
            "proxy_header"
        })?;
        incoming.first = first;
        Ok(match header {
            ProxyHeader::Proxied { source, .. } => source,
            ProxyHeader::Local => peer,
        })
    }

    fn deliver(&self, client: Client, port: u16, incoming: Incoming) -> Result<(), Refused> {
        if self.passive.waits.deliver(client, port, incoming) { Ok(()) } else { Err("unexpected") }
    }
}

/// Binds the node's own block and the cluster's other ports, on the address of each listener.
fn bind_passive(config: &Config) -> Result<Vec<TcpListener>, Error> {
    let own = config.passive_ports.clone().map(|port| (port, "ftp.passive_ports"));
    let all = config.relay.iter().flat_map(|relay| relay.cluster_ports.clone());
    let others = all.filter(|port| !config.passive_ports.contains(port)).map(|port| (port, "ftp.cluster_ports"));
    let mut listeners = Vec::new();
    for (port, setting) in own.chain(others) {
        for address in addresses(&config.listen, port) {
            listeners.push(flotilla_net::listener::bind(address).map_err(|error| match error.kind() {
                io::ErrorKind::AddrInUse => Error::DataPortInUse { address, setting },
                _ => Error::Bind { address, setting, error },
            })?);
        }
    }
    Ok(listeners)
}

/// Binds the relay port like the peer port, which takes IPv4 on `[::]` too. Other nodes reach both at one address.
fn bind_relay(address: SocketAddr) -> Result<(TcpListener, SocketAddr), Error> {
    let bind = || {
        let listener = std::net::TcpListener::bind(address)?;
        listener.set_nonblocking(true)?;
        let actual = listener.local_addr()?;
        Ok((TcpListener::from_std(listener)?, actual))
    };
    bind().map_err(|error| Error::Bind { address, setting: "ftp.relay_port", error })
}

/// Returns the addresses on which to bind `port`. A wildcard replaces the other addresses of its family.
fn addresses(listen: &[Listen], port: u16) -> BTreeSet<SocketAddr> {
    let all = listen.iter().map(|listen| {
        let mut address = listen.address;
        address.set_port(port);
        address
    });
    all.clone().filter(|one| !all.clone().any(|other| other.ip() != one.ip() && covers(other.ip(), one.ip()))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listeners_share_the_sockets_of_a_port() {
        let listen = ["0.0.0.0:21", "127.0.0.1:990", "[::1]:21", "[::1]:990"].map(|address| Listen {
            address: address.parse().unwrap(),
            proxy_protocol: ProxyProtocol::Off,
            tls: crate::TlsMode::Off,
            advertise: None,
        });
        let bound: Vec<String> = addresses(&listen, 7).iter().map(ToString::to_string).collect();
        assert_eq!(bound, ["0.0.0.0:7", "[::1]:7"]);
    }
}
