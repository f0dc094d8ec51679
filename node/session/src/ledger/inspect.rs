//! Counts the contents of a root before its first use. A count that takes too long is left to a scan.

use std::sync::Arc;
use std::time::Duration;

use flotilla_model::command::{AccountCommand, RootInspection};
use flotilla_model::{Account, AccountId, Amount};
use flotilla_vfs::{Guard, GuardRef, Stopped, VfsError, VfsResult};
use tokio::time::{Instant, timeout_at};

use super::driver::Driver;
use super::{EnterRefused, Inner};

/// The timeout of the count. A login waits for it, and has only a few seconds in total.
const COUNT_WITHIN: Duration = Duration::from_secs(3);

/// A guard that stops a count at a deadline, on any thread.
struct Until(Instant);
impl Guard for Until {
    fn check(&self) -> Result<(), Stopped> {
        if Instant::now() < self.0 { Ok(()) } else { Err(Stopped) }
    }
}

impl Inner {
    /// Inspects a root that no session has used yet. The log accepts the first result, and gives no grants before it.
    ///
    /// Concurrent logins share one inspection. Its result is submitted even if they have all left.
    pub(super) async fn inspect(self: &Arc<Self>, book: &Arc<Driver>) -> Result<(), EnterRefused> {
        let (inner, book) = (Arc::clone(self), Arc::clone(book));
        let looked = self.runtime.spawn(async move {
            book.inspected.get_or_try_init(|| inner.inspect_once(book.key.account)).await.copied()
        });
        looked.await.unwrap_or_else(|_| Err(EnterRefused::Unavailable("this node is shutting down".into())))
    }

    async fn inspect_once(&self, account: AccountId) -> Result<(), EnterRefused> {
        let state = self.cluster.state();
        let Some(row) = state.account(account).filter(|row| !row.inspected) else { return Ok(()) };
        let found = self.count_soon(row).await.map_err(|error| EnterRefused::Unavailable(error.to_string()))?;
        let command = RootInspection { account, found: found.unwrap_or_default(), uncounted: found.is_none() };
        match self.submit_plain(AccountCommand::Inspected(command)).await {
            Some(_) => Ok(()),
            None => Err(EnterRefused::Unavailable("no quorum".into())),
        }
    }

    /// Returns the root's usage, or `None` if a scan must count it. A limited account gets no grant before that scan.
    async fn count_soon(&self, row: &Account) -> VfsResult<Option<Amount>> {
        let until = Instant::now() + COUNT_WITHIN;
        match timeout_at(until, self.look_into(row, &(Arc::new(Until(until)) as GuardRef))).await {
            Ok(Err(VfsError::Stopped(_))) | Err(_) => Ok(None),
            Ok(found) => found,
        }
    }

    async fn look_into(&self, row: &Account, guard: &GuardRef) -> VfsResult<Option<Amount>> {
        if !self.storage_of(row).await?.is_root_used(row.root.path()).await? {
            return Ok(Some(Amount::ZERO));
        }
        if !row.is_limited() {
            return Ok(None);
        }
        self.count(row, guard).await.map(Some)
    }
}
