//! Checks whether a client's machine is still alive, by TCP keepalive probes that its kernel answers.

use std::sync::Weak;
use std::time::Duration;

use flotilla_session::connection::{PROBE_TIMEOUT, SEND_STALL, SILENCE};
use tokio::time::Instant;

use crate::socket::GatedSocket;
use crate::tcp_info::{self, Look};

/// The interval between probes, which are repeated in case a packet is lost. Machines answer two probes a second.
const ASK_AGAIN: Duration = Duration::from_millis(600);
const LISTEN: Duration = Duration::from_millis(30);

/// Probes the client's machine for as long as a login waits for the result. Notifies the session as soon as it answers.
pub(crate) async fn ask(socket: Weak<GatedSocket>) {
    let begun = Instant::now();
    let mut asked: Option<Instant> = None;
    while begun.elapsed() < PROBE_TIMEOUT {
        let Some(socket) = socket.upgrade() else { return };
        let Some(look) = socket.tcp_info() else { return };
        if answers(look, begun.elapsed()) {
            socket.connection().note_answer();
            break;
        }
        if asked.is_none_or(|at| at.elapsed() >= ASK_AGAIN) {
            asked = Some(Instant::now());
            tcp_info::ask(socket.tcp());
        }
        drop(socket);
        tokio::time::sleep(LISTEN).await;
    }
    if let Some(socket) = socket.upgrade().filter(|_| asked.is_some()) {
        tcp_info::ask_no_more(socket.tcp());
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
