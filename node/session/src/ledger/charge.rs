//! What one upload holds of its account's room: raised before the write, published or given back after.

use std::sync::Arc;
use std::time::Duration;

use flotilla_book::{Action, Event, QuotaRefused, Want};
use flotilla_model::{Amount, Limits, LogIndex};
use flotilla_vfs::GuardRef;
use tokio::time::{Instant, sleep};

use super::seat::Seat;

/// How often a waiting request looks at its guard.
const GUARD_EVERY: Duration = Duration::from_millis(100);
/// A request waits no longer than this beyond its 10 s, whatever the log says.
const GRACE: Duration = Duration::from_secs(20);

/// The room that one upload holds. End it with `give_back`. One that is dropped while it holds room counts as stored, and marks.
pub struct Charge {
    seat: Arc<Seat>,
    upload: u64,
    /// An upload has one ask at a time. Writes that come meanwhile find what it brought.
    asking: tokio::sync::Mutex<()>,
}

impl Charge {
    pub(super) fn new(seat: Arc<Seat>) -> Self {
        let upload = seat.driver.number();
        seat.driver.on(Event::Begin(upload));
        Charge { seat, upload, asking: tokio::sync::Mutex::new(()) }
    }

    /// Charges this much more if the room is here. `false`: nothing was charged, use `raise`.
    pub fn try_raise(&self, bytes: u64, files: u64) -> bool {
        self.try_charge(Want::More(Amount::of(bytes, files)))
    }

    /// Charges this much more, and waits for room about 10 s at most. A refusal is final for a staged upload: discard the
    /// staged file at once, then `give_back`, since others wait for its room.
    pub async fn raise(&self, bytes: u64, files: u64, guard: &GuardRef) -> Result<(), QuotaRefused> {
        self.charge(Want::More(Amount::of(bytes, files)), false, guard).await
    }

    /// Charges up to this total. That of a staged upload is its largest size and 1 file.
    pub fn try_raise_to(&self, bytes: u64, files: u64) -> bool {
        self.try_charge(Want::Total(Amount::of(bytes, files)))
    }

    pub async fn raise_to(&self, bytes: u64, files: u64, guard: &GuardRef) -> Result<(), QuotaRefused> {
        self.charge(Want::Total(Amount::of(bytes, files)), false, guard).await
    }

    /// As `raise_to`, but only with room that is free now. After `false` the log recalls what nodes have not spent.
    pub async fn raise_if_free(&self, bytes: u64, files: u64, guard: &GuardRef) -> bool {
        self.charge(Want::Total(Amount::of(bytes, files)), true, guard).await.is_ok()
    }

    /// Takes what the log has lent at this index.
    pub fn take_loan(&self, limits: Limits, amount: Amount, index: LogIndex) {
        self.seat.driver.on(Event::Lent { upload: self.upload, limits, amount, index });
    }

    fn try_charge(&self, want: Want) -> bool {
        let mut turn = self.seat.driver.lock();
        let actions = turn.on(Event::Raise { upload: self.upload, want, limits: self.seat.limits() });
        if let Some(&Action::RunsLow(limits)) = actions.last() {
            turn.on(Event::AskAhead { spender: &self.seat.spender, limits });
        }
        actions.contains(&Action::Charged)
    }

    async fn charge(&self, want: Want, hurries: bool, guard: &GuardRef) -> Result<(), QuotaRefused> {
        if self.try_charge(want) {
            return Ok(());
        }
        let _one_at_a_time = self.asking.lock().await;
        let (driver, upload) = (&self.seat.driver, self.upload);
        driver.lease.check().map_err(|_| QuotaRefused::Stopped)?;
        let _asks = Asking(self);
        let decision = {
            let mut turn = driver.lock();
            let decision = turn.expect_decision(upload);
            turn.on(Event::Ask { upload, want, spender: &self.seat.spender, state: &driver.inner.cluster.state() });
            if hurries {
                turn.on(Event::Hurry(upload));
            }
            decision
        };
        tokio::select! {
            biased;
            decided = decision => decided.unwrap_or(Err(QuotaRefused::Stopped)),
            why = self.lose_patience(guard) => Err(why),
        }
    }

    /// Tells the book how the wait goes, and returns when it makes no sense any more.
    async fn lose_patience(&self, guard: &GuardRef) -> QuotaRefused {
        let (driver, upload) = (&self.seat.driver, self.upload);
        let (patience, mut begun) = (driver.inner.config.wait_for_room, None);
        while guard.check().is_ok() && !driver.lease.is_dead() && !driver.inner.stop.is_cancelled() {
            let changed = driver.changed.notified();
            if driver.lock().book().is_waiting(upload) {
                let waited = begun.get_or_insert_with(Instant::now).elapsed();
                if waited >= patience + GRACE {
                    return QuotaRefused::Unavailable("no decision about room in time".into());
                }
                let (time_over, buffer_full) = (waited >= patience, self.seat.progress.is_stuck());
                driver.on(Event::Impatient { upload, time_over, buffer_full });
            }
            tokio::select! {
                () = changed => {}
                () = sleep(GUARD_EVERY) => {}
            }
        }
        QuotaRefused::Stopped
    }

    /// Gives back what is held beyond this total: a staged file was made shorter.
    pub fn lower_to(&self, bytes: u64, files: u64) {
        self.seat.driver.on(Event::Lower { upload: self.upload, total: Amount::of(bytes, files) });
    }

    /// Whether some of what is held was granted under limits under which its user may spend no more.
    pub fn is_outdated(&self) -> bool {
        let turn = self.seat.driver.lock();
        self.seat.limits().is_some_and(|limits| turn.book().is_outdated(self.upload, limits))
    }

    pub fn held(&self) -> Amount {
        self.seat.driver.lock().book().held(self.upload)
    }

    /// The upload will be discarded, so waiters may count on its room.
    pub fn fail(&self) {
        self.seat.driver.on(Event::Fail(self.upload));
    }

    /// What is held is stored from now on. The charge can go on.
    pub fn publish(&self) {
        self.seat.driver.on(Event::Publish(self.upload));
    }

    /// The staged file is gone, so everything held is free again. The charge is over.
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

/// Withdraws an ask that is undecided when its asker goes.
struct Asking<'a>(&'a Charge);

impl Drop for Asking<'_> {
    fn drop(&mut self) {
        self.0.seat.driver.lock().withdraw(self.0.upload);
    }
}
