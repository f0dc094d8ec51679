//! Says in an import's plan whose files become reachable. A plan may have a million rows, so no folder is opened.

use std::iter::once;
use std::sync::Arc;

use flotilla_model::command::{Put, WriteCondition};
use flotilla_model::{GroupSpec, Name, State, User, WallTime};

use super::exposure::Exposures;
use super::{Changed, DOUBT, MAX_EXAMINED, MAX_EXAMINED_IN_BULK, MAX_SHOWN};
use crate::clock::wall_ms;
use crate::service::Service;

impl Service {
    /// Returns the notes on a user who is not stored yet, or is stored with other values.
    pub(crate) fn reach_of_planned_user(&self, state: &State, user: User) -> Vec<String> {
        let mut search = Exposures::new(None, MAX_EXAMINED_IN_BULK);
        search.compare(state, state, once(&Arc::new(user)));
        self.reach_notes(state, search)
    }

    /// Returns the notes on the members of a group that `trial` has with other values.
    pub(crate) async fn reach_of_planned_group(&self, before: State, trial: &State, name: Name) -> Vec<String> {
        let Some(group) = trial.record::<GroupSpec>(&name) else { return Vec::new() };
        let put = Put { name: name.clone(), expected: WriteCondition::Present, spec: group.spec.clone() };

        let searched = tokio::task::spawn_blocking(move || {
            let after = before.try_group(&put, WallTime(wall_ms())).ok()?;
            let mut search = Exposures::new(None, MAX_EXAMINED);
            search.compare(&before, &after, Changed::Group(name).users(&after));
            Some(search)
        });
        let Ok(Some(search)) = searched.await else { return vec![DOUBT.into()] };
        self.reach_notes(trial, search)
    }

    fn reach_notes(&self, state: &State, search: Exposures) -> Vec<String> {
        let is_complete = search.is_complete();
        let mut found = search.into_found();
        found.retain(|exposure| exposure.is_certain() || exposure.was_of_others);

        let mut notes = Vec::from_iter(found.iter().take(MAX_SHOWN).map(|one| self.describe(state, None, one)));
        if !is_complete || found.len() > MAX_SHOWN {
            notes.push(DOUBT.into());
        }
        notes
    }
}
