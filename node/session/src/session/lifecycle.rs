//! The shutdown state that a session shares with its owner task in `login/owner.rs`.

use std::sync::{Arc, OnceLock};

use flotilla_cluster::ActiveTransfer;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::Session;

#[derive(Default)]
pub(crate) struct Lifecycle {
    ended: OnceLock<String>,
    /// The session, until the task that closes it takes it out. That breaks the reference cycle between the session and
    /// this struct.
    session: Mutex<Option<Arc<Session>>>,
    closed: OnceLock<()>,
    changed: Notify,
}

impl Lifecycle {
    /// Starts the session's shutdown. Later calls do nothing.
    pub fn end(&self, reason: &str) {
        if self.ended.set(reason.to_owned()).is_ok() {
            self.changed.notify_waiters();
        }
    }

    pub fn hold(&self, session: Arc<Session>) {
        *self.session.lock() = Some(session);
    }

    /// Returns the session's active transfers. There are none before its start or after its end.
    pub fn transfers(&self) -> Vec<(u64, ActiveTransfer)> {
        let session = self.session.lock().clone();
        session.map(|session| session.transfers()).unwrap_or_default()
    }

    pub fn take_session(&self) -> Option<Arc<Session>> {
        self.session.lock().take()
    }

    pub async fn ended(&self) -> &str {
        self.when(|| self.ended.get()).await
    }

    /// Waits until the session is closed in the Raft log, or the node's lease has ended.
    pub async fn closed(&self) {
        self.when(|| self.closed.get()).await;
    }

    pub fn note_closed(&self) {
        let _ = self.closed.set(());
        self.changed.notify_waiters();
    }

    async fn when<'a, T: 'a>(&'a self, ready: impl Fn() -> Option<&'a T>) -> &'a T {
        loop {
            let changed = self.changed.notified();
            tokio::pin!(changed);
            changed.as_mut().enable();
            if let Some(value) = ready() {
                return value;
            }
            changed.await;
        }
    }
}
