//! Changes a user and stores the settings of its own storage as a sealed secret.
//!
//! The secret lasts as long as the user has that home.

use super::{Scope, change_user, create_user, replace_user, update_user, validate};
use crate::command::{UserChange, WithFilesystem};
use crate::event::EventKind;
use crate::{CommandOutput, Reply, SealedSecret, User};

pub(super) fn apply(scope: &mut Scope<'_>, WithFilesystem { change, sealed }: &WithFilesystem) -> Reply {
    validate::sealed(sealed)?;
    if !matches!(change, UserChange::Create(_))
        && let Some(user) = scope.state.user(change.username())
    {
        scope.state.check_field_not_owned(user, "home_dir", "filesystem")?;
    }

    let done = match change {
        UserChange::Create(create) => create_user::apply(scope, create),
        UserChange::Update(update) => update_user::apply(scope, update),
        UserChange::Replace(replace) => replace_user::apply(scope, replace),
        UserChange::Delete(_) => Err(validate::invalid("filesystem", "a deleted user has none")),
    }?;
    let (name, revision) = (SealedSecret::name_for(change.username()), scope.index);
    // Raise the revision even if nothing else changed, so that conditional updates notice the new secret.
    let user = change_user::expect(scope, change.username(), None)?;
    super::import::before_edit(scope, &user);
    super::import::mark_edit(scope, &user, |marks| marks.has_own_store = true);
    scope.put(User { revision, updated_at: scope.wall.0, ..User::clone(&user) });
    scope.put(SealedSecret { name: name.clone(), sealed: sealed.clone(), revision });
    scope.event(EventKind::SecretChanged { name });
    Ok(match done {
        CommandOutput::Revoked { nodes, .. } => CommandOutput::Revoked { revision, nodes },
        _ => CommandOutput::Revision(revision),
    })
}
