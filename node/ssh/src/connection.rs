//! The lifecycle of one connection: admission, handshake, session and shutdown.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use flotilla_net::listener::ProxyProtocol;
use flotilla_net::penalties::Offence;
use flotilla_net::{Arrival, OpenConnection};
use flotilla_session::{Connection, EndReason, Gate, Protocol};
use russh::Disconnect;
use russh::server::RunningSession;
use tokio::net::TcpStream;
use tokio::time::Instant;
use tracing::Instrument;

use crate::handler::{AttemptOutcome, Handler, HandlerError, Peer};
use crate::liveness;
use crate::refusal;
use crate::shared::{DRAINED, ServerState};
use crate::stream::{SshStream, StreamState};

/// The time that russh gets to finish after the stream has died. A callback that waits for storage can delay it.
const RUSSH_EXIT_TIMEOUT: Duration = Duration::from_secs(5);

/// The time without traffic after which a draining node treats a connection as idle. It is long enough for a busy
/// client to read the reply for one file and start the next.
const DRAIN_IDLE_TIME: Duration = Duration::from_secs(2);

/// Why a connection ended before its handshake.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PreLoginError {
    #[error("an unexpected PROXY header")]
    UnexpectedProxy,
    #[error("client sent no identification in time")]
    NoIdentification,
    #[error("{0}")]
    Handshake(#[from] HandlerError),
}

/// Spawns the task of a new connection. If the node has too many, it drops the connection before any work is done.
pub(crate) fn spawn(shared: &Arc<ServerState>, mut tcp: TcpStream, peer: SocketAddr, proxy: ProxyProtocol) {
    let Ok(mut open) = shared.admission.enter(Protocol::Ssh, peer) else { return };
    let shared_task = Arc::clone(shared);
    shared.shutdown.tasks.spawn(async move {
        if let Ok(arrival) = open.admit(&mut tcp, proxy).await {
            let span = arrival.span();
            serve(&shared_task, tcp, arrival, &open).instrument(span).await;
        }
    });
}

async fn serve(shared: &Arc<ServerState>, tcp: TcpStream, arrival: Arrival, open: &OpenConnection) {
    let Arrival { connection, first, permit, login_deadline } = arrival;
    let stream = StreamState::new(tcp, Arc::clone(&connection), login_deadline);
    let sock = SshStream::new(Arc::clone(&stream), first, shared.config.limits.handshake_bytes);
    let peer = Peer::new(Arc::clone(shared), Arc::clone(&connection), stream, permit);
    if let Err(closed) = run_ssh(peer, sock, open).await {
        let why = refusal::refusal_reason(&closed);
        shared.admission.record_closed(Protocol::Ssh, connection.remote(), connection.client(), &closed, why);
    }
    shared.core.left_without_login(&connection);
}

/// Runs the SSH protocol, from our identification string to the last byte.
async fn run_ssh(peer: Arc<Peer>, sock: SshStream, open: &OpenConnection) -> Result<(), PreLoginError> {
    let penalise = |offence| open.penalise(offence, &peer.shared.shutdown.drain);
    // Check this before russh starts. russh first calls the handler within a login request, where the reason could only
    // be sent after a misleading authentication failure.
    let unavailable = peer.unavailable().await;
    let timeout = peer.shared.config.limits.first_bytes.min(peer.shared.admission.login_grace());
    let russh = peer.shared.russh();
    let started = russh::server::run_stream(Arc::clone(&russh), sock, Handler::new(Arc::clone(&peer), russh));
    let mut running = match tokio::time::timeout(timeout, started).await {
        Ok(Ok(running)) => running,
        Ok(Err(error)) => {
            penalise(Some(Offence::NoAuth));
            let is_proxy = peer.stream.greeting().is_proxy_header();
            return Err(if is_proxy { PreLoginError::UnexpectedProxy } else { PreLoginError::Handshake(error) });
        }
        Err(_) => {
            penalise(Some(Offence::Grace));
            return Err(PreLoginError::NoIdentification);
        }
    };
    peer.set_handle(running.handle());
    let weak_peer = Arc::downgrade(&peer);
    peer.connection.set_keepalive(Box::new(move || weak_peer.upgrade().iter().for_each(|peer| peer.send_keepalive())));
    if let Some(reason) = unavailable {
        peer.turn_away(reason).await;
    }
    let gate = Arc::clone(peer.connection.gate());
    let mut is_crowded_out = false;
    let ended = tokio::select! {
        () = crowded_out(&peer, open) => {
            is_crowded_out = true;
            gate.cut(EndReason::Other("the login took too long for a crowded node".into()));
            None
        }
        ended = &mut running => Some(ended),
        () = peer.stream.dead() => None,
        () = peer.shared.shutdown.stop.cancelled() => { gate.cut(DRAINED); None }
        () = drained(&peer) => { gate.cut(DRAINED); None }
        why = liveness::wait_until_inactive(&peer) => end_inactive(&peer, &mut running, why).await,
    };
    // End the session without waiting for russh, because another login may be waiting for the slot.
    peer.finish();
    let ended = match ended {
        Some(ended) => ended,
        None => wait_for_russh(running, &gate).await,
    };
    note_end(&peer.connection, &peer.stream, &ended);
    penalise(if is_crowded_out { Some(Offence::Crowded) } else { offence(&peer, &ended) });
    if peer.stream.is_logged_in() { Ok(()) } else { ended.map_err(PreLoginError::Handshake) }
}

/// Waits until the connection must make room for others. That never happens once it has logged in.
async fn crowded_out(peer: &Peer, open: &OpenConnection) {
    tokio::select! {
        biased;
        () = peer.stream.logged_in() => std::future::pending().await,
        () = open.crowded_out() => {}
    }
}

/// Ends a session whose client is idle or gone. An idle client is sent the reason.
async fn end_inactive(
    peer: &Peer,
    running: &mut RunningSession<Handler>,
    why: EndReason,
) -> Option<Result<(), HandlerError>> {
    peer.set_end_reason(why.clone());
    let text = why.to_string();
    let goodbye = async {
        peer.disconnect(Disconnect::ByApplication, text).await;
        running.await
    };
    let outcome = match why {
        EndReason::Idle => tokio::time::timeout(RUSSH_EXIT_TIMEOUT, goodbye).await.ok(),
        _ => None,
    };
    if outcome.is_none() {
        peer.connection.gate().cut(why);
    }
    outcome
}

/// Waits until a drain has begun and this connection has no open file, no running job and no traffic for
/// [`DRAIN_IDLE_TIME`].
async fn drained(peer: &Peer) {
    peer.shared.shutdown.drain.cancelled().await;
    let mut moved = peer.stream.bytes_transferred();
    loop {
        tokio::time::sleep(DRAIN_IDLE_TIME).await;
        let open = peer.stream.session().map_or(0, |session| session.open_files());
        let now = peer.stream.bytes_transferred();
        if open == 0 && peer.connection.jobs() == 0 && now == moved {
            return;
        }
        moved = now;
    }
}

/// Returns the reason, if any, to penalize the source address of a connection that never logged in.
fn offence(peer: &Peer, ended: &Result<(), HandlerError>) -> Option<Offence> {
    if peer.stream.is_logged_in() {
        return None;
    }
    match (peer.tried(), ended) {
        (_, Err(HandlerError::Panicked)) => Some(Offence::Crashed),
        (AttemptOutcome::WrongCredential, _) => Some(Offence::AuthFailed),
        (_, Err(HandlerError::Unavailable(_))) | (AttemptOutcome::Blameless, _) => None,
        (AttemptOutcome::Nothing, _) if Instant::now() >= peer.stream.login_deadline() => Some(Offence::Grace),
        (AttemptOutcome::Nothing, _) => Some(Offence::NoAuth),
    }
}

/// Waits for russh's session task to finish. After [`RUSSH_EXIT_TIMEOUT`], it closes the connection by force to release
/// a blocked callback. After a second timeout, it returns an error.
async fn wait_for_russh(mut running: RunningSession<Handler>, gate: &Gate) -> Result<(), HandlerError> {
    for _ in 0..2 {
        if let Ok(ended) = tokio::time::timeout(RUSSH_EXIT_TIMEOUT, &mut running).await {
            return ended;
        }
        gate.cut(EndReason::Other("connection closed".into()));
    }
    Err(HandlerError::Stuck)
}

fn note_end(connection: &Connection, stream: &StreamState, ended: &Result<(), HandlerError>) {
    let (received, sent) = stream.bytes_transferred();
    metrics::counter!("flotilla_ssh_received_bytes_total").increment(received);
    metrics::counter!("flotilla_ssh_sent_bytes_total").increment(sent);
    if let Err(HandlerError::Panicked) = ended {
        metrics::counter!("flotilla_panics_total", "in" => "ssh_session").increment(1);
        tracing::error!(sender = "ssh", remote_addr = %connection.remote(), "a session panicked and was ended");
    }
}
