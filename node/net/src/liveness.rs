//! Checks whether a client's machine is still alive, by TCP keepalive probes that its kernel answers.

use std::sync::Weak;
use std::time::Duration;

use flotilla_session::connection::{PROBE_TIMEOUT, SEND_STALL, SILENCE};
use tokio::time::Instant;

use crate::socket::GatedSocket;
use crate::tcp_info::{self, TcpStatus};

/// The interval between TCP keepalive probes, which are repeated in case a packet is lost. A client's kernel answers at
/// most two probes a second.
const PROBE_INTERVAL: Duration = Duration::from_millis(600);
const POLL_INTERVAL: Duration = Duration::from_millis(30);

/// Sends TCP keepalive probes to the client's machine, and notifies the session as soon as the machine answers.
///
/// It gives up after `PROBE_TIMEOUT`, when the new login that requested the check stops waiting for the result.
pub(crate) async fn probe(socket: Weak<GatedSocket>) {
    let begun = Instant::now();
    let mut asked: Option<Instant> = None;
    while begun.elapsed() < PROBE_TIMEOUT {
        let Some(socket) = socket.upgrade() else { return };
        let Some(status) = socket.tcp_status() else { return };
        if is_alive(status, begun.elapsed()) {
            socket.connection().note_answer();
            break;
        }
        if asked.is_none_or(|at| at.elapsed() >= PROBE_INTERVAL) {
            asked = Some(Instant::now());
            tcp_info::probe(socket.tcp());
        }
        drop(socket);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    if let Some(socket) = socket.upgrade().filter(|_| asked.is_some()) {
        tcp_info::stop_probing(socket.tcp());
    }
}

/// Returns whether the client's machine has sent anything recently, or since probing began. `asked` is the time since
/// probing began.
///
/// A machine whose receive window is closed counts as alive until the send queue has stalled for [`SEND_STALL`].
fn is_alive(status: TcpStatus, asked: Duration) -> bool {
    match status.stalled {
        Some(stalled) => stalled < SEND_STALL,
        None => status.silence < SILENCE.max(asked),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn look(silence: u64, stalled: Option<u64>) -> TcpStatus {
        let stalled = stalled.map(Duration::from_secs);
        TcpStatus { silence: Duration::from_secs(silence), awaits_ack: false, unsent_bytes: 0, stalled }
    }

    #[test]
    fn a_machine_answers_that_spoke_lately_and_one_that_takes_no_data_only_for_a_while() {
        let second = Duration::from_secs(1);
        assert!(is_alive(look(1, None), Duration::ZERO));
        assert!(!is_alive(look(2, None), second));
        assert!(is_alive(look(30, Some(7)), second));
        assert!(!is_alive(look(1, Some(8)), second));
    }
}
