//! How a session's operations get room of the account: locally if they can, else after what is being freed here has been measured.

use flotilla_model::Amount;
use flotilla_model::command::RecountCause;

use super::{Session, Work};
use crate::files::Failure;
use crate::ledger::{Charge, Room};

impl Session {
    /// Charges up to this total.
    pub(crate) async fn raise(&self, work: &Work, charge: &Charge, bytes: u64, files: u64) -> Result<(), Failure> {
        if charge.try_raise_to(bytes, files) {
            return Ok(());
        }
        let _waits = self.waits_for_room();
        self.make_room(work, charge, bytes, files).await
    }

    pub(crate) fn waits_for_room(&self) -> impl Drop {
        self.progress.wait()
    }

    /// Asks the log for a total. Kept uploads make way before anybody is refused.
    pub(crate) async fn make_room(&self, work: &Work, charge: &Charge, bytes: u64, files: u64) -> Result<(), Failure> {
        self.services.captures.measured(self.account_id).await;
        // A `pre-delete` hook may have moved files out of the home.
        let has_hook = self.services.config.actions.as_ref().is_some_and(|actions| actions.on.contains("pre-delete"));
        if has_hook
            && !charge.raise_if_free(bytes, files, &work.guard).await
            && self.services.ledger.recount_now(self.account_id).await
        {
            self.await_state(|state| state.account(self.account_id).is_none_or(|row| !row.asked)).await;
        }
        if !self.kept_at_rest().is_empty() && !charge.raise_if_free(bytes, files, &work.guard).await {
            self.await_answers().await;
            self.check()?;
            let free = self.account()?.room_left();
            let left = |room: Option<Room>| room.map_or(u64::MAX, |room| room.left);
            self.evict(Amount::of(bytes, files) - charge.held() - Amount::of(left(free.bytes), left(free.files)))
                .await?;
            self.services.captures.measured(self.account_id).await;
        }
        charge.raise_to(bytes, files, &work.guard).await.map_err(|refused| self.quota_failure(refused))
    }

    /// Has a scan free the room of a file that is gone and cannot be credited (7.4).
    pub(crate) fn note_uncredited(&self) {
        self.account().iter().for_each(|account| account.mark());
        self.services.ledger.request_recount(self.account_id, RecountCause::UncreditedRemoval);
    }

    /// A charge of its own for something that is made or grows at its name: end it with `settle`. A refusal leaves nothing.
    pub(crate) async fn charge_now(&self, work: &Work, bytes: u64, files: u64) -> Result<Charge, Failure> {
        work.note_made(files);
        let charge = self.account()?.charge();
        match self.raise(work, &charge, bytes, files).await {
            Ok(()) => Ok(charge),
            Err(failure) => {
                charge.give_back();
                Err(failure)
            }
        }
    }
}

/// What was charged is stored, or may be.
pub(crate) fn settle(charge: Option<Charge>) {
    if let Some(charge) = charge {
        charge.publish();
        debug_assert_eq!(charge.held(), Amount::ZERO);
        charge.give_back();
    }
}
