//! Creates a user, and the account of its home if there is none yet.

use super::tenancy::{self, Change};
use super::{Scope, account, change_user, reused_names, root};
use crate::command::CreateUser;
use crate::event::EventKind;
use crate::{CommandOutput, Effect, ImportRefusal, Refusal, Reply, User, UserSpec, Username};

pub(super) fn apply(scope: &mut Scope<'_>, command: &CreateUser) -> Reply {
    let username = command.username.clone();
    write(scope, &username, command.spec.clone())?;
    let changes = scope.changes(None, Some(&command.spec.fields()));
    scope.event(EventKind::UserCreated { username: username.clone(), changes });
    scope.effect(Effect::User(username));
    Ok(CommandOutput::Revision(scope.index))
}

pub(super) fn write(scope: &mut Scope<'_>, username: &Username, spec: UserSpec) -> Result<(), Refusal> {
    let username = username.clone();
    if scope.get::<User>(&username).is_some() {
        return Err(match scope.state.hidden_by(&username) {
            Some(source) => ImportRefusal::BeingImported { username, name: source.name.clone() }.into(),
            None => Refusal::UserExists { username },
        });
    }
    let (writer, now) = (scope.writer, scope.wall);
    reused_names::check(scope.state, writer, &username, spec.role.as_ref())?;
    let merged = change_user::in_force(scope.state, writer, &username, None, &spec, now)?;
    tenancy::record(scope, Change { writer, username: &username, before: None, spec: &spec, merged: &merged, now });
    let account = root::account(scope, &merged.home);
    let own = change_user::own_settings(scope.state, spec, scope.index);
    let user = User { own, ..User::create(username, merged, account, scope.index, scope.wall) };
    // The entry of a deleted user has no claim to a new user of that name.
    scope.remove::<crate::DirectoryLink>(&user.username);
    reused_names::user_created(scope, &user.username);
    scope.put(user.clone());
    account::user_changed(scope, None, Some(&user));
    Ok(())
}
