//! Read-only queries with which the import planner predicts the effect of importing a user. They use the same rules as
//! the state machine.

use super::{RowChange, RowOutcome};
use crate::apply::tenancy::Writer;
use crate::apply::{Scope, change_user, narrowing};
use crate::command::{ImportedUser, RowMode, RowWrite, UserSecrets};
use crate::{
    Entry, ImportState, Name, Phase, Refusal, RunCounts, Source, State, User, UserSpec, Username, WallTime, change,
};

/// The difference between a stored user and the same user in an import source.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Difference {
    pub fields: Vec<String>,
    /// Whether the change reduces access, and so ends sessions.
    pub cuts: bool,
}

impl State {
    pub fn import_state(&self, source: &Name, username: &Username) -> ImportState {
        match (self.users.get(username), self.origin(username)) {
            (None, Some(origin)) if origin.source == *source => ImportState::DeletedByHand,
            (None, _) => ImportState::Free,
            (Some(_), None) => ImportState::MadeByHand,
            (Some(_), Some(origin)) if origin.source != *source => ImportState::OfSource(origin.source.clone()),
            _ if self.imported_values.get(username).is_some() => ImportState::EditedByHand,
            (Some(user), Some(origin)) if user.revision == origin.revision => ImportState::InStep,
            (Some(_), Some(_)) => ImportState::EditedByHand,
        }
    }

    /// Validates a row against the state. If it has a stored user, returns what it does to that user.
    pub fn preview_import(
        &self,
        source: &Name,
        (row, secrets): (&ImportedUser, &UserSecrets),
        mode: RowMode,
        wall: WallTime,
    ) -> Result<Option<(RowOutcome, Difference)>, Refusal> {
        let Some(before) = self.users.get(&row.username) else {
            return change_user::in_force(self, Writer::Operator, &row.username, None, &row.spec, wall).map(|_| None);
        };

        let change = RowChange::Imported { row, has_other_store: secrets.filesystem.is_some(), mode };
        let outcome = self.row_outcome(source, before, change);

        // A plain-text password is hashed only once it is known to be new, so use a placeholder.
        let is_unhashed = outcome.has_new_password && outcome.digest.is_some();
        let password_hash = if is_unhashed { Some("new".into()) } else { outcome.spec.password_hash.clone() };
        let mut difference = self.difference(before, &outcome.spec, password_hash, wall)?;
        difference.cuts |= mode == RowMode::Renews;
        Ok(Some((outcome, difference)))
    }

    /// Returns a copy of the state in which a run has stored this row, and no other. It lacks the row's password.
    pub fn with_row(&self, source: &Name, wanted: &ImportedUser, mode: RowMode, wall: WallTime) -> Option<State> {
        let mut state = self.clone();
        let index = state.applied_index() + 1;
        let entry = Entry { time: state.meta.time, wall, commands: Vec::new() };
        let mut run = Source {
            name: source.clone(),
            run: index,
            follows: 0,
            plan: [0; 32],
            begun_at: wall.0,
            phase: Phase::Done,
            to_create: 0,
            counts: RunCounts::default(),
        };

        let spec = UserSpec { password_hash: None, ..wanted.spec.clone() };
        let user = ImportedUser { username: wanted.username.clone(), spec, password: None };
        let revision = self.user(&user.username).map(|user| user.revision);
        let stored = Scope::begin(&mut state, index, &entry).without_events(|scope| match revision {
            None => super::stage::stage_user(scope, &mut run, &user, UserSecrets::NONE),
            Some(revision) => {
                let write = RowWrite { user, revision, secrets: UserSecrets::NONE.clone(), mode };
                super::write::row(scope, run, &write).map(drop)
            }
        });
        stored.ok().map(|()| state)
    }

    /// Validates `spec` for the user `before`, and returns the difference that it makes with this password hash.
    fn difference(
        &self,
        before: &User,
        spec: &UserSpec,
        password_hash: Option<String>,
        wall: WallTime,
    ) -> Result<Difference, Refusal> {
        let merged = change_user::in_force(self, Writer::Operator, &before.username, Some(before), spec, wall)?;
        let (was, is) = (before.spec(), UserSpec { password_hash, ..spec.clone() });
        if was == is {
            return Ok(Difference::default());
        }
        let fields =
            change::changes(Some(&was.fields()), Some(&is.fields()), false).into_iter().map(|one| one.field).collect();
        let after = before.with(UserSpec { password_hash: is.password_hash, ..merged }, before.account);
        let cuts = narrowing::reason(before, &after, wall, self.feature_level()).is_some();
        Ok(Difference { fields, cuts: cuts || narrowing::lowers_sessions(before, &after) })
    }
}
