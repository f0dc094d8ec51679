//! The task that opens and closes one session in the Raft log (protocol rule 2.4).
//!
//! It proposes `OpenSession` until the outcome is known, even after the client has left, and later proposes
//! `CloseSession`.
//!
//! A client may leave without reading its last replies. The task then gives the requests on open files up to 5 s to
//! finish. A forced end of the session, or a lost lease, stops them at once.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use flotilla_cluster::{Lease, RetriedCommand, RetryError, RetryPolicy};
use flotilla_model::command::{CloseSession, OpenSession};
use flotilla_model::{Command, Refusal, SessionId};
use tokio::sync::oneshot;

use crate::connection::Connection;
use crate::connection::gate::EndReason;
use crate::core::Core;
use crate::core::registry::Entry;
use crate::session::Lifecycle;

/// The time allowed for the last requests of a client that has left. It is shorter than the time that a new login waits
/// if the user is at the session limit.
const LAST_REQUESTS_TIMEOUT: Duration = Duration::from_secs(5);
/// The extra time for a running CLOSE to finish after its client has left. It covers a hook's longest timeout.
///
/// The CLOSE must finish because libssh2 reports an SCP upload as done without waiting for it.
const LAST_CLOSE_TIMEOUT: Duration = Duration::from_secs(330);

pub(crate) enum OpenReport {
    Opened(SessionId),
    Refused(Refusal),
    LeaseOver,
    /// The `OpenSession` command was not applied, and never will be.
    Unavailable(String),
}

struct SlotOwner {
    core: Arc<Core>,
    lease: Arc<Lease>,
    connection: Arc<Connection>,
    lifecycle: Arc<Lifecycle>,
}

/// Spawns the task that proposes `OpenSession` and later closes the session. `timeout` is the time that the login can
/// wait.
pub(crate) fn start(
    core: &Arc<Core>,
    connection: &Arc<Connection>,
    lease: &Arc<Lease>,
    open: OpenSession,
    timeout: Duration,
) -> (Arc<Lifecycle>, oneshot::Receiver<OpenReport>) {
    let lifecycle = Arc::new(Lifecycle::default());
    let (core, lease, connection) = (Arc::clone(core), Arc::clone(lease), Arc::clone(connection));
    let owner = SlotOwner { core, lease, connection, lifecycle: Arc::clone(&lifecycle) };
    let (report, outcome) = oneshot::channel();
    tokio::spawn(owner.run(open, timeout, report));
    (lifecycle, outcome)
}

impl SlotOwner {
    async fn run(self, open: OpenSession, timeout: Duration, report: oneshot::Sender<OpenReport>) {
        let mut entry = None;
        let outcome = self.open(open, timeout, &mut entry).await;
        let is_open = matches!(outcome, OpenReport::Opened(_));
        let _ = report.send(outcome);
        if let Some(entry) = entry {
            if is_open {
                self.close_when_ended(&entry).await;
            }
            self.core.registry.remove(&entry);
        }
        self.lifecycle.note_closed();
    }

    /// Proposes `OpenSession`, whose sequence number becomes part of the session id. The connection is registered on
    /// this node first, so that no revocation can miss it (protocol rule 3.3).
    async fn open(&self, open: OpenSession, timeout: Duration, entry: &mut Option<Arc<Entry>>) -> OpenReport {
        let (registry, username) = (&self.core.registry, open.username.clone());
        if registry.len() >= self.core.services.config.sessions {
            return OpenReport::Unavailable("this node has reached its maximum number of sessions".into());
        }
        let mut id = SessionId { node: self.lease.node(), epoch: self.lease.epoch(), number: 0 };
        let enter = |number| {
            id.number = number;
            let new = registry.insert(id, username.clone(), Arc::clone(&self.connection), Arc::clone(&self.lifecycle));
            if let Some(not_taken) = entry.replace(new) {
                registry.remove(&not_taken);
            }
        };
        let retried = RetriedCommand::new(&self.lease, Command::OpenSession(open), RetryPolicy::UnlessSent(timeout));
        match self.core.services.cluster.submit_with_retry(retried, enter).await {
            Ok(submitted) => submitted.reply.map_or_else(OpenReport::Refused, |_| OpenReport::Opened(id)),
            Err(RetryError::Over) => OpenReport::LeaseOver,
            Err(why) => OpenReport::Unavailable(why.to_string()),
        }
    }

    /// Waits for the session to end, cleans up, and proposes `CloseSession`. That frees the connection's whole share of
    /// the user's session limit at once (protocol rule 2.2).
    async fn close_when_ended(&self, entry: &Entry) {
        let reason = self.lifecycle.ended().await;
        entry.closing.store(true, Ordering::Release);
        let gate = entry.connection.gate();
        let session = self.lifecycle.take_session();
        // Without a session nothing was served. The gate stays open, so that the client can read the refusal.
        if let Some(session) = &session {
            // A client that left by itself may not have waited for the replies to its last requests.
            let finished = async {
                let _ = tokio::time::timeout(LAST_REQUESTS_TIMEOUT, session.channels_closed()).await;
                let _ = tokio::time::timeout(LAST_CLOSE_TIMEOUT, session.publishing.write()).await;
            };
            tokio::select! {
                () = finished => {}
                _ = gate.closed() => {}
            }
            gate.cut(EndReason::Other(reason.to_owned()));
        }
        entry.connection.jobs_done().await;
        let reason = gate.ended().map_or_else(|| reason.to_owned(), ToString::to_string);
        let (mut bytes_uploaded, mut bytes_downloaded) = (0, 0);
        if let Some(session) = session {
            session.clean_up(&reason).await;
            (bytes_uploaded, bytes_downloaded) = session.bytes_moved();
        }
        let close = CloseSession { session: entry.id, reason, bytes_uploaded, bytes_downloaded };
        let retried = RetriedCommand::new(&self.lease, Command::CloseSession(close), RetryPolicy::Endless);
        // Without an answer, the end of the epoch closes the session.
        let _ = self.core.services.cluster.submit_with_retry(retried, drop).await;
    }
}
