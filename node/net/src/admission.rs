//! Decides which connections may try to log in. All protocols share one connection limit and one table of bans.
//!
//! The checks run in this order: the number of connections, the number of unfinished logins, the PROXY header, the
//! block and safe lists, the bans, and the unfinished logins of the client's address.

use std::fmt::Display;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use flotilla_auth::Cidr;
use flotilla_cluster::Cluster;
use flotilla_session::login_monitor::AddressVerdict;
use flotilla_session::{Connection, LoginMonitor, Protocol, RefusalReason};
use parking_lot::RwLock;
use tokio::net::TcpStream;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::Span;
use tracing::field::Empty;

use crate::listener::ProxyProtocol;
use crate::penalties::{Offence, Penalties, PenaltyRules};
use crate::proxy::{self, ProxyHeader};
use crate::refusal::Refusal;
use crate::startups::{DropReason, StartupLimits, StartupPermit, Startups};
use crate::telemetry;
use crate::trusted_proxies::AddressHeader;

/// The settings of an [`Admission`].
pub struct AdmissionConfig {
    pub startups: StartupLimits,
    pub penalties: PenaltyRules,
    /// The time allowed for a PROXY header.
    pub header_timeout: Duration,
    pub reloadable: ReloadableConfig,
}

/// The settings that can change while the servers run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReloadableConfig {
    /// The peers whose PROXY header is trusted.
    pub trusted_proxies: Vec<Cidr>,
    /// The time allowed from connecting to the end of the login.
    pub login_grace: Duration,
    /// The maximum number of connections, logged in or not.
    pub connections: usize,
    /// The time without requests or transfers after which a session ends. Zero means never.
    pub idle: Duration,
}

/// The limits and bans that a node applies to new connections.
pub struct Admission {
    settings: RwLock<ReloadableConfig>,
    header_timeout: Duration,
    startups: Arc<Startups>,
    penalties: Arc<Penalties>,
    monitor: Arc<LoginMonitor>,
    cluster: Arc<dyn Cluster>,
    open: AtomicUsize,
}

/// Counts an open connection until dropped.
pub struct OpenConnection {
    peer: Peer,
    permit: Option<StartupPermit>,
    since: Instant,
}

/// The address to which the lists and bans apply.
#[derive(Clone)]
pub struct Peer {
    admission: Arc<Admission>,
    protocol: Protocol,
    /// The socket's peer, until a proxy names the client.
    remote: SocketAddr,
    /// Whether this is a trusted proxy's own connection, such as a health check.
    is_proxy: bool,
    /// Whether the client's bans hold on all nodes. Those of a trusted proxy that names no client do not.
    shares_bans: bool,
}

/// A client that may try to log in.
pub struct Arrival {
    pub connection: Arc<Connection>,
    /// The bytes that were read after the PROXY header.
    pub first: Vec<u8>,
    pub permit: StartupPermit,
    pub login_deadline: Instant,
}

impl Admission {
    /// Creates the admission, whose refusals and bans appear in `monitor`.
    pub fn new(config: AdmissionConfig, monitor: Arc<LoginMonitor>, cluster: Arc<dyn Cluster>) -> Arc<Self> {
        let penalties = Penalties::new(config.penalties);
        monitor.add_ban_list(Arc::clone(&penalties) as _);
        monitor.set_penalties(Arc::clone(&penalties) as _);
        Arc::new(Admission {
            settings: RwLock::new(config.reloadable),
            header_timeout: config.header_timeout,
            startups: Startups::new(&config.startups),
            penalties,
            monitor,
            cluster,
            open: AtomicUsize::new(0),
        })
    }

    /// Shares this node's bans with the cluster, until the future is dropped.
    pub async fn share_bans(&self) {
        crate::shared_bans::run(&*self.cluster, &self.penalties).await;
    }

    /// Applies the settings to new connections. The idle timeout also applies to open ones.
    pub fn reload(&self, settings: ReloadableConfig) {
        *self.settings.write() = settings;
    }

    /// Returns the present idle timeout. Zero means never.
    pub fn idle(&self) -> Duration {
        self.settings.read().idle
    }

    pub fn login_grace(&self) -> Duration {
        self.settings.read().login_grace
    }

    /// Returns the number of open connections of all protocols, logged in or not.
    pub fn connections(&self) -> usize {
        self.open.load(Ordering::Acquire)
    }

    pub fn is_trusted_proxy(&self, address: IpAddr) -> bool {
        self.settings.read().trusted_proxies.iter().any(|range| range.contains(address))
    }

    /// Counts a new connection. If the node has too many, it records the refusal before any work is done.
    pub fn enter(self: &Arc<Self>, protocol: Protocol, peer: SocketAddr) -> Result<OpenConnection, Refusal> {
        let has_room = self.open.fetch_add(1, Ordering::AcqRel) < self.settings.read().connections;
        telemetry::connections(protocol).increment(1.0);
        let peer = Peer { admission: Arc::clone(self), protocol, remote: peer, is_proxy: false, shares_bans: false };
        let mut open = OpenConnection { peer, permit: None, since: Instant::now() };
        let permit = if has_room { self.startups.enter().map_err(Refusal::from) } else { Err(Refusal::Full) };
        open.permit = Some(permit.inspect_err(|refusal| open.peer.record(refusal))?);
        Ok(open)
    }

    /// Reads the PROXY header of a trusted peer, and returns it with the bytes read after it.
    pub async fn read_proxy(&self, tcp: &mut TcpStream, peer: SocketAddr) -> Result<(ProxyHeader, Vec<u8>), Refusal> {
        if !self.is_trusted_proxy(peer.ip()) {
            return Err(Refusal::Untrusted(peer));
        }
        self.read_header(tcp).await
    }

    async fn read_header(&self, tcp: &mut TcpStream) -> Result<(ProxyHeader, Vec<u8>), Refusal> {
        let header = tokio::time::timeout(self.header_timeout, proxy::read(tcp)).await;
        Ok(header.map_err(|_| Refusal::ProxyTimeout)??)
    }

    /// Shows a refusal in the login monitor, if operators need to know of it.
    pub fn record_refusal(&self, protocol: Protocol, remote: SocketAddr, refusal: &Refusal) {
        if let Some(why) = refusal.reason(protocol) {
            self.monitor.record_refused_connection(remote.ip(), protocol.unnamed_client(), &why);
        }
    }

    /// Counts and logs a connection that ended before its login. The login monitor shows `why`.
    pub fn record_closed(
        &self,
        protocol: Protocol,
        remote: SocketAddr,
        client: &str,
        closed: &dyn Display,
        why: Option<RefusalReason>,
    ) {
        telemetry::closed_before_login(protocol).increment(1);
        if let Some(why) = why {
            self.monitor.record_refused_connection(remote.ip(), client, &why);
        }
        let sender = telemetry::sender(protocol);
        tracing::debug!(sender, remote_addr = %remote, reason = %closed, "connection closed");
    }
}

impl OpenConnection {
    /// Learns the client's address and applies its bans and limits. A refusal is recorded. Call this only once.
    pub async fn admit(&mut self, tcp: &mut TcpStream, proxy: ProxyProtocol) -> Result<Arrival, Refusal> {
        self.admit_behind(tcp, proxy, None).await
    }

    /// Like [`Self::admit`], for a listener with trusted proxies of its own. `header` is the one that the peer must
    /// send, if it is such a proxy.
    pub async fn admit_behind(
        &mut self,
        tcp: &mut TcpStream,
        proxy: ProxyProtocol,
        header: Option<AddressHeader>,
    ) -> Result<Arrival, Refusal> {
        let checked = self.check(tcp, proxy, header).await;
        checked.inspect_err(|refusal| self.peer.record(refusal))
    }

    async fn check(
        &mut self,
        tcp: &mut TcpStream,
        proxy: ProxyProtocol,
        demanded: Option<AddressHeader>,
    ) -> Result<Arrival, Refusal> {
        let peer = &mut self.peer;
        let mut permit = self.permit.take().expect("a connection is admitted once");
        let login_deadline = Instant::now() + peer.admission.login_grace();
        let mut local = tcp.local_addr()?;

        let (header, first) = match (demanded, proxy) {
            (Some(AddressHeader::ProxyProtocol), _) => peer.admission.read_header(tcp).await?,
            (Some(AddressHeader::XForwardedFor), _) | (None, ProxyProtocol::Off) => (ProxyHeader::Local, Vec::new()),
            (None, ProxyProtocol::Required) => peer.admission.read_proxy(tcp, peer.remote).await?,
        };
        peer.shares_bans =
            matches!(header, ProxyHeader::Proxied { .. }) || !peer.admission.is_trusted_proxy(peer.remote.ip());
        match header {
            ProxyHeader::Proxied { source, destination } => (peer.remote, local) = (source, destination),
            ProxyHeader::Local => peer.is_proxy = proxy == ProxyProtocol::Required || demanded.is_some(),
        }

        let connection = peer.new_connection(local)?;
        // Many clients share the address of an HTTP proxy, or an exempt one. The limit for one address would drop them.
        let is_shared =
            demanded == Some(AddressHeader::XForwardedFor) || peer.admission.penalties.is_exempt(peer.remote.ip());
        if !is_shared {
            permit.set_source(peer.remote.ip(), rand::random_range(0..100))?;
        }
        Ok(Arrival { connection, first, permit, login_deadline })
    }

    pub fn peer(&self) -> &Peer {
        &self.peer
    }

    /// Waits until this connection has taken too long over its login for a node that is crowded with others.
    pub async fn crowded_out(&self) {
        self.peer.admission.startups.crowded_out(self.since).await;
    }

    /// See [`Peer::penalise`].
    pub fn penalise(&self, offence: Option<Offence>, drain: &CancellationToken) {
        self.peer.penalise(offence, drain);
    }
}

impl Peer {
    /// Returns the client that this peer, a trusted HTTP proxy, names in one request.
    pub fn forwarded(&self, client: SocketAddr) -> Peer {
        Peer { remote: client, is_proxy: false, shares_bans: true, ..self.clone() }
    }

    /// Applies the present lists and bans to an admitted client, and returns the state for one more login. Each HTTP
    /// request on a socket can be one. A refusal is recorded.
    pub fn admit_again(&self, local: SocketAddr) -> Result<Arc<Connection>, Refusal> {
        self.new_connection(local).inspect_err(|refusal| self.record(refusal))
    }

    fn new_connection(&self, local: SocketAddr) -> Result<Arc<Connection>, Refusal> {
        // A trusted proxy's own address is never banned, because all of its clients connect through it.
        let is_banned = !self.is_proxy && self.check_bans()?;
        let connection = Connection::with_protocol(self.remote, local, self.protocol);
        if is_banned {
            connection.login.note_ban();
        }
        Ok(connection)
    }

    /// Returns whether the client is admitted despite a ban, because several users share its address.
    fn check_bans(&self) -> Result<bool, DropReason> {
        let (state, protocol) = (self.admission.cluster.state(), self.protocol.filter_name());
        match self.admission.monitor.check_address(&state, self.remote.ip(), protocol, self.shares_bans) {
            AddressVerdict::Blocked(range) => Err(DropReason::Blocked(range)),
            AddressVerdict::Banned => Err(DropReason::Penalised),
            verdict => Ok(verdict == AddressVerdict::SharedBan),
        }
    }

    fn is_listed(&self) -> bool {
        self.admission.cluster.state().list_entry_for(self.remote.ip(), self.protocol.filter_name()).is_some()
    }

    fn record(&self, refusal: &Refusal) {
        let client = self.protocol.unnamed_client();
        self.admission.record_closed(self.protocol, self.remote, client, refusal, refusal.reason(self.protocol));
    }

    /// Adds a penalty to the client's address. A proxy's own connections and listed addresses are exempt. So are all
    /// connections once `drain` is cancelled, because the node ends them itself.
    pub fn penalise(&self, offence: Option<Offence>, drain: &CancellationToken) {
        let Some(offence) = offence.filter(|_| !self.is_proxy && !drain.is_cancelled() && !self.is_listed()) else {
            return;
        };
        if let Some((source, length)) = self.admission.penalties.note(self.remote.ip(), offence) {
            telemetry::sources_penalised(self.protocol).increment(1);
            let sender = telemetry::sender(self.protocol);
            tracing::warn!(sender, %source, seconds = length.as_secs(), "source refused for a while");
        }
        if self.shares_bans {
            self.admission.penalties.share(self.remote.ip());
        }
    }
}

impl Drop for OpenConnection {
    fn drop(&mut self) {
        self.peer.admission.open.fetch_sub(1, Ordering::AcqRel);
        telemetry::connections(self.peer.protocol).decrement(1.0);
    }
}

impl Arrival {
    /// Creates the span that identifies the connection in each log line. Its empty fields are filled after the login.
    pub fn span(&self) -> Span {
        let remote = self.connection.remote();
        // An error span is enabled at every log level.
        tracing::error_span!("connection", remote_addr = %remote, connection_id = Empty, username = Empty)
    }
}
