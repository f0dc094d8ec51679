//! Rebuilds a user's record as it was at some time, by undoing the later changes.

use std::collections::BTreeMap;
use std::sync::Arc;

use flotilla_model::event::EventKind;
use flotilla_model::{FieldChange, State, Username};

use super::{Gap, History};
use crate::{EventFilter, Search};

const KINDS: [&str; 5] = ["user_created", "user_updated", "user_deleted", "user_imported", "user_import_undone"];

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum PastUserError {
    #[error("the user did not exist at that time")]
    DidNotExist,
    #[error("events {} to {} are missing, and may have changed the user", .0.first, .0.last)]
    Missing(Gap),
    #[error("a restore or recovery has lost the events of that time, and they may have changed the user")]
    Lost(Gap),
}

impl History {
    /// Returns the fields of a user just before `time`, as JSON text. Absent fields were empty, and the password is
    /// redacted. A value that an event truncated ends with [`FieldChange::CUT`].
    pub async fn user_at(
        &self,
        state: &Arc<State>,
        username: &Username,
        time: u64,
    ) -> Result<BTreeMap<String, String>, PastUserError> {
        let moment = EventFilter { from_time: time, until_time: time, ..EventFilter::default() };
        if let Some(period) = Gap::lost_periods(state, &moment).pop() {
            return Err(PastUserError::Lost(period));
        }
        let user = state.user(username).filter(|user| user.created_at < time);
        let now = user.map(|user| user.spec().as_changes().into_iter().map(|change| (change.field, change.after)));
        let mut fields = now.map(BTreeMap::from_iter);
        let filter = EventFilter {
            username: username.to_string(),
            kinds: KINDS.map(String::from).into(),
            from_time: time,
            // Only updates can have followed, and the state retains those even where the archive has a gap.
            changes_only: user.is_some(),
            ..EventFilter::default()
        };
        let mut search = Search { filter, newest_first: true, ..Search::of(1..=u64::MAX) };
        while !search.numbers.is_empty() {
            let page = self.search(state, search.clone()).await;
            if let Some(gap) = page.missing.first() {
                return Err(PastUserError::Missing(*gap));
            }
            page.events.iter().for_each(|event| undo(&mut fields, &event.fact));
            search.numbers = page.rest;
        }
        fields.ok_or(PastUserError::DidNotExist)
    }
}

fn undo(fields: &mut Option<BTreeMap<String, String>>, fact: &EventKind) {
    let before = fact.changes().iter().map(|FieldChange { field, before, .. }| (field.clone(), before.clone()));
    match (fact, fields.as_mut()) {
        (EventKind::UserUpdated { .. }, Some(fields)) => fields.extend(before),
        (EventKind::UserDeleted { .. } | EventKind::UserImportUndone { .. }, _) => *fields = Some(before.collect()),
        _ => *fields = None,
    }
}
