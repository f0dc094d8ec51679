//! Read-only queries with which the import planner predicts the effect of importing a user. They use the same rules as
//! the state machine.

use crate::apply::tenancy::Writer;
use crate::apply::{Scope, change_user, narrowing, validate};
use crate::command::{ImportedUser, UserSecrets};
use crate::{
    ClosedBy, Entry, ImportState, Name, Party, Phase, Refusal, RunCounts, Source, State, User, UserSpec, Username,
    WallTime, change,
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

    /// Validates an imported user against the state, and returns its difference from the stored user of that name.
    pub fn preview_import(&self, source: &Name, wanted: &ImportedUser, wall: WallTime) -> Result<Difference, Refusal> {
        let Some(before) = self.users.get(&wanted.username) else {
            return change_user::in_force(self, Writer::Operator, &wanted.username, None, &wanted.spec, wall)
                .map(|_| Difference::default());
        };
        // A plain-text password is hashed only once it is known to be new, so use a placeholder.
        let password_hash = spec_to_store(self, wanted).map_or_else(|_| Some("new".into()), |spec| spec.password_hash);
        let spec = UserSpec { groups: self.groups_with_row(before, &wanted.spec), ..wanted.spec.clone() };
        let (spec, _) = replacement(self, source, before, wanted, spec);
        self.difference(before, &spec, password_hash, wall)
    }

    /// Returns those of the changed `fields` in which the row is as it was. Edits or a directory cause their change.
    pub fn fields_of_others(&self, source: &Name, wanted: &ImportedUser, fields: &[String]) -> Vec<String> {
        let user = self.user(&wanted.username).filter(|user| self.follows_source(source, &user.username));
        let Some(last) = user.and_then(|user| self.last_row(user)) else { return Vec::new() };

        let row = UserSpec { password_hash: last.password_hash.clone(), ..wanted.spec.clone() };
        let changes = change::changes(Some(&last.fields()), Some(&row.fields()), false);
        let has_new_password = self.origin(&wanted.username).is_none_or(|origin| origin.password != wanted.password);

        let is_of_row = |field: &str| match field {
            "password" => has_new_password,
            "filesystem" => last.home != row.home,
            _ => changes.iter().any(|one| one.field == field),
        };
        fields.iter().filter(|field| !is_of_row(field)).cloned().collect()
    }

    /// Returns a copy of the state in which a run has stored this row, and no other.
    pub fn with_row(&self, source: &Name, wanted: &ImportedUser, merges: bool, wall: WallTime) -> Option<State> {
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

        let secrets = UserSecrets::NONE;
        let revision = self.user(&wanted.username).map(|user| user.revision);
        let stored = Scope::begin(&mut state, index, &entry).without_events(|scope| match revision {
            None => super::stage::stage_user(scope, &mut run, wanted, secrets),
            Some(revision) if merges => super::edits::merge(scope, run, wanted, revision, secrets).map(drop),
            Some(revision) => super::change::user(scope, run, wanted, revision, secrets).map(drop),
        });
        stored.ok().map(|()| state)
    }

    /// Validates `spec` for the user `before`, and returns the difference that it makes with this password hash.
    pub(super) fn difference(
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

/// Returns the values with which a row replaces `user`, and who then keeps the account closed. `spec` has the groups of
/// the user's server too. An owning source drops those, but opens no account that another party has closed.
pub(super) fn replacement(
    state: &State,
    source: &Name,
    user: &User,
    wanted: &ImportedUser,
    spec: UserSpec,
) -> (UserSpec, ClosedBy) {
    if !state.owns_users(source) {
        return (spec, ClosedBy::default().after(Party::Import, wanted.spec.status));
    }

    let closed = state.closed_by(user).after(Party::Import, wanted.spec.status);
    (UserSpec { status: closed.status(), groups: wanted.spec.groups.clone(), ..spec }, closed)
}

/// Returns the spec to store for an imported user.
///
/// If the password is unchanged at the import source, the stored hash is retained. That hash may have been upgraded
/// since, and restoring the old one would look like a password change and end the user's sessions.
pub(super) fn spec_to_store(state: &State, wanted: &ImportedUser) -> Result<UserSpec, Refusal> {
    let has_it = |user: &User| {
        let origin = state.origin(&user.username);
        origin.is_some_and(|origin| {
            origin.password == wanted.password && user.own_credential_revision() <= origin.revision
        })
    };
    let stored = state.users.get(&wanted.username);

    let mut spec = wanted.spec.clone();
    if let Some(user) = stored {
        spec.groups = state.groups_with_row(user, &spec);
    }
    match stored.filter(|user| has_it(user)) {
        Some(user) => Ok(UserSpec { password_hash: user.password_hash.clone(), ..spec }),
        None if wanted.password.is_some() == spec.password_hash.is_some() => Ok(spec),
        None => Err(validate::invalid("password", "a new one needs its hash and its mark")),
    }
}
