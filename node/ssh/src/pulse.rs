//! Whether a client is still there, and still wants something (`docs/protocol.md` 2.5).
//!
//! Many programs read their socket only while they want something of us (libssh2, phpseclib), so that no answer to an SSH message says
//! nothing of them. The client's machine is asked instead: it acknowledges as long as the program has the connection open. A balancer in
//! between acknowledges for itself.

use std::sync::Weak;
use std::time::Duration;

use flotilla_session::EndReason;
use flotilla_session::connection::{PROBE_ANSWER, SEND_STALL, SILENCE};
use tokio::time::Instant;

use crate::handler::Peer;
use crate::sock::{Look, Wire};

/// A lost probe, or its answer, is made up for by the next one. Machines answer two of them a second.
const ASK_AGAIN: Duration = Duration::from_millis(600);
const LISTEN: Duration = Duration::from_millis(30);
/// Keepalives, of 100 bytes at most, that a program may leave unread: an hour's, and less than any receive buffer. A full one would shut
/// the client's window, which ends the connection.
const MOST_UNREAD: u32 = 240;
/// Keepalives and new keys take less than this between two looks; whoever moves more transfers something.
const CHATTER: u64 = 4_096;

/// Lets the session know as soon as the client's machine says something, for as long as a login waits for that.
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

/// Whether the client's machine has said anything lately, or since it was asked. One that takes no more data does so for its program:
/// that counts for as long as for any send queue.
fn answers(look: Look, asked: Duration) -> bool {
    match look.stalled {
        Some(stalled) => stalled < SEND_STALL,
        None => look.silence < SILENCE.max(asked),
    }
}

/// What a session has asked for and moved.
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

/// Returns when a session is to end because its client's machine is gone, or because nothing was asked of it for too long.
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
        // At full intervals behind the last word of the client's machine, so that its end is found in time.
        let since = look.map_or(Duration::ZERO, |look| look.silence).as_micros() % limits.keepalive.as_micros().max(1);
        let pause = limits.keepalive.saturating_sub(Duration::from_micros(u64::try_from(since).unwrap_or(0)));
        tokio::time::sleep(left.map_or(pause, |left| left.min(pause)).max(LISTEN)).await;
    }
}

impl Watch<'_> {
    /// How long the session may go on like this; `None`: for ever.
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

    /// Says something to a client that says nothing, so that balancers see a connection in use.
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
