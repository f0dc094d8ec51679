//! The liveness check, which detects dead and idle clients (protocol rule 2.5).
//!
//! Many clients (libssh2, phpseclib) read their socket only while they expect a reply, so an unanswered SSH message
//! proves nothing. The check probes the client's machine by TCP instead. The machine acknowledges as long as the
//! program has the connection open. If a load balancer is in between, the balancer acknowledges instead.

use std::time::Duration;

use flotilla_session::EndReason;
use tokio::time::Instant;

use crate::handler::Peer;
use crate::stream::StreamState;

/// The shortest pause between two checks.
const MIN_PAUSE: Duration = Duration::from_millis(30);

/// The maximum number of keepalives that a client may leave unread. That is an hour's worth. At up to 100 bytes each,
/// they fit into any receive buffer. A full buffer would close the client's window, which ends the connection.
const MAX_UNREAD_KEEPALIVES: u32 = 240;
/// The number of bytes between two checks above which a session counts as active. Keepalives and rekeying need fewer.
const MAX_IDLE_BYTES: u64 = 4_096;

/// A snapshot of a session's request and byte counters.
#[derive(Clone, Copy)]
struct TrafficCounters {
    requests: u64,
    bytes: u64,
}

impl TrafficCounters {
    fn now(stream: &StreamState) -> TrafficCounters {
        let (received, sent) = stream.bytes_transferred();
        TrafficCounters { requests: stream.requests(), bytes: received + sent }
    }
}

struct IdleMonitor<'a> {
    peer: &'a Peer,
    seen: TrafficCounters,
    active: Instant,
    unread: u32,
}

/// Waits until the client's machine is gone or the session has been idle for too long, and returns which.
pub(crate) async fn wait_until_inactive(peer: &Peer) -> EndReason {
    peer.stream.logged_in().await;
    let mut watch = IdleMonitor { peer, seen: TrafficCounters::now(&peer.stream), active: Instant::now(), unread: 0 };
    let limits = &peer.shared.config.limits;
    loop {
        let status = peer.stream.socket.tcp_status();
        if status.is_some_and(|status| status.awaits_ack && status.silence >= limits.lost) {
            return EndReason::Lost;
        }
        let left = watch.idle_left();
        if left.is_some_and(|left| left.is_zero()) {
            return EndReason::Idle;
        }
        watch.send_keepalive(limits.keepalive);
        // Wake at whole intervals after the client's last segment, so that a dead machine is detected on time.
        let since =
            status.map_or(Duration::ZERO, |status| status.silence).as_micros() % limits.keepalive.as_micros().max(1);
        let pause = limits.keepalive.saturating_sub(Duration::from_micros(u64::try_from(since).unwrap_or(0)));
        tokio::time::sleep(left.map_or(pause, |left| left.min(pause)).max(MIN_PAUSE)).await;
    }
}

impl IdleMonitor<'_> {
    /// Returns the time until the idle timeout, or `None` if that is disabled.
    fn idle_left(&mut self) -> Option<Duration> {
        let now = TrafficCounters::now(&self.peer.stream);
        let moves = now.requests != self.seen.requests || now.bytes - self.seen.bytes > MAX_IDLE_BYTES;
        if moves || self.peer.connection.jobs() > 0 {
            self.active = Instant::now();
        }
        self.seen = now;
        let idle = self.peer.shared.admission.idle();
        (!idle.is_zero()).then(|| idle.saturating_sub(self.active.elapsed()))
    }

    /// Sends a keepalive if the client is silent, so that load balancers see the connection in use.
    fn send_keepalive(&mut self, every: Duration) {
        if self.peer.connection.silence() < every {
            self.unread = 0;
        } else if self.unread < MAX_UNREAD_KEEPALIVES {
            self.unread += 1;
            self.peer.send_keepalive();
        }
    }
}
