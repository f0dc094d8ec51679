//! Stores a directory's answer about a user, and hands edited fields back to the directory.

use super::{Scope, change_user, create_user, filesystem, replace_user, validate};
use crate::Status;
use crate::command::{CreateUser, DirectoryAnswer, DirectoryCommand, ReplaceUser, UserChange, WithFilesystem};
use crate::event::EventKind;
use crate::{CommandOutput, DirectoryUser, LogIndex, Refusal, Reply, UserSpec, Username};

pub(super) fn apply(scope: &mut Scope<'_>, command: &DirectoryCommand) -> Reply {
    match command {
        DirectoryCommand::Answer(answer) => match answer.expected_revision {
            None => create(scope, answer),
            Some(revision) => update(scope, answer, revision),
        },
        DirectoryCommand::Reset(username) => reset(scope, username),
    }
}

pub(super) fn bounds(command: &DirectoryCommand) -> Result<(), Refusal> {
    let DirectoryCommand::Answer(answer) = command else { return Ok(()) };
    validate::user(&answer.spec).and(answer.sealed.as_deref().map_or(Ok(()), validate::sealed))
}

fn create(scope: &mut Scope<'_>, answer: &DirectoryAnswer) -> Reply {
    let create = CreateUser { username: answer.username.clone(), spec: answer.spec.clone() };
    let done = match answer.sealed.clone() {
        Some(sealed) => filesystem::apply(scope, &WithFilesystem { change: UserChange::Create(create), sealed }),
        None => create_user::apply(scope, &create),
    }?;
    remember(scope, &answer.username, &answer.directory, answer.spec.clone()).map(|()| done)
}

fn update(scope: &mut Scope<'_>, answer: &DirectoryAnswer, revision: LogIndex) -> Reply {
    let user = change_user::expect(scope, &answer.username, Some(revision))?;
    if user.rules.checked_by != answer.directory {
        return Err(Refusal::UserExists { username: answer.username.clone() });
    }
    let merged = scope.state.merge_answer(&user, answer.spec.clone());
    let sealed = answer.sealed.clone().filter(|_| merged.spec.home == answer.spec.home);
    let username = answer.username.clone();
    let replace = ReplaceUser { username, expected_revision: None, spec: merged.spec, keep_password: false };
    let done = match sealed {
        Some(sealed) => filesystem::apply(scope, &WithFilesystem { change: UserChange::Replace(replace), sealed }),
        None => replace_user::apply(scope, &replace),
    }?;
    remember(scope, &answer.username, &answer.directory, merged.given).map(|()| done)
}

fn reset(scope: &mut Scope<'_>, username: &Username) -> Reply {
    let user = change_user::expect(scope, username, None)?;
    if user.rules.checked_by.is_empty() {
        return Err(validate::invalid("username", "no directory checks this user"));
    }
    let edited = scope.state.edited_fields(&user);
    if !edited.is_empty() {
        let [before, after] = [edited, Vec::new()].map(|names| vec![("edited_fields", format!("{names:?}"))]);
        let changes = scope.changes(Some(&before), Some(&after));
        let event = EventKind::UserUpdated { username: username.clone(), changes };
        scope.event_with(event, user.role.as_ref(), Vec::new());
    }
    remember(scope, username, &user.rules.checked_by, user.spec()).map(|()| CommandOutput::Revision(scope.index))
}

/// Keeps the directory from enabling a user whom first it and then an admin have disabled.
pub(super) fn keep_disabled(scope: &mut Scope<'_>, user: &crate::User) {
    if let Some(mut row) = scope.state.last_answer(user).filter(|row| row.given.status == Status::Disabled).cloned() {
        (row.given.status, row.unedited_revision) = (Status::Enabled, 0);
        scope.put(row);
    }
}

fn remember(scope: &mut Scope<'_>, username: &Username, directory: &str, given: UserSpec) -> Result<(), Refusal> {
    let user = change_user::expect(scope, username, None)?;
    let unedited_revision = if user.spec() == given { user.revision } else { 0 };
    scope.put(DirectoryUser { username: username.clone(), directory: directory.into(), given, unedited_revision });
    Ok(())
}
