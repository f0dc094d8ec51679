//! The lifecycle of one connection: PROXY header, handshake, session and shutdown.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use flotilla_net::listener::ProxyProtocol;
use flotilla_net::penalties::Offence;
use flotilla_net::proxy::{self, ProxyError, ProxyHeader};
use flotilla_net::startups::{DropReason, StartupPermit};
use flotilla_session::{Connection, EndReason, Gate};
use russh::Disconnect;
use russh::server::RunningSession;
use tokio::net::TcpStream;
use tokio::time::Instant;
use tracing::Instrument;
use tracing::field::Empty;

use crate::handler::{Ended, Handler, Peer, Tried};
use crate::pulse;
use crate::shared::{DRAINED, Shared};
use crate::sock::{Sock, Wire};
use crate::turned_away;

/// The time that russh gets to finish after the stream has died. A callback that waits for storage can delay it.
const RUSSH_ENDS: Duration = Duration::from_secs(5);

/// The time without traffic after which a connection counts as idle during a drain. Within it, a client has read the
/// reply for its last file and started its next one.
const QUIET: Duration = Duration::from_secs(2);

/// Why a connection ended before its handshake.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Closed {
    #[error(transparent)]
    Dropped(#[from] DropReason),
    #[error("too many connections")]
    Full,
    #[error("{0} is no trusted proxy")]
    Untrusted(SocketAddr),
    #[error("PROXY header: {0}")]
    Proxy(#[from] ProxyError),
    #[error("PROXY header took too long")]
    ProxyTimeout,
    #[error("an unexpected PROXY header")]
    UnexpectedProxy,
    #[error("client sent no identification in time")]
    NoIdentification,
    #[error("{0}")]
    Handshake(#[from] Ended),
    #[error("socket: {0}")]
    Socket(#[from] std::io::Error),
}

/// Counts an open connection until dropped.
struct Open(Arc<Shared>);

impl Open {
    fn new(shared: &Arc<Shared>) -> Result<Self, Closed> {
        let before = shared.open.fetch_add(1, Ordering::AcqRel);
        metrics::gauge!("flotilla_ssh_connections").increment(1.0);
        let open = Open(Arc::clone(shared));
        if before < shared.now.load().connections { Ok(open) } else { Err(Closed::Full) }
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        self.0.open.fetch_sub(1, Ordering::AcqRel);
        metrics::gauge!("flotilla_ssh_connections").decrement(1.0);
    }
}

/// Spawns the task of a new connection. If the node has too many, it drops the connection before any work is done.
pub(crate) fn spawn(shared: &Arc<Shared>, tcp: TcpStream, peer: SocketAddr, proxy: ProxyProtocol) {
    let entered = Open::new(shared).and_then(|open| {
        let place = shared.startups.enter()?;
        Ok((open, place))
    });
    let (open, place) = match entered {
        Ok(entered) => entered,
        Err(closed) => return log_closed(shared, peer, "", &closed),
    };
    let shared_task = Arc::clone(shared);
    shared.tasks.spawn(async move {
        let served = serve(&shared_task, tcp, peer, proxy, place).await;
        drop(open);
        if let Err(closed) = served {
            log_closed(&shared_task, peer, "", &closed);
        }
    });
}

fn log_closed(shared: &Shared, peer: SocketAddr, client: &str, closed: &Closed) {
    metrics::counter!("flotilla_ssh_closed_before_login_total").increment(1);
    if let Some(why) = turned_away::why(closed, shared.config.algorithms) {
        shared.core.login_monitor().record_refused_connection(peer.ip(), client, &why);
    }
    tracing::debug!(sender = "ssh", remote_addr = %peer, reason = %closed, "connection closed");
}

async fn serve(
    shared: &Arc<Shared>,
    mut tcp: TcpStream,
    peer: SocketAddr,
    proxy: ProxyProtocol,
    mut place: StartupPermit,
) -> Result<(), Closed> {
    let deadline = Instant::now() + shared.now.load().login_grace;
    let own = (peer, tcp.local_addr()?);
    let (said, first) = match proxy {
        ProxyProtocol::Off => (ProxyHeader::Local, Vec::new()),
        ProxyProtocol::Required => read_proxy(shared, &mut tcp, peer).await?,
    };
    let (remote, local) = match said {
        ProxyHeader::Proxied { source, destination } => (source, destination),
        ProxyHeader::Local => own,
    };
    // A trusted proxy's own address is never banned, because all of its clients connect through it.
    let is_proxy = proxy == ProxyProtocol::Required && said == ProxyHeader::Local;
    let is_held = !is_proxy && shared.penalties.is_banned(remote.ip());
    let admitted =
        if is_held { Err(DropReason::Penalised) } else { place.set_source(remote.ip(), rand::random_range(0..100)) };
    if let Err(dropped) = admitted {
        // Log the client's address, not the proxy's.
        log_closed(shared, remote, "", &dropped.into());
        return Ok(());
    }
    // An error span is enabled at every log level. The empty fields are filled after the login.
    let span = tracing::error_span!("connection", remote_addr = %remote, connection_id = Empty, username = Empty);
    let served = async {
        let connection = shared.core.connection(remote, local);
        let wire = Wire::new(tcp, Arc::clone(&connection), deadline);
        let sock = Sock::new(Arc::clone(&wire), first, shared.config.limits.handshake_bytes);
        let peer = Peer::new(Arc::clone(shared), Arc::clone(&connection), wire, place, is_proxy);
        if let Err(closed) = converse(peer, sock).await {
            log_closed(shared, remote, connection.client(), &closed);
        }
        shared.core.left_without_login(&connection);
    };
    served.instrument(span).await;
    Ok(())
}

async fn read_proxy(shared: &Shared, tcp: &mut TcpStream, peer: SocketAddr) -> Result<(ProxyHeader, Vec<u8>), Closed> {
    if !shared.now.load().trusted_proxies.iter().any(|range| range.contains(peer.ip())) {
        return Err(Closed::Untrusted(peer));
    }
    let header = tokio::time::timeout(shared.config.limits.first_bytes, proxy::read(tcp)).await;
    Ok(header.map_err(|_| Closed::ProxyTimeout)??)
}

/// Runs the SSH protocol, from our identification string to the last byte.
async fn converse(peer: Arc<Peer>, sock: Sock) -> Result<(), Closed> {
    // Check this before russh starts. russh first calls the handler within a login request, where the reason could only
    // be sent after a misleading authentication failure.
    let unavailable = peer.unavailable().await;
    let patience = peer.shared.config.limits.first_bytes.min(peer.shared.now.load().login_grace);
    let started = russh::server::run_stream(peer.shared.russh(), sock, Handler::new(Arc::clone(&peer)));
    let mut running = match tokio::time::timeout(patience, started).await {
        Ok(Ok(running)) => running,
        Ok(Err(error)) => {
            penalise(&peer, Some(Offence::NoAuth));
            let is_proxy = peer.wire.greeting().is_proxy_header();
            return Err(if is_proxy { Closed::UnexpectedProxy } else { Closed::Handshake(error) });
        }
        Err(_) => {
            penalise(&peer, Some(Offence::Grace));
            return Err(Closed::NoIdentification);
        }
    };
    peer.set_handle(running.handle());
    if let Some(reason) = unavailable {
        peer.turn_away(reason).await;
    }
    let gate = Arc::clone(peer.connection.gate());
    let ended = tokio::select! {
        ended = &mut running => Some(ended),
        () = peer.wire.dead() => None,
        () = peer.shared.stop.cancelled() => { gate.cut(DRAINED); None }
        () = drained(&peer) => { gate.cut(DRAINED); None }
        why = pulse::stops(&peer) => part(&peer, &mut running, why).await,
    };
    // End the session without waiting for russh, because another login may be waiting for the slot.
    peer.finish();
    let ended = match ended {
        Some(ended) => ended,
        None => outlast(running, &gate).await,
    };
    note_end(&peer.connection, &peer.wire, &ended);
    penalise(&peer, offence(&peer, &ended));
    if peer.wire.is_logged_in() { Ok(()) } else { ended.map_err(Closed::Handshake) }
}

/// Ends a session whose client is idle or gone. An idle client is sent the reason.
async fn part(peer: &Peer, running: &mut RunningSession<Handler>, why: EndReason) -> Option<Result<(), Ended>> {
    peer.part(why.clone());
    let text = why.to_string();
    let goodbye = async {
        peer.disconnect(Disconnect::ByApplication, text).await;
        running.await
    };
    let heard = match why {
        EndReason::Idle => tokio::time::timeout(RUSSH_ENDS, goodbye).await.ok(),
        _ => None,
    };
    if heard.is_none() {
        peer.connection.gate().cut(why);
    }
    heard
}

/// Waits until a drain has begun and this connection has no open file, no running job and no traffic for [`QUIET`].
async fn drained(peer: &Peer) {
    peer.shared.drain.cancelled().await;
    let mut moved = peer.wire.moved();
    loop {
        tokio::time::sleep(QUIET).await;
        let open = peer.wire.session().map_or(0, |session| session.open_files());
        let now = peer.wire.moved();
        if open == 0 && peer.connection.jobs() == 0 && now == moved {
            return;
        }
        moved = now;
    }
}

/// Returns the offence, if any, of a connection that never logged in.
fn offence(peer: &Peer, ended: &Result<(), Ended>) -> Option<Offence> {
    if peer.wire.is_logged_in() {
        return None;
    }
    match (peer.tried(), ended) {
        (_, Err(Ended::Panicked)) => Some(Offence::Crashed),
        (_, Err(Ended::Unavailable(_))) | (Tried::Blameless, _) => None,
        (Tried::WrongCredential, _) => Some(Offence::AuthFailed),
        (Tried::Nothing, _) if Instant::now() >= peer.wire.login_deadline() => Some(Offence::Grace),
        (Tried::Nothing, _) => Some(Offence::NoAuth),
    }
}

/// Records an offence against the connection's source. It skips a proxy's own connections, and all connections during a
/// drain, which this node ends itself.
fn penalise(peer: &Peer, offence: Option<Offence>) {
    if let Some(offence) = offence.filter(|_| !peer.is_proxy && !peer.shared.drain.is_cancelled()) {
        peer.shared.penalties.note(peer.connection.remote().ip(), offence);
    }
}

/// Waits for russh to finish. Cuts the connection if a callback does not return, and gives up if that does not help.
async fn outlast(mut running: RunningSession<Handler>, gate: &Gate) -> Result<(), Ended> {
    for _ in 0..2 {
        if let Ok(ended) = tokio::time::timeout(RUSSH_ENDS, &mut running).await {
            return ended;
        }
        gate.cut(EndReason::Other("connection closed".into()));
    }
    Err(Ended::Stuck)
}

fn note_end(connection: &Connection, wire: &Wire, ended: &Result<(), Ended>) {
    let (received, sent) = wire.moved();
    metrics::counter!("flotilla_ssh_received_bytes_total").increment(received);
    metrics::counter!("flotilla_ssh_sent_bytes_total").increment(sent);
    if let Err(Ended::Panicked) = ended {
        metrics::counter!("flotilla_panics_total", "in" => "ssh_session").increment(1);
        tracing::error!(sender = "ssh", remote_addr = %connection.remote(), "a session panicked and was ended");
    }
}
