//! The owner of one open session: proposes the open until its outcome is known, also after the client has gone, and owes the log
//! its close (`docs/protocol.md` 2.4).

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use flotilla_cluster::{Lease, Submitted};
use flotilla_model::command::{CloseSession, OpenSession};
use flotilla_model::{Command, CommandId, Refusal, SessionId};
use tokio::sync::oneshot;

use crate::connection::Connection;
use crate::core::Core;
use crate::gate::EndReason;
use crate::owed::{PAUSE, repeat_numbered, session_of};
use crate::registry::Entry;
use crate::session::Lifecycle;

/// How long the last requests of a client that has gone may take: less than a login waits for the slot.
const LAST_REQUESTS: Duration = Duration::from_secs(5);

pub(super) enum OpenReport {
    Opened(SessionId),
    Refused(Refusal),
    /// Nothing happened and nothing will.
    Unavailable(String),
}

struct Owner {
    core: Arc<Core>,
    lease: Arc<Lease>,
    entry: Arc<Entry>,
    lifecycle: Arc<Lifecycle>,
}

/// Puts the gate into the table, then proposes the open in a task of its own. `patience`: how long the login can wait.
pub(super) fn start(
    core: &Arc<Core>,
    connection: &Arc<Connection>,
    lease: &Arc<Lease>,
    open: OpenSession,
    patience: Duration,
) -> (Arc<Lifecycle>, oneshot::Receiver<OpenReport>) {
    let id = lease.number();
    let lifecycle = Arc::new(Lifecycle::default());
    let (username, connection) = (open.username.clone(), Arc::clone(connection));
    let entry = core.registry.insert(session_of(id), username, connection, Arc::clone(&lifecycle));
    let owner = Owner { core: Arc::clone(core), lease: Arc::clone(lease), entry, lifecycle: Arc::clone(&lifecycle) };
    let (report, outcome) = oneshot::channel();
    tokio::spawn(owner.run(id, open, patience, report));
    (lifecycle, outcome)
}

impl Owner {
    async fn run(self, id: CommandId, open: OpenSession, patience: Duration, report: oneshot::Sender<OpenReport>) {
        match self.repeat(id, Command::OpenSession(open), Some(patience)).await {
            Ok(Submitted { reply: Ok(_), .. }) => {
                let _ = report.send(OpenReport::Opened(self.entry.id));
                self.keep().await;
            }
            Ok(Submitted { reply: Err(refusal), .. }) => _ = report.send(OpenReport::Refused(refusal)),
            Err(why) => _ = report.send(OpenReport::Unavailable(why)),
        }
        self.core.registry.remove(&self.entry);
        self.lifecycle.note_closed();
    }

    async fn repeat(&self, id: CommandId, command: Command, patience: Option<Duration>) -> Result<Submitted, String> {
        repeat_numbered(&*self.core.services.cluster, &self.lease, id, command, patience).await
    }

    /// From the open to the close: all slots of the connection are given back together (2.2).
    async fn keep(&self) {
        let reason = self.lifecycle.ended().await;
        self.entry.closing.store(true, Ordering::Release);
        let gate = self.entry.connection.gate();
        let session = self.lifecycle.take_session();
        // Without one nothing was served, and the client may still have to read why.
        if let Some(session) = &session {
            // Who left by itself may not have waited for the answers to its last requests.
            tokio::select! {
                _ = tokio::time::timeout(LAST_REQUESTS, session.channels_closed()) => {}
                _ = gate.closed() => {}
            }
            gate.cut(EndReason::Other(reason.to_owned()));
        }
        self.entry.connection.jobs_done().await;
        let reason = gate.ended().map_or_else(|| reason.to_owned(), ToString::to_string);
        let (mut bytes_uploaded, mut bytes_downloaded) = (0, 0);
        if let Some(session) = session {
            session.clear_away(&reason).await;
            (bytes_uploaded, bytes_downloaded) = session.bytes_moved();
        }
        let close = CloseSession { session: self.entry.id, reason, bytes_uploaded, bytes_downloaded };
        self.close(close).await;
    }

    /// Where very many end at once, numbers may be too far ahead of those that are answered. Such a one was not taken and counts as
    /// answered, so the close comes again under a new one.
    async fn close(&self, close: CloseSession) {
        loop {
            let closed = self.repeat(self.lease.number(), Command::CloseSession(close.clone()), None).await;
            if !matches!(closed, Ok(Submitted { reply: Err(Refusal::NumberTooFar { .. }), .. })) {
                return;
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
}
