//! The quota reservation of one upload. It grows before each write, and finally becomes stored usage or is released.

use std::sync::Arc;
use std::time::Duration;

use flotilla_model::{Amount, Limits, LogIndex};
use flotilla_quota::{Action, ChargeAmount, Event, QuotaError};
use flotilla_vfs::GuardRef;
use tokio::time::{Instant, sleep};

use super::charge_context::ChargeContext;

/// The interval at which a request that waits for quota checks whether its session has ended.
const GUARD_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// How long a quota request waits beyond its usual timeout, `wait_for_room`, for the cluster's decision before it gives
/// up.
const GRACE: Duration = Duration::from_secs(20);

/// The quota reserved for one upload. End it with [`Self::give_back`].
///
/// If it is dropped while it holds quota, that quota counts as stored and the account is marked for a scan.
pub struct Charge {
    context: Arc<ChargeContext>,
    upload: u64,
    /// Lets only one of the upload's writes request quota at a time. The other writes wait, and then use the quota that
    /// was obtained.
    request_lock: tokio::sync::Mutex<()>,
}

impl Charge {
    pub(super) fn new(context: Arc<ChargeContext>) -> Self {
        let upload = context.driver.number();
        context.driver.on(Event::Begin(upload));
        Charge { context, upload, request_lock: tokio::sync::Mutex::new(()) }
    }

    /// Reserves `bytes` and `files` more, from the quota that this node already holds. If that is too little, reserves
    /// nothing and returns `false`. The caller can then wait with [`Self::raise`].
    pub fn try_raise(&self, bytes: u64, files: u64) -> bool {
        self.try_charge(ChargeAmount::More(Amount::of(bytes, files)))
    }

    /// Adds to the charge, and waits up to about 10 s for quota.
    ///
    /// A refusal is final for a staged upload. Discard the staged file at once and call [`Self::give_back`], since
    /// other uploads wait for its quota.
    pub async fn raise(&self, bytes: u64, files: u64, guard: &GuardRef) -> Result<(), QuotaError> {
        self.charge(ChargeAmount::More(Amount::of(bytes, files)), false, guard).await
    }

    /// Like [`Self::try_raise`], but takes the new total instead of an increment. For a staged upload, `bytes` is the
    /// largest size reached, and `files` is 1.
    pub fn try_raise_to(&self, bytes: u64, files: u64) -> bool {
        self.try_charge(ChargeAmount::Total(Amount::of(bytes, files)))
    }

    pub async fn raise_to(&self, bytes: u64, files: u64, guard: &GuardRef) -> Result<(), QuotaError> {
        self.charge(ChargeAmount::Total(Amount::of(bytes, files)), false, guard).await
    }

    /// Raises the reservation to this total. If the account has too little free quota, returns `false` without waiting
    /// for more. The cluster then requests that nodes return their unused quota.
    pub async fn raise_if_free(&self, bytes: u64, files: u64, guard: &GuardRef) -> bool {
        self.charge(ChargeAmount::Total(Amount::of(bytes, files)), true, guard).await.is_ok()
    }

    /// Adds quota that the upload borrows from the file it will replace. `index` is the Raft log entry that allowed
    /// this.
    pub fn take_loan(&self, limits: Limits, amount: Amount, index: LogIndex) {
        self.context.driver.on(Event::Lent { upload: self.upload, limits, amount, index });
    }

    fn try_charge(&self, want: ChargeAmount) -> bool {
        let mut locked = self.context.driver.lock();
        let actions = locked.on(Event::TryCharge { upload: self.upload, want, limits: self.context.limits() });
        if let Some(&Action::RunsLow(limits)) = actions.last() {
            locked.on(Event::Prefetch { spender: &self.context.spender, limits });
        }
        actions.contains(&Action::Charged)
    }

    async fn charge(&self, want: ChargeAmount, hurries: bool, guard: &GuardRef) -> Result<(), QuotaError> {
        if self.try_charge(want) {
            return Ok(());
        }
        let _one_at_a_time = self.request_lock.lock().await;
        let (driver, upload) = (&self.context.driver, self.upload);
        driver.lease.check().map_err(|_| QuotaError::Stopped)?;
        let _asks = WithdrawOnDrop(self);
        let decision = {
            let mut locked = driver.lock();
            let decision = locked.expect_decision(upload);
            locked.on(Event::Request {
                upload,
                want,
                spender: &self.context.spender,
                state: &driver.inner.cluster.state(),
            });
            if hurries {
                locked.on(Event::NoWait(upload));
            }
            decision
        };
        tokio::select! {
            biased;
            decided = decision => decided.unwrap_or(Err(QuotaError::Stopped)),
            why = self.watch_wait(guard) => Err(why),
        }
    }

    /// Monitors a request that waits for quota. Periodically reports to the quota engine whether the wait has expired,
    /// and whether the session is unable to finish any operation.
    ///
    /// Returns an error once the session or the node's lease ends, the ledger stops, or the cluster's decision is
    /// overdue.
    async fn watch_wait(&self, guard: &GuardRef) -> QuotaError {
        let (driver, upload) = (&self.context.driver, self.upload);
        let (timeout, mut begun) = (driver.inner.config.wait_for_room, None);
        while guard.check().is_ok() && !driver.lease.is_dead() && !driver.inner.stop.is_cancelled() {
            let changed = driver.changed.notified();
            if driver.lock().engine().is_waiting(upload) {
                let waited = begun.get_or_insert_with(Instant::now).elapsed();
                if waited >= timeout + GRACE {
                    return QuotaError::Unavailable("the quota request timed out".into());
                }
                let (time_over, buffer_full) = (waited >= timeout, self.context.progress.is_stuck());
                driver.on(Event::WaitExpired { upload, time_over, buffer_full });
            }
            tokio::select! {
                () = changed => {}
                () = sleep(GUARD_CHECK_INTERVAL) => {}
            }
        }
        QuotaError::Stopped
    }

    /// Releases the quota above this total, as after a staged file was truncated.
    pub fn lower_to(&self, bytes: u64, files: u64) {
        self.context.driver.on(Event::ReduceCharge { upload: self.upload, total: Amount::of(bytes, files) });
    }

    /// Returns whether some of the held quota was granted under limits that no longer apply to the user.
    pub fn is_outdated(&self) -> bool {
        let locked = self.context.driver.lock();
        self.context.limits().is_some_and(|limits| locked.engine().is_outdated(self.upload, limits))
    }

    pub fn held(&self) -> Amount {
        self.context.driver.lock().engine().held(self.upload)
    }

    /// Announces that the upload will be discarded, so waiting uploads can expect its quota.
    pub fn fail(&self) {
        self.context.driver.on(Event::Fail(self.upload));
    }

    /// Turns the quota reserved so far into stored usage. This [`Charge`] can reserve more quota afterwards.
    pub fn publish(&self) {
        self.context.driver.on(Event::Publish(self.upload));
    }

    /// Releases all held quota and ends the charge. An unpublished staged file must be gone by then.
    pub fn give_back(&self) {
        self.context.driver.on(Event::End(self.upload));
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        let mut locked = self.context.driver.lock();
        if !locked.engine().held(self.upload).is_zero() {
            locked.on(Event::Publish(self.upload));
            locked.on(Event::Mark);
        }
        locked.on(Event::End(self.upload));
    }
}

/// Withdraws an undecided quota request when it is dropped.
struct WithdrawOnDrop<'a>(&'a Charge);

impl Drop for WithdrawOnDrop<'_> {
    fn drop(&mut self) {
        self.0.context.driver.lock().withdraw(self.0.upload);
    }
}
