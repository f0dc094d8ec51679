//! Reserves quota for a session's operations.
//!
//! An operation first uses the quota that this node already holds. If that is not enough, it waits for the quota of
//! files just removed on this node, and requests more from the cluster.

use flotilla_model::Amount;
use flotilla_model::command::RecountCause;

use super::Mount;
use crate::RequestSource;
use crate::files::FileError;
use crate::ledger::{Charge, LimitBalance};
use crate::session::Work;

/// How often an upload that lacks quota checks whether removing interrupted uploads would help. The free quota is
/// misjudged while a grant is on its way to or from a node.
const EVICTION_ROUNDS: usize = 3;

impl Mount {
    /// Waits until every node that uses the account has answered the latest request to return unused quota.
    pub(crate) async fn await_answers(&self) -> bool {
        // Do not use the index of the command that caused the recall. A repeated command is answered from a later
        // entry.
        let recall = self.session.state().account(self.account_id).map_or(0, |row| row.recall);
        self.session
            .await_state(|state| state.account(self.account_id).is_some_and(|row| state.all_answered(row, recall)))
            .await
    }

    /// Raises `charge` to this total, and waits for quota if needed.
    pub(crate) async fn raise(&self, work: &Work, charge: &Charge, bytes: u64, files: u64) -> Result<(), FileError> {
        if charge.try_raise_to(bytes, files) {
            return Ok(());
        }
        let _waits = self.waits_for_room();
        self.make_room(work, charge, bytes, files).await
    }

    pub(crate) fn waits_for_room(&self) -> impl Drop {
        self.session.progress.wait()
    }

    /// Raises the reservation `charge` to this total with quota from the cluster. If quota is short, deletes
    /// interrupted uploads to free some.
    pub(crate) async fn make_room(
        &self,
        work: &Work,
        charge: &Charge,
        bytes: u64,
        files: u64,
    ) -> Result<(), FileError> {
        self.session.services.captures.wait_until_measured(self.account_id).await;
        if self.scans_for_room(work, charge, bytes, files).await {
            self.session.await_state(|state| state.account(self.account_id).is_none_or(|row| !row.asked)).await;
        }
        for _ in 0..EVICTION_ROUNDS {
            let kept = self.kept_at_rest().len();
            if kept == 0 || charge.raise_if_free(bytes, files, &work.guard).await {
                break;
            }
            self.await_answers().await;
            self.session.check()?;
            let free = self.account()?.remaining_quota();
            let left = |room: Option<LimitBalance>| room.map_or(u64::MAX, |room| room.left);
            self.evict(Amount::of(bytes, files) - charge.held() - Amount::of(left(free.bytes), left(free.files)))
                .await?;
            self.session.services.captures.wait_until_measured(self.account_id).await;
            if self.kept_at_rest().len() < kept {
                break;
            }
        }
        charge.raise_to(bytes, files, &work.guard).await.map_err(|refused| self.quota_failure(refused))
    }

    /// Requests a usage scan at once if room is short, and files may have left without a credit. Returns whether to wait
    /// for that scan.
    async fn scans_for_room(&self, work: &Work, charge: &Charge, bytes: u64, files: u64) -> bool {
        let ledger = &self.session.services.ledger;
        // Other programs take files from an automation's target. Their room would stay charged until the next scan.
        let is_job = RequestSource::current() == RequestSource::Automation;
        // A `pre-delete` hook may have moved files out of the home.
        let has_hook = self.config().actions.as_ref().is_some_and(|actions| actions.on.contains("pre-delete"));

        let may_be_overcounted = is_job || has_hook || ledger.has_uncredited_removal(self.account_id);
        if !may_be_overcounted || charge.raise_if_free(bytes, files, &work.guard).await {
            return false;
        }
        ledger.recount_now(self.account_id).await || is_job && ledger.recount_for_job(self.account_id).await
    }

    /// Requests a usage scan after the removal of a file whose quota cannot be freed directly (protocol rule 7.4).
    pub(crate) fn note_uncredited(&self) {
        self.account().iter().for_each(|account| account.mark());
        self.session.services.ledger.request_recount(self.account_id, RecountCause::UncreditedRemoval);
    }

    /// Reserves quota for a file that is created or extended in place. Pass the returned reservation to [`settle`]
    /// afterwards. On an error, nothing stays reserved.
    pub(crate) async fn charge_now(&self, work: &Work, bytes: u64, files: u64) -> Result<Charge, FileError> {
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

/// Turns a quota reservation into stored usage, and ends it. Use it also if it is uncertain whether the data was
/// stored.
pub(crate) fn settle(charge: Option<Charge>) {
    if let Some(charge) = charge {
        charge.publish();
        debug_assert_eq!(charge.held(), Amount::ZERO);
        charge.give_back();
    }
}
