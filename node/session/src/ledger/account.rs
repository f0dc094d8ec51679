//! The handle through which a session reserves and frees quota in its account.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use flotilla_cluster::Lease;
use flotilla_model::{Account, LogIndex};
use flotilla_quota::{EngineKey, Event, QuotaEngine, Spender};

use super::charge_context::ChargeContext;
use super::driver::Driver;
use super::visit::VisitGuard;
use super::{CaptureGuard, Charge, EnterError, EnterRequest, Inner};

/// A user's remaining quota, for `statvfs`. A field is `None` if it has no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RemainingQuota {
    pub bytes: Option<LimitBalance>,
    pub files: Option<LimitBalance>,
}

/// A quota limit, and how much of it is available to this node now. Quota reserved by other nodes counts as taken,
/// although they may return it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LimitBalance {
    pub limit: u64,
    pub left: u64,
}

/// A session's handle on its quota account. End it with [`Self::leave`]. Dropping it works too, but does not wait until
/// the session's usage is in the Raft log.
pub struct AccountHandle {
    pub(super) context: Arc<ChargeContext>,
    /// The value of `Inner::epoch_changes` when this session last cleaned up after nodes that lost their lease. If that
    /// counter has risen since, the session must check for their staged uploads again.
    pub(super) fenced_at: AtomicU64,
    /// Set if the session uses the account through a mounted folder.
    pub(super) visit: Option<VisitGuard>,
}

pub(super) async fn enter(
    inner: &Arc<Inner>,
    request: EnterRequest,
    lease: Arc<Lease>,
) -> Result<AccountHandle, EnterError> {
    let state = inner.cluster.state();
    let row = state.account(request.account).ok_or(EnterError::NoAccount(request.account))?;
    let driver = inner.open_engine(row, &lease, |key| !inner.take_reserved(request.session, key));
    let driver = driver.ok_or(EnterError::NoSession(request.account))?;
    let spender = Spender { username: request.username, incarnation: request.incarnation };
    let context = Arc::new(ChargeContext { driver, spender, progress: request.progress });
    let handle = AccountHandle { context, fenced_at: AtomicU64::new(0), visit: None };
    inner.touch(request.account);
    if !row.inspected {
        inner.inspect(&handle.context.driver).await?;
    }
    Ok(handle)
}

impl Inner {
    /// Returns the quota engine for this account and lease, and creates it if needed.
    ///
    /// If `enters` returns `true`, also adds a session to the engine. Both steps share one lock, so the engine cannot
    /// be removed in between.
    pub(super) fn open_engine(
        self: &Arc<Self>,
        row: &Account,
        lease: &Arc<Lease>,
        enters: impl FnOnce(EngineKey) -> bool,
    ) -> Option<Arc<Driver>> {
        let engine = QuotaEngine::open(row, lease.node(), lease.epoch())?;
        let enters = enters(engine.key());
        let mut engines = self.engines.lock().expect("no panic while locked");
        let driver =
            engines.entry(engine.key()).or_insert_with(|| Driver::new(Arc::clone(self), engine, Arc::clone(lease)));
        if enters {
            driver.on(Event::Enter);
        }
        Some(Arc::clone(driver))
    }
}

impl AccountHandle {
    /// Creates an empty quota reservation for an upload or an in-place change.
    pub fn charge(&self) -> Charge {
        Charge::new(Arc::clone(&self.context))
    }

    /// Returns the guard through which a file's quota is freed. Call it before the file is removed or replaced.
    pub fn begin_capture(&self) -> CaptureGuard {
        CaptureGuard::begin(Arc::clone(&self.context.driver))
    }

    /// Flags the account for a scan, because its recorded usage may be too high by an unknown amount.
    pub fn mark(&self) {
        self.context.driver.on(Event::Mark);
    }

    /// Returns a log index since which only this node has used the account, or `None` if another node uses it. Any node
    /// that starts to use the account later sees that it is shared.
    pub fn alone_since(&self) -> Option<LogIndex> {
        let (state, lease) = (self.context.driver.inner.cluster.state(), &self.context.driver.lease);
        let own = (lease.node(), lease.epoch());
        let row = state.account(self.context.driver.key.account)?;
        row.holders.keys().all(|key| *key == own).then_some(row.activity)
    }

    /// Returns the bytes of removed files that are still open on this node. They are freed when the files close.
    pub fn held_bytes(&self) -> i64 {
        self.context.driver.lock().engine().held_back_bytes()
    }

    /// Returns the user's remaining quota, as far as this node knows.
    pub fn remaining_quota(&self) -> RemainingQuota {
        let state = self.context.driver.inner.cluster.state();
        let row = state.account(self.context.driver.key.account);
        let Some((limits, row)) = self.context.limits().zip(row) else {
            return RemainingQuota { bytes: None, files: None };
        };
        let unspent = self.context.driver.lock().engine().spendable(limits);
        let left = (limits.room(state.committed(row)) + unspent).at_least_zero();
        let room = |limit: i64, left: i64| {
            (limit != i64::MAX).then_some(LimitBalance { limit: limit as u64, left: left as u64 })
        };
        RemainingQuota { bytes: room(limits.bytes, left.bytes), files: room(limits.files, left.files) }
    }

    /// Ends the session's use of the account. Waits until the Raft log has all its usage changes, or the node's lease
    /// has ended.
    ///
    /// Call it after all quota reservations and file operations have ended, and before `CloseSession`.
    pub async fn leave(self) {
        let driver = Arc::clone(&self.context.driver);
        let left = self.visit.as_ref().map(|visit| visit.left.clone());
        drop(self);
        match left {
            Some(left) => left.cancelled().await,
            None => settled(&driver).await,
        }
    }
}

/// Waits until the Raft log has the usage of a session that has left the engine, or the node's lease has ended.
pub(super) async fn settled(driver: &Arc<Driver>) {
    let (inner, changes) = (&driver.inner, driver.lock().engine().unsettled().changes());
    while inner.cluster.state().epoch_alive(driver.key.node, driver.key.epoch) {
        let changed = driver.changed.notified();
        if driver.lock().engine().may_close(changes) {
            return;
        }
        inner.schedule_settlement(driver.key, true);
        let _ = tokio::time::timeout(inner.config.settle_every, changed).await;
    }
}

impl Drop for AccountHandle {
    fn drop(&mut self) {
        self.context.driver.on(Event::Leave);
    }
}
