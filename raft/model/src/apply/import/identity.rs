//! Tells a source's row from an earlier row of the same name (protocol rule 3.5).
//!
//! A row of another user must not change the earlier one, because it would inherit that user's edits and references.

use crate::apply::{Scope, validate};
use crate::command::{ImportedUser, MAX_NOTED_ROWS};
use crate::level::IMPORT_REVOCATIONS;
use crate::{CommandOutput, Name, Reply, RowIdentity, State, Status, User, Username};

impl State {
    /// Returns when the source has created the row of a present user, or 0 if that is not known.
    pub fn row_created_at(&self, username: &Username) -> u64 {
        self.row_identities.get(username).map_or(0, |known| known.created_at)
    }

    /// Returns whether a row's date is that of the user's earlier row, or `None` if either is not known.
    pub fn is_same_row(&self, username: &Username, created_at: u64) -> Option<bool> {
        let known_at = self.row_created_at(username);
        (known_at != 0 && created_at != 0).then_some(known_at == created_at)
    }

    /// Returns whether a row has taken the name of a row that had vanished. Only the same date shows that it has not.
    pub fn is_new_row(&self, user: &User, created_at: u64) -> bool {
        self.marks(user).is_gone && self.is_same_row(&user.username, created_at) != Some(true)
    }

    /// Returns the field which shows that a row is not the one that the source last gave under this name.
    /// `created_at` is the row's, or 0. Without both dates, only a disabled user's new role shows that.
    pub fn sign_of_another_user(&self, source: &Name, row: &ImportedUser, created_at: u64) -> Option<&'static str> {
        if self.feature_level() < IMPORT_REVOCATIONS {
            return None;
        }

        let user = self.user(&row.username).filter(|user| self.follows_source(source, &user.username))?;
        if let Some(is_same) = self.is_same_row(&user.username, created_at) {
            return (!is_same).then_some("created_at");
        }

        // An operator who knows that the user is the same can give it the role first.
        let is_new_role = user.role != row.spec.role && self.imported_spec(user).role != row.spec.role;
        (is_new_role && self.is_closed(user)).then_some("role")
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
            scope.put(RowIdentity { username, created_at: *created_at });
        }
    }
    Ok(CommandOutput::Nothing)
}

pub(in crate::apply) fn forget_row(scope: &mut Scope<'_>, username: &Username) {
    scope.beside_budget(|scope| {
        scope.remove::<RowIdentity>(username);
        scope.remove::<crate::UserMarks>(username);
    });
}
