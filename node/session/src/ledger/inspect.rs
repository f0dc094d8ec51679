//! Counts the existing files of a root folder before its first use. If that takes too long, a background scan counts
//! them.

use std::sync::Arc;
use std::time::Duration;

use flotilla_model::command::{AccountCommand, RootInspection};
use flotilla_model::{Account, AccountId, Amount};
use flotilla_vfs::{Guard, GuardRef, Stopped, VfsError, VfsResult};
use tokio::time::{Instant, timeout_at};

use super::driver::Driver;
use super::{EnterError, Inner};

/// The timeout for counting a root folder's existing files. It is short because a login, which has only a few seconds,
/// waits for the count. After it, uploads under a quota wait for a scan.
const COUNT_TIMEOUT: Duration = Duration::from_secs(3);

/// A guard that stops a count at a deadline, on any thread.
struct DeadlineGuard(Instant);
impl Guard for DeadlineGuard {
    fn check(&self) -> Result<(), Stopped> {
        if Instant::now() < self.0 { Ok(()) } else { Err(Stopped) }
    }
}

impl Inner {
    /// Determines the initial usage of a root folder that no session has used yet. The cluster accepts the first
    /// result, and grants no quota before it.
    ///
    /// Concurrent logins share one count. Its result is submitted even if their clients have all left.
    pub(super) async fn inspect(self: &Arc<Self>, engine: &Arc<Driver>) -> Result<(), EnterError> {
        let (inner, engine) = (Arc::clone(self), Arc::clone(engine));
        let looked = self.runtime.spawn(async move {
            engine.inspected.get_or_try_init(|| inner.inspect_once(engine.key.account)).await.copied()
        });
        looked.await.unwrap_or_else(|_| Err(EnterError::Unavailable("this node is shutting down".into())))
    }

    async fn inspect_once(&self, account: AccountId) -> Result<(), EnterError> {
        let state = self.cluster.state();
        let Some(row) = state.account(account).filter(|row| !row.inspected) else { return Ok(()) };
        let found = self.count_with_timeout(row).await.map_err(|error| EnterError::Unavailable(error.to_string()))?;
        let command = RootInspection { account, found: found.unwrap_or_default(), uncounted: found.is_none() };
        match self.submit_unnumbered(AccountCommand::Inspected(command)).await {
            Some(_) => Ok(()),
            None => Err(EnterError::Unavailable("no quorum".into())),
        }
    }

    /// Returns the root folder's usage, or `None` if a background scan must count it. An account with a limit is
    /// granted no quota before that scan.
    async fn count_with_timeout(&self, row: &Account) -> VfsResult<Option<Amount>> {
        let until = Instant::now() + COUNT_TIMEOUT;
        match timeout_at(until, self.initial_usage(row, &(Arc::new(DeadlineGuard(until)) as GuardRef))).await {
            Ok(Err(VfsError::Stopped(_))) | Err(_) => Ok(None),
            Ok(found) => found,
        }
    }

    async fn initial_usage(&self, row: &Account, guard: &GuardRef) -> VfsResult<Option<Amount>> {
        if !self.storage_of(row).await?.is_root_used(row.root.path()).await? {
            return Ok(Some(Amount::ZERO));
        }
        if !row.is_limited() {
            return Ok(None);
        }
        self.count(row, guard).await.map(Some)
    }
}
