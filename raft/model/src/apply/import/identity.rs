//! Tells a source's row from an earlier row of the same name (protocol rule 3.5).
//!
//! A row of another user must not change the earlier one, because it would inherit that user's edits and references.

use crate::apply::{Scope, validate};
use crate::command::{ImportedUser, MAX_NOTED_ROWS};
use crate::level::IMPORT_REVOCATIONS;
use crate::{CommandOutput, ImportState, Name, Reply, RowIdentity, State, Status, User, Username};

impl State {
    /// Returns when the source has created the row of a present user, or 0 if that is not known.
    pub fn row_created_at(&self, username: &Username) -> u64 {
        self.row_identities.get(username).filter(|known| !known.is_removed).map_or(0, |known| known.created_at)
    }

    /// Returns the field which shows that a row is not the one that the source last gave under this name.
    /// `created_at` is the row's, or 0. Without both dates, only a disabled user's new role shows that.
    pub fn sign_of_another_user(&self, source: &Name, row: &ImportedUser, created_at: u64) -> Option<&'static str> {
        if self.feature_level() < IMPORT_REVOCATIONS {
            return None;
        }

        let username = &row.username;
        let (known_at, has_other_role) = match self.user(username) {
            Some(user) if self.follows_source(source, username) => {
                // An operator who knows that the user is the same can give it the role first.
                let is_new_role = user.role != row.spec.role && self.imported_spec(user).role != row.spec.role;
                (self.row_created_at(username), is_new_role && self.is_closed(user))
            }
            None if self.import_state(source, username) == ImportState::DeletedByHand => {
                let known = self.row_identities.get(username)?;
                (known.created_at, known.role != row.spec.role)
            }
            _ => return None,
        };

        if known_at != 0 && created_at != 0 {
            return (known_at != created_at).then_some("created_at");
        }
        has_other_role.then_some("role")
    }

    /// Returns whether an admin or the source has disabled an imported user. A suspension does not count.
    fn is_closed(&self, user: &User) -> bool {
        user.spec().status == Status::Disabled || self.imported_spec(user).status == Status::Disabled
    }
}

pub(super) fn note(scope: &mut Scope<'_>, source: &Name, rows: &[(Username, u64)]) -> Reply {
    if rows.len() > MAX_NOTED_ROWS {
        return Err(validate::invalid("rows", format_args!("more than {MAX_NOTED_ROWS}")));
    }

    for (username, created_at) in rows {
        if scope.state.follows_source(source, username) {
            let username = username.clone();
            scope.put(RowIdentity { username, created_at: *created_at, is_removed: false, role: None });
        }
    }
    Ok(CommandOutput::Nothing)
}

/// Retains the identity of a disabled user who is about to be removed, so that another row can take its name.
/// No row takes the name of an enabled user whom an admin removes.
pub(in crate::apply) fn before_removal(scope: &mut Scope<'_>, user: &User) {
    let state: &State = scope.state;
    if state.feature_level() < IMPORT_REVOCATIONS {
        return;
    }

    let username = &user.username;
    let is_imported = state.origin(username).is_some_and(|origin| state.follows_source(&origin.source, username));
    if !is_imported || !state.is_closed(user) {
        forget(scope, username);
        return;
    }

    let created_at = state.row_created_at(username);
    let role = state.imported_spec(user).role;
    scope.beside_budget(|scope| {
        scope.put(RowIdentity { username: username.clone(), created_at, is_removed: true, role })
    });
}

pub(super) fn forget(scope: &mut Scope<'_>, username: &Username) {
    scope.beside_budget(|scope| scope.remove::<RowIdentity>(username));
}
