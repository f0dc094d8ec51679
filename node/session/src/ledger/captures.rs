//! Counts, per account, the removed files whose size this node must still measure before their quota is freed.
//!
//! An operation that is short of quota waits for these measurements before it requests more from the cluster. So it can
//! use the quota freed by a REMOVE that was just acknowledged.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use flotilla_model::AccountId;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// The longest wait for the sizes of removed files to be measured. A measurement takes only a folder sync and an
/// unlink.
const MAX_WAIT: Duration = Duration::from_secs(10);

#[derive(Default)]
struct PendingCaptures {
    count: AtomicUsize,
    done: Notify,
}

#[derive(Default)]
pub(crate) struct Captures {
    by_account: Mutex<HashMap<AccountId, Arc<PendingCaptures>>>,
}

/// A guard that exists while the size of one removed file is being measured.
pub(crate) struct Capture {
    pending: Arc<PendingCaptures>,
}

impl Captures {
    pub fn begin(&self, account: AccountId) -> Capture {
        let mut accounts = self.by_account.lock();
        accounts.retain(|_, pending| Arc::strong_count(pending) > 1);
        let pending = Arc::clone(accounts.entry(account).or_default());
        pending.count.fetch_add(1, Ordering::AcqRel);
        Capture { pending }
    }

    /// Waits until this node has measured all files that it removed from the account, for at most [`MAX_WAIT`].
    pub async fn wait_until_measured(&self, account: AccountId) {
        let pending = self.by_account.lock().get(&account).cloned();
        if let Some(pending) = pending {
            let _ = tokio::time::timeout(MAX_WAIT, pending.none_left()).await;
        }
    }
}

impl PendingCaptures {
    async fn none_left(&self) {
        loop {
            let done = self.done.notified();
            tokio::pin!(done);
            done.as_mut().enable();
            if self.count.load(Ordering::Acquire) == 0 {
                return;
            }
            done.await;
        }
    }
}

impl Drop for Capture {
    fn drop(&mut self) {
        if self.pending.count.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.pending.done.notify_waiters();
        }
    }
}
