//! Replaces a password's hash with a stronger hash.
//!
//! The password is the same, so no revision changes, no event is emitted and no session is terminated.

use super::{Scope, validate};
use crate::command::{PasswordOwner, UpgradePassword};
use crate::{Admin, AdminSpec, CommandOutput, Reply, User};

pub(super) fn apply(scope: &mut Scope<'_>, command: &UpgradePassword) -> Reply {
    validate::password(Some(&command.now))?;
    let password_hash = Some(command.now.clone());
    match &command.of {
        PasswordOwner::User(name) => {
            if let Some(row) = scope.get::<User>(name).filter(|row| command.replaces(row.password_hash.as_deref())) {
                scope.put(User { password_hash, ..User::clone(&row) });
            }
        }
        PasswordOwner::Admin(name) => {
            if let Some(row) =
                scope.get::<Admin>(name).filter(|row| command.replaces(row.spec.password_hash.as_deref()))
            {
                scope.put(Admin { spec: AdminSpec { password_hash, ..row.spec.clone() }, ..Admin::clone(&row) });
            }
        }
    }
    Ok(CommandOutput::Nothing)
}
