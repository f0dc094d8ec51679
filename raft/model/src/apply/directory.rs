//! Stores a directory's answer about a user, and hands edited fields back to the directory.

mod leftovers;
mod link;
mod reset;

pub use self::leftovers::Leftovers;
pub(super) use self::leftovers::settle as settle_leftovers;
pub use self::reset::ResetValues;
use super::{Scope, change_user, create_user, filesystem, import, replace_user, status, tenancy, validate};
use crate::command::{
    CreateUser, DirectoryAnswer, DirectoryCommand, IdentifiedAnswer, ReplaceUser, UserChange, WithFilesystem,
};
use crate::level::{IMPORT_REVOCATIONS, SEPARATE_SOURCES};
use crate::{
    CommandOutput, DirectoryShare, DirectoryUser, HookCredentials, LogIndex, MappedGroups, MemberOf, Name, Party,
    Refusal, Reply, UserSpec, Username,
};

/// The maximum length of a directory's name, of an entry's id and of a user's name in lowercase.
pub(super) const MAX_NAME: usize = 512;

pub(super) fn apply(scope: &mut Scope<'_>, command: &DirectoryCommand) -> Reply {
    match command {
        DirectoryCommand::Answer(answer) => store(scope, answer, HookCredentials::default(), None),
        DirectoryCommand::Reset(username) => reset::apply(scope, username),
        DirectoryCommand::Identified(identified) => store_linked(scope, identified, None),
        DirectoryCommand::Mapped(identified, mapped) => store_linked(scope, identified, Some(mapped)),
        DirectoryCommand::Link(row) => link::replace(scope, row),
        DirectoryCommand::Checked(row) => link::checked(scope, row),
        DirectoryCommand::NoteGroups(username, groups) => note_groups(scope, username, groups),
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
        DirectoryCommand::NoteGroups(_, groups) if groups.len() > validate::MAX_LIST => {
            Err(validate::invalid("directory_groups", "a user has too many groups"))
        }
        DirectoryCommand::Reset(_) | DirectoryCommand::NoteGroups(..) => Ok(()),
        DirectoryCommand::Mapped(_, mapped) if mapped.groups.len() > validate::MAX_LIST => {
            Err(validate::invalid("answer", "it has too many groups"))
        }
        DirectoryCommand::Identified(identified) | DirectoryCommand::Mapped(identified, _) => {
            let keys = identified.credentials.keys.as_ref().map_or(0, Vec::len);
            if identified.cases.len() > MAX_NAME || keys > validate::MAX_LIST {
                return Err(validate::invalid("answer", "it has too many letters or keys"));
            }
            of_answer(&identified.answer)
                .and(of_link(&identified.answer.directory, identified.entry.as_deref().unwrap_or_default()))
        }
        DirectoryCommand::Link(row) | DirectoryCommand::Checked(row) => of_link(&row.directory, &row.entry),
    }
}

fn store_linked(scope: &mut Scope<'_>, identified: &IdentifiedAnswer, mapped: Option<&MappedGroups>) -> Reply {
    link::check(scope.state, identified)?;
    let done = store(scope, &identified.answer, identified.credentials.clone(), mapped)?;
    link::answered(scope, identified);
    Ok(done)
}

fn store(
    scope: &mut Scope<'_>,
    answer: &DirectoryAnswer,
    credentials: HookCredentials,
    mapped: Option<&MappedGroups>,
) -> Reply {
    let has_created =
        scope.state.user(&answer.username).map_or(Some(true), |user| scope.state.is_created_by_login(user));
    let (done, given) = match answer.expected_revision {
        None => (create(scope, answer)?, answer.spec.clone()),
        Some(revision) => update(scope, answer, revision, mapped)?,
    };

    if scope.state.feature_level() >= SEPARATE_SOURCES {
        scope.put(DirectoryShare { username: answer.username.clone(), has_created, mapped: mapped.cloned() });
    }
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
    scope.state.check_no_row_waits(&answer.directory, None, &answer.username)?;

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
    mapped: Option<&MappedGroups>,
) -> Result<(CommandOutput, UserSpec), Refusal> {
    let user = change_user::expect(scope, &answer.username, Some(revision))?;
    if user.rules.checked_by != answer.directory {
        return Err(Refusal::UserExists { username: answer.username.clone() });
    }
    scope.state.check_not_owned(&user, "answer")?;

    let merged = scope.state.merge_answer(&user, answer.spec.clone(), mapped);
    let closed = scope.state.closed_after_answer(&user, answer.spec.status);
    let sealed = answer.sealed.clone().filter(|_| merged.spec.home == answer.spec.home);
    let username = answer.username.clone();
    let replace = ReplaceUser { username, expected_revision: None, spec: merged.spec, keep_password: false };
    let done = match sealed {
        Some(sealed) => filesystem::apply(scope, &WithFilesystem { change: UserChange::Replace(replace), sealed }),
        None => replace_user::apply(scope, &replace),
    }?;

    // A round replaces a user without edits as a whole, and would open the account.
    if closed.has(Party::Directory) && scope.state.feature_level() >= SEPARATE_SOURCES {
        import::before_edit(scope, &user);
    }
    status::set(scope, &user.username, closed);
    Ok((done, merged.given))
}

/// Lets a server's next answer remove the groups that it gave in another cluster.
fn note_groups(scope: &mut Scope<'_>, username: &Username, groups: &[MemberOf]) -> Reply {
    if scope.state.feature_level() < SEPARATE_SOURCES {
        return Err(validate::invalid("directory_groups", format_args!("they need feature level {SEPARATE_SOURCES}")));
    }
    let user = change_user::expect(scope, username, None)?;
    scope.state.check_not_owned(&user, "directory_groups")?;

    let has_created = scope.state.is_created_by_login(&user);
    let mapped = Some(MappedGroups { groups: groups.to_vec(), has_mappings: true });
    scope.put(DirectoryShare { username: username.clone(), has_created, mapped });
    Ok(CommandOutput::Revision(scope.index))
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
