//! Submits a session's commands to the Raft log, and waits for state changes (protocol sections 10 and 11).

use std::sync::Arc;
use std::time::Duration;

use flotilla_cluster::{RetriedCommand, RetryPolicy, SubmitOutcome};
use flotilla_model::{Command, CreditedInode, SessionId, State};
use flotilla_vfs::{GuardRef, InodeName};
use tokio::time::{sleep, timeout};

use super::Session;
use crate::files::FileError;
use crate::ledger::LeaseGuard;
use crate::session::slot::{self, DEAD_SESSION_WAIT};

pub(crate) fn credited_inode(InodeName { inode, birth_ns }: InodeName) -> CreditedInode {
    CreditedInode { inode, birth_ns }
}

impl Session {
    pub(crate) fn state(&self) -> Arc<State> {
        self.services.cluster.state()
    }

    /// Returns a guard that checks only the node's lease, for cleanup that must continue after the session was ended.
    pub(crate) fn lease_guard(&self) -> GuardRef {
        Arc::new(LeaseGuard(Arc::clone(&self.lease)))
    }

    pub(super) async fn lease_ends(&self) {
        while !self.lease.is_dead() {
            sleep(Duration::from_millis(100)).await;
        }
    }

    /// Submits a command until it is answered. An error means that the lease is over and the outcome is unknown.
    pub(crate) async fn submit(&self, command: Command) -> Result<SubmitOutcome, FileError> {
        let retried = RetriedCommand::new(&self.lease, command, RetryPolicy::Endless);
        let submitted = tokio::select! {
            biased;
            () = self.lease_ends() => Err(flotilla_cluster::RetryError::Over),
            submitted = self.services.cluster.submit_with_retry(retried, drop) => submitted,
        };
        submitted.map_err(|why| FileError::SessionOver(why.to_string()))
    }

    /// Waits for the replicated state to satisfy the predicate, and returns whether it does. Gives up if the session is
    /// ended, or after [`DEAD_SESSION_WAIT`], which outlasts a dead node's lease.
    pub(crate) async fn await_state(&self, holds: impl Fn(&State) -> bool) -> bool {
        let mut applied = self.services.cluster.applied();
        let wait = async { while !holds(&self.state()) && applied.changed().await.is_ok() {} };
        tokio::select! {
            _ = timeout(DEAD_SESSION_WAIT, wait) => holds(&self.state()),
            _ = self.connection.gate().closed() => false,
        }
    }

    /// Checks whether some other sessions are alive, and waits for the dead ones to end. The function `hold` selects
    /// those sessions from the replicated state.
    ///
    /// This is needed because a client can reconnect before its old session is known to be dead. Returns whether
    /// all that remain are known to be alive.
    pub(crate) async fn await_dead_sessions(&self, hold: impl Fn(&State) -> Vec<SessionId>) -> bool {
        let mut others = hold(&self.state());
        others.retain(|other| *other != self.id);
        if others.is_empty() {
            return true;
        }

        let ending = slot::ending_sessions(&*self.services.cluster, others).await;
        self.await_state(|state| hold(state).iter().all(|other| !ending.contains(other))).await
    }
}
