//! The liveness check, which detects dead and idle clients (protocol rule 2.5).
//!
//! Many clients (libssh2, phpseclib) read their socket only while they expect a reply, so an unanswered SSH message
//! proves nothing. The check probes the client's machine by TCP instead. The machine acknowledges as long as the
//! program has the connection open. If a load balancer is in between, the balancer acknowledges instead.

use std::sync::Weak;
use std::time::Duration;

use flotilla_session::EndReason;
use flotilla_session::connection::{PROBE_ANSWER, SEND_STALL, SILENCE};
use tokio::time::Instant;

use crate::handler::Peer;
use crate::sock::{Look, Wire};

/// The interval between probes, which are repeated in case a packet is lost. Machines answer two probes a second.
const ASK_AGAIN: Duration = Duration::from_millis(600);
const LISTEN: Duration = Duration::from_millis(30);
/// The maximum number of keepalives that a client may leave unread. That is an hour's worth. At up to 100 bytes each,
/// they fit into any receive buffer. A full buffer would close the client's window, which ends the connection.
const MOST_UNREAD: u32 = 240;
/// The number of bytes between two checks above which a session counts as active. Keepalives and rekeying need fewer.
const CHATTER: u64 = 4_096;

/// Probes the client's machine for as long as a login waits for the result. Notifies the session as soon as it answers.
pub(crate) async fn ask(wire: Weak<Wire>) {
    let begun = Instant::now();
    let mut asked: Option<Instant> = None;
    while begun.elapsed() < PROBE_ANSWER {
        let Some(wire) = wire.upgrade() else { return };
        let Some(look) = wire.look() else { return };
        if answers(look, begun.elapsed()) {
            wire.note_answer();
            break;
        }
        if asked.is_none_or(|at| at.elapsed() >= ASK_AGAIN) {
            asked = Some(Instant::now());
            wire.ask();
        }
        drop(wire);
        tokio::time::sleep(LISTEN).await;
    }
    if let Some(wire) = wire.upgrade().filter(|_| asked.is_some()) {
        wire.ask_no_more();
    }
}

/// Returns whether the client's machine has sent anything recently, or since probing began. A machine whose receive
/// window is closed counts as alive until the send queue has stalled for [`SEND_STALL`].
fn answers(look: Look, asked: Duration) -> bool {
    match look.stalled {
        Some(stalled) => stalled < SEND_STALL,
        None => look.silence < SILENCE.max(asked),
    }
}

/// A snapshot of a session's request and byte counters.
#[derive(Clone, Copy)]
struct Seen {
    requests: u64,
    bytes: u64,
}

impl Seen {
    fn now(wire: &Wire) -> Seen {
        let (received, sent) = wire.moved();
        Seen { requests: wire.requests(), bytes: received + sent }
    }
}

struct Watch<'a> {
    peer: &'a Peer,
    seen: Seen,
    active: Instant,
    unread: u32,
}

/// Waits until the client's machine is gone or the session has been idle for too long, and returns which.
pub(crate) async fn stops(peer: &Peer) -> EndReason {
    peer.wire.logged_in().await;
    let mut watch = Watch { peer, seen: Seen::now(&peer.wire), active: Instant::now(), unread: 0 };
    let limits = &peer.shared.config.limits;
    loop {
        let look = peer.wire.look();
        if look.is_some_and(|look| look.asked && look.silence >= limits.lost) {
            return EndReason::Lost;
        }
        let left = watch.idle_left();
        if left.is_some_and(|left| left.is_zero()) {
            return EndReason::Idle;
        }
        watch.greet(limits.keepalive);
        // Wake at whole intervals after the client's last segment, so that a dead machine is detected on time.
        let since = look.map_or(Duration::ZERO, |look| look.silence).as_micros() % limits.keepalive.as_micros().max(1);
        let pause = limits.keepalive.saturating_sub(Duration::from_micros(u64::try_from(since).unwrap_or(0)));
        tokio::time::sleep(left.map_or(pause, |left| left.min(pause)).max(LISTEN)).await;
    }
}

impl Watch<'_> {
    /// Returns the time until the idle timeout, or `None` if that is disabled.
    fn idle_left(&mut self) -> Option<Duration> {
        let now = Seen::now(&self.peer.wire);
        let moves = now.requests != self.seen.requests || now.bytes - self.seen.bytes > CHATTER;
        if moves || self.peer.connection.jobs() > 0 {
            self.active = Instant::now();
        }
        self.seen = now;
        let idle = self.peer.shared.now.load().idle;
        (!idle.is_zero()).then(|| idle.saturating_sub(self.active.elapsed()))
    }

    /// Sends a keepalive if the client is silent, so that load balancers see the connection in use.
    fn greet(&mut self, every: Duration) {
        if self.peer.connection.silence() < every {
            self.unread = 0;
        } else if self.unread < MOST_UNREAD {
            self.unread += 1;
            self.peer.greet();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn look(silence: u64, stalled: Option<u64>) -> Look {
        let stalled = stalled.map(Duration::from_secs);
        Look { silence: Duration::from_secs(silence), asked: false, stalled }
    }

    #[test]
    fn a_machine_answers_that_spoke_lately_and_one_that_takes_no_data_only_for_a_while() {
        let second = Duration::from_secs(1);
        assert!(answers(look(1, None), Duration::ZERO));
        assert!(!answers(look(2, None), second));
        assert!(answers(look(30, Some(7)), second));
        assert!(!answers(look(1, Some(8)), second));
    }
}
