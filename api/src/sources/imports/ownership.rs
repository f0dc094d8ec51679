//! Lists the edits that a source drops by becoming the owner of its users, and begins and ends that ownership.

use std::collections::BTreeMap;
use std::sync::Arc;

use flotilla_model::command::{AdvanceRun, RunStep};
use flotilla_model::{Command, DroppedEdits, LogIndex, Name, State, User, UserSpec};
use flotilla_proto::admin::v1::list_imported_response::Edits;

use super::run::CHANGED;
use super::{Importer, StepsOutcome};
use crate::error::{ApiError, Code};
use crate::service::Caller;

/// The number of users that a refused takeover names.
const MAX_MISFITS: usize = 10;

impl Importer<'_> {
    /// Makes the source the owner, unless the operator's consent lacks an edit that was made after `planned_at`.
    pub(crate) async fn own_users(
        &self,
        caller: &Caller,
        source: &Name,
        planned_at: LogIndex,
    ) -> Result<StepsOutcome, ApiError> {
        // A repeated call must look too, because the first call may have been cut before its second look.
        let mut misfits = self.unplanned_edits(source, planned_at).await?;
        if misfits.is_empty() && !self.service.local_state().owns_users(source) {
            self.set_owner(caller, source, true).await?;

            // An edit may have come between the first look and the command. No further one can come now.
            misfits = self.unplanned_edits(source, planned_at).await?;
            if !misfits.is_empty() {
                self.set_owner(caller, source, false).await?;
            }
        }
        Ok(StepsOutcome { misfits, ..StepsOutcome::default() })
    }

    pub(crate) async fn set_owner(&self, caller: &Caller, source: &Name, owns: bool) -> Result<(), ApiError> {
        let step = RunStep::OwnUsers(owns);
        self.propose(caller, Command::AdvanceRun(AdvanceRun { source: source.clone(), run: 0, step })).await?.reply?;
        Ok(())
    }

    async fn unplanned_edits(&self, source: &Name, planned_at: LogIndex) -> Result<BTreeMap<String, String>, ApiError> {
        let state = self.service.local_state();
        let source = source.clone();

        let walk = move || {
            let imported = state.origins_after(None).filter_map(|origin| state.user(&origin.username));
            let imported = imported.filter(|user| state.follows_source(&source, &user.username));

            let mut misfits = BTreeMap::new();
            for user in imported.chain(looked_up(&state, &source)) {
                // The end of a move changes the home, and the next round would take that back.
                if state.move_of(&user.username).is_some_and(|row| row.is_open()) && state.maps(&source, "home_dir") {
                    misfits.insert(user.username.to_string(), "its files are being moved".to_owned());
                } else if user.revision > planned_at && edits_of(&state, &source, user, None).is_some() {
                    misfits.insert(user.username.to_string(), CHANGED.to_owned());
                }
                if misfits.len() == MAX_MISFITS {
                    break;
                }
            }
            misfits
        };
        tokio::task::spawn_blocking(walk).await.map_err(|error| ApiError::new(Code::Internal, error.to_string()))
    }
}

/// Returns the users that the source's lookup has created, and that no round has stored yet.
pub(crate) fn looked_up<'a>(state: &'a State, source: &'a Name) -> impl Iterator<Item = &'a Arc<User>> {
    state.awaiting_import(source).filter(|user| state.origin(&user.username).is_none())
}

/// Returns what a user of a source would lose, if anything. `row` is its planned row, if that is known.
pub(crate) fn edits_of(state: &State, source: &Name, user: &User, row: Option<&UserSpec>) -> Option<Edits> {
    let edits = Some(state.dropped_edits(source, user, row)).filter(|edits| *edits != DroppedEdits::default())?;
    Some(Edits {
        username: user.username.to_string(),
        fields: edits.fields.into_iter().map(String::from).collect(),
        restricted: edits.restricted.into_iter().map(String::from).collect(),
        password_hash: edits.may_have_own_password.then(|| user.password_hash.clone().unwrap_or_default()),
    })
}
