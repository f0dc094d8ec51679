//! The quota that one upload reserves. It is raised before a write, and published or released afterwards.

use std::sync::Arc;
use std::time::Duration;

use flotilla_book::{Action, ChargeAmount, Event, QuotaError};
use flotilla_model::{Amount, Limits, LogIndex};
use flotilla_vfs::GuardRef;
use tokio::time::{Instant, sleep};

use super::seat::Seat;

/// The interval at which a waiting request checks its guard.
const GUARD_EVERY: Duration = Duration::from_millis(100);
/// The extra time after `wait_for_room` at which a request gives up, even without a decision from the log.
const GRACE: Duration = Duration::from_secs(20);

/// The quota reserved for one upload. End it with [`Self::give_back`].
///
/// If it is dropped while it holds quota, that quota counts as stored and the account is marked for a scan.
pub struct Charge {
    seat: Arc<Seat>,
    upload: u64,
    /// Allows one quota request per upload at a time. Concurrent writes then use the quota that it obtained.
    asking: tokio::sync::Mutex<()>,
}

impl Charge {
    pub(super) fn new(seat: Arc<Seat>) -> Self {
        let upload = seat.driver.number();
        seat.driver.on(Event::Begin(upload));
        Charge { seat, upload, asking: tokio::sync::Mutex::new(()) }
    }

    /// Adds to the charge if this node has the quota. Otherwise charges nothing and returns `false`, and the caller
    /// uses [`Self::raise`].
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

    /// Like [`Self::try_raise`], but takes a total. A staged upload's total is its largest size and one file.
    pub fn try_raise_to(&self, bytes: u64, files: u64) -> bool {
        self.try_charge(ChargeAmount::Total(Amount::of(bytes, files)))
    }

    pub async fn raise_to(&self, bytes: u64, files: u64, guard: &GuardRef) -> Result<(), QuotaError> {
        self.charge(ChargeAmount::Total(Amount::of(bytes, files)), false, guard).await
    }

    /// Like [`Self::raise_to`], but takes only quota that is free now. After `false`, the log recalls unspent grants.
    pub async fn raise_if_free(&self, bytes: u64, files: u64, guard: &GuardRef) -> bool {
        self.charge(ChargeAmount::Total(Amount::of(bytes, files)), true, guard).await.is_ok()
    }

    /// Accepts a loan that the log granted at `index`.
    pub fn take_loan(&self, limits: Limits, amount: Amount, index: LogIndex) {
        self.seat.driver.on(Event::Lent { upload: self.upload, limits, amount, index });
    }

    fn try_charge(&self, want: ChargeAmount) -> bool {
        let mut turn = self.seat.driver.lock();
        let actions = turn.on(Event::TryCharge { upload: self.upload, want, limits: self.seat.limits() });
        if let Some(&Action::RunsLow(limits)) = actions.last() {
            turn.on(Event::Prefetch { spender: &self.seat.spender, limits });
        }
        actions.contains(&Action::Charged)
    }

    async fn charge(&self, want: ChargeAmount, hurries: bool, guard: &GuardRef) -> Result<(), QuotaError> {
        if self.try_charge(want) {
            return Ok(());
        }
        let _one_at_a_time = self.asking.lock().await;
        let (driver, upload) = (&self.seat.driver, self.upload);
        driver.lease.check().map_err(|_| QuotaError::Stopped)?;
        let _asks = Asking(self);
        let decision = {
            let mut turn = driver.lock();
            let decision = turn.expect_decision(upload);
            turn.on(Event::Request { upload, want, spender: &self.seat.spender, state: &driver.inner.cluster.state() });
            if hurries {
                turn.on(Event::NoWait(upload));
            }
            decision
        };
        tokio::select! {
            biased;
            decided = decision => decided.unwrap_or(Err(QuotaError::Stopped)),
            why = self.lose_patience(guard) => Err(why),
        }
    }

    /// Reports the state of the wait to the quota engine. Returns when the request must stop or has timed out.
    async fn lose_patience(&self, guard: &GuardRef) -> QuotaError {
        let (driver, upload) = (&self.seat.driver, self.upload);
        let (patience, mut begun) = (driver.inner.config.wait_for_room, None);
        while guard.check().is_ok() && !driver.lease.is_dead() && !driver.inner.stop.is_cancelled() {
            let changed = driver.changed.notified();
            if driver.lock().book().is_waiting(upload) {
                let waited = begun.get_or_insert_with(Instant::now).elapsed();
                if waited >= patience + GRACE {
                    return QuotaError::Unavailable("the quota request timed out".into());
                }
                let (time_over, buffer_full) = (waited >= patience, self.seat.progress.is_stuck());
                driver.on(Event::WaitExpired { upload, time_over, buffer_full });
            }
            tokio::select! {
                () = changed => {}
                () = sleep(GUARD_EVERY) => {}
            }
        }
        QuotaError::Stopped
    }

    /// Releases the quota above this total, as after a staged file was truncated.
    pub fn lower_to(&self, bytes: u64, files: u64) {
        self.seat.driver.on(Event::ReduceCharge { upload: self.upload, total: Amount::of(bytes, files) });
    }

    /// Returns whether some of the held quota was granted under limits that no longer apply to the user.
    pub fn is_outdated(&self) -> bool {
        let turn = self.seat.driver.lock();
        self.seat.limits().is_some_and(|limits| turn.book().is_outdated(self.upload, limits))
    }

    pub fn held(&self) -> Amount {
        self.seat.driver.lock().book().held(self.upload)
    }

    /// Announces that the upload will be discarded, so waiting uploads can expect its quota.
    pub fn fail(&self) {
        self.seat.driver.on(Event::Fail(self.upload));
    }

    /// Counts the held quota as stored. The charge can be raised again.
    pub fn publish(&self) {
        self.seat.driver.on(Event::Publish(self.upload));
    }

    /// Releases all held quota and ends the charge. An unpublished staged file must be gone by then.
    pub fn give_back(&self) {
        self.seat.driver.on(Event::End(self.upload));
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        let mut turn = self.seat.driver.lock();
        if !turn.book().held(self.upload).is_zero() {
            turn.on(Event::Publish(self.upload));
            turn.on(Event::Mark);
        }
        turn.on(Event::End(self.upload));
    }
}

/// Withdraws an undecided quota request when it is dropped.
struct Asking<'a>(&'a Charge);

impl Drop for Asking<'_> {
    fn drop(&mut self) {
        self.0.seat.driver.lock().withdraw(self.0.upload);
    }
}
