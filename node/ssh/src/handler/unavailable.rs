//! Disconnects new clients while the node cannot accept logins. They get the reason before they are asked for a
//! credential.

use std::time::Duration;

use flotilla_session::RefusalCause;
use russh::Disconnect;

use super::{AttemptOutcome, Peer};

/// How long a login waits for this node to obtain its lease to serve sessions, for example during a Raft election.
const LEASE_WAIT: Duration = Duration::from_secs(5);

impl Peer {
    /// Returns the reason if the node cannot accept logins now. If the node has no lease, this first waits up to
    /// [`LEASE_WAIT`] for one.
    pub(crate) async fn unavailable(&self) -> Option<String> {
        if self.shared.core.is_draining() {
            return Some("this node is shutting down: try again".into());
        }
        let mut leases = self.shared.cluster.lease_changes();
        let live = leases.wait_for(|lease| lease.as_ref().is_some_and(|lease| !lease.is_dead()));
        tokio::select! {
            lease = tokio::time::timeout(LEASE_WAIT, live) => match lease {
                Ok(Ok(_)) => None,
                _ => Some("this node has no quorum: try again later, or another node".into()),
            },
            () = self.stream.socket.client_left() => None,
            _ = self.connection.gate().closed() => None,
        }
    }

    /// Records the refusal and disconnects. russh sends the reason after the key exchange, before it reads any further.
    pub(crate) async fn turn_away(&self, reason: String) {
        self.note_tried(AttemptOutcome::Blameless);
        let cause = RefusalCause::Unavailable.because(reason.clone());
        self.shared.core.login_monitor().record_refused_connection(
            self.connection.remote().ip(),
            self.connection.client(),
            &cause,
        );
        self.disconnect(Disconnect::ServiceNotAvailable, reason).await;
    }
}
