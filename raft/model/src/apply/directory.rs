//! Stores a directory's answer about a user, and hands edited fields back to the directory.

mod link;

use super::{Scope, change_user, create_user, filesystem, replace_user, tenancy, validate};
use crate::command::{CreateUser, DirectoryAnswer, DirectoryCommand, ReplaceUser, UserChange, WithFilesystem};
use crate::event::EventKind;
use crate::level::IMPORT_REVOCATIONS;
use crate::{
    CommandOutput, DirectoryUser, HookCredentials, LogIndex, Name, Refusal, Reply, Status, UserSpec, Username,
};

/// The maximum length of a directory's name, of an entry's id and of a user's name in lowercase.
const MAX_NAME: usize = 512;

pub(super) fn apply(scope: &mut Scope<'_>, command: &DirectoryCommand) -> Reply {
    match command {
        DirectoryCommand::Answer(answer) => store(scope, answer, HookCredentials::default()),
        DirectoryCommand::Reset(username) => reset(scope, username),
        DirectoryCommand::Identified(identified) => {
            link::check(scope.state, identified)?;
            let done = store(scope, &identified.answer, identified.credentials.clone())?;
            link::answered(scope, identified);
            Ok(done)
        }
        DirectoryCommand::Link(row) => link::replace(scope, row),
    }
}

pub(super) fn bounds(command: &DirectoryCommand) -> Result<(), Refusal> {
    let of_answer = |answer: &DirectoryAnswer| {
        validate::user(&answer.spec).and(answer.sealed.as_deref().map_or(Ok(()), validate::sealed))
    };
    let of_link = |directory: &str, entry: &str| {
        validate::text("directory", directory, 1, MAX_NAME).and(validate::text("entry", entry, 0, MAX_NAME))
    };
    match command {
        DirectoryCommand::Answer(answer) => of_answer(answer),
        DirectoryCommand::Reset(_) => Ok(()),
        DirectoryCommand::Identified(identified) => {
            let keys = identified.credentials.keys.as_ref().map_or(0, Vec::len);
            if identified.cases.len() > MAX_NAME || keys > validate::MAX_LIST {
                return Err(validate::invalid("answer", "it has too many letters or keys"));
            }
            of_answer(&identified.answer)
                .and(of_link(&identified.answer.directory, identified.entry.as_deref().unwrap_or_default()))
        }
        DirectoryCommand::Link(row) => of_link(&row.directory, &row.entry),
    }
}

fn store(scope: &mut Scope<'_>, answer: &DirectoryAnswer, credentials: HookCredentials) -> Reply {
    let (done, given) = match answer.expected_revision {
        None => (create(scope, answer)?, answer.spec.clone()),
        Some(revision) => update(scope, answer, revision)?,
    };
    remember(scope, &answer.username, &answer.directory, given, credentials).map(|()| done)
}

fn create(scope: &mut Scope<'_>, answer: &DirectoryAnswer) -> Reply {
    // A lookup reads the table of the import that has its name. One row does not show what has stopped a round.
    let is_left_to_import = answer.spec.rules.checked_by.is_empty();
    let has_failed_import =
        Name::parse(&answer.directory).is_ok_and(|name| scope.state.import_failure(&name).is_some());
    if is_left_to_import && has_failed_import && scope.state.feature_level() >= IMPORT_REVOCATIONS {
        return Err(validate::invalid("username", "new users wait, because the last round of their import has failed"));
    }

    let create = CreateUser { username: answer.username.clone(), spec: answer.spec.clone() };
    match answer.sealed.clone() {
        Some(sealed) => filesystem::apply(scope, &WithFilesystem { change: UserChange::Create(create), sealed }),
        None => create_user::apply(scope, &create),
    }
}

/// Returns the reply, and each field's last value from the directory.
fn update(
    scope: &mut Scope<'_>,
    answer: &DirectoryAnswer,
    revision: LogIndex,
) -> Result<(CommandOutput, UserSpec), Refusal> {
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
    Ok((done, merged.given))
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
    let credentials = scope.state.last_answer(&user).map(|row| row.credentials.clone()).unwrap_or_default();
    remember(scope, username, &user.rules.checked_by, user.spec(), credentials)
        .map(|()| CommandOutput::Revision(scope.index))
}

/// Keeps the directory from enabling a user whom first it and then an admin have disabled.
pub(super) fn keep_disabled(scope: &mut Scope<'_>, user: &crate::User) {
    if let Some(mut row) = scope.state.last_answer(user).filter(|row| row.given.status == Status::Disabled).cloned() {
        (row.given.status, row.unedited_revision) = (Status::Enabled, 0);
        scope.put(row);
    }
}

fn remember(
    scope: &mut Scope<'_>,
    username: &Username,
    directory: &str,
    given: UserSpec,
    credentials: HookCredentials,
) -> Result<(), Refusal> {
    let user = change_user::expect(scope, username, None)?;
    let last = scope.state.last_answer(&user).map(|row| row.given.clone());
    tenancy::revoke(scope, username, last.as_ref(), &given);

    let unedited_revision = if user.spec() == given { user.revision } else { 0 };
    scope.put(DirectoryUser {
        username: username.clone(),
        directory: directory.into(),
        given,
        unedited_revision,
        credentials,
    });
    Ok(())
}
