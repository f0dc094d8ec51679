//! Finds out whether the client's program is still there (protocol rule 11.3).
//!
//! A probe by TCP cannot tell that behind a balancer, because the balancer answers it. A stall is no proof of a lost
//! line, so it ends no session.

use std::sync::atomic::Ordering;
use std::time::Duration;

use super::{Connection, PROBE_TIMEOUT};

/// A client has stalled if it has sent nothing for this long.
const STALL_TIME: Duration = Duration::from_secs(5);
/// The silence after which a client gets a keepalive. A client that is sending needs none.
const KEEPALIVE_AFTER: Duration = Duration::from_millis(250);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

impl Connection {
    /// Sets the function that asks the client's program for an answer, if the protocol has such a request.
    pub fn set_keepalive(&self, send: Box<dyn Fn() + Send + Sync>) {
        let _ = self.keepalive.set(send);
    }

    /// Waits until the client sends something or has stalled. That takes at most 7 s.
    ///
    /// An FTP client gets no keepalive, and curl answers none while it pauses. So a pause of theirs counts as a stall,
    /// and their user cannot download the file that they replace meanwhile.
    pub async fn has_stalled(&self) -> bool {
        let received_at = self.received_at.load(Ordering::Acquire);
        while self.received_at.load(Ordering::Acquire) == received_at {
            let is_asked = self.keepalive_at.load(Ordering::Acquire) > received_at;
            let is_due = !is_asked && self.jobs() == 0 && self.silence() >= KEEPALIVE_AFTER;
            if is_due && let Some(send) = self.keepalive.get() {
                self.keepalive_at.store(self.now(), Ordering::Release);
                send();
            }

            let unanswered_ms = self.now().saturating_sub(self.keepalive_at.load(Ordering::Acquire));
            if self.silence() >= STALL_TIME && Duration::from_millis(unanswered_ms) >= PROBE_TIMEOUT {
                return true;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        false
    }
}
