//! Deletes a user, but not the user's files. Sessions whose user no longer exists count as terminated.

use super::{Scope, account, change_user, cut, moves, root};
use crate::command::DeleteUser;
use crate::event::EventKind;
use crate::{CommandOutput, CutReason, Effect, Reply, User};

pub(super) fn for_admin(scope: &mut Scope<'_>, command: &DeleteUser) -> Reply {
    let user = change_user::expect(scope, &command.username, command.expected_revision)?;
    scope.state.check_not_owned(&user, "username")?;
    apply(scope, command)
}

pub(super) fn apply(scope: &mut Scope<'_>, command: &DeleteUser) -> Reply {
    let user = change_user::expect(scope, &command.username, command.expected_revision)?;
    let username = user.username.clone();
    cut::report_all(scope, &username, CutReason::UserDeleted);
    super::reused_names::reserve(scope, &user);
    super::import::forget_row(scope, &username);
    scope.remove::<User>(&username);
    scope.remove::<crate::Activity>(&username);
    scope.remove::<crate::SshClients>(&username);
    super::login::totp::store(scope, &crate::TotpOwner::User(username.clone()), None);
    scope.remove::<crate::DirectoryUser>(&username);
    scope.remove::<crate::ImportedValues>(&username);
    scope.remove::<crate::Suspension>(&username);
    scope.remove::<crate::record::tenancy::Authorship>(&username);
    scope.remove::<crate::record::tenancy::StatusLock>(&username);
    scope.beside_budget(|scope| {
        scope.remove::<crate::Closure>(&username);
        scope.remove::<crate::DirectoryShare>(&username);
        scope.remove::<crate::CheckedOnly>(&username);
    });
    scope.remove::<crate::RecentDownloads>(&username);
    root::record_former_home(scope, &user);
    root::forget_filesystem(scope, &user);
    super::import::forget_saved_secrets(scope, &crate::SealedSecret::name_for(&username));
    super::portal::user_deleted(scope, &username);
    moves::user_deleted(scope, &username);
    super::rules::user_deleted(scope, &username);
    let mut nodes: std::collections::BTreeSet<_> = scope.state.nodes_of_user(&username).into_iter().collect();
    nodes.extend(account::user_changed(scope, Some(&user), None));
    let changes = scope.changes(Some(&user.spec().fields()), None);
    scope.event_with(EventKind::UserDeleted { username: username.clone(), changes }, user.role.as_ref(), Vec::new());
    scope.effect(Effect::User(username));
    let revision = scope.index;
    Ok(if nodes.is_empty() {
        CommandOutput::Revision(revision)
    } else {
        CommandOutput::Revoked { revision, nodes: nodes.into_iter().collect() }
    })
}
