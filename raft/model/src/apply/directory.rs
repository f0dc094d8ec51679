//! Stores a directory's answer about a user, and hands edited fields back to the directory.

mod held;
mod leftovers;
pub(super) mod link;
mod write;

pub use self::held::FollowedAnswer;
pub use self::leftovers::Leftovers;
use super::{Scope, before_level_17, change_user, create_user, filesystem, tenancy, validate};
use crate::command::{CreateUser, DirectoryAnswer, DirectoryCommand, IdentifiedAnswer, UserChange, WithFilesystem};
use crate::level::{FIELD_WRITERS, IMPORT_REVOCATIONS, SEPARATE_SOURCES};
use crate::{
    CommandOutput, DirectoryShare, DirectoryUser, HookCredentials, MappedGroups, MemberOf, Name, Refusal, Reply,
    UserSpec, Username,
};

/// The maximum length of a directory's name, of an entry's id and of a user's name in lowercase.
pub(super) const MAX_NAME: usize = 512;

pub(super) fn apply(scope: &mut Scope<'_>, command: &DirectoryCommand) -> Reply {
    match command {
        DirectoryCommand::Answer(_)
        | DirectoryCommand::Reset(_)
        | DirectoryCommand::Identified(_)
        | DirectoryCommand::Mapped(..) => before_level_17::answer(scope, command),
        DirectoryCommand::Link(row) => link::replace(scope, row),
        DirectoryCommand::Checked(row) => link::checked(scope, row),
        DirectoryCommand::NoteGroups(username, groups) => note_groups(scope, username, groups),
        _ if !scope.state.has_field_writers() => {
            Err(validate::invalid("answer", format_args!("it needs feature level {FIELD_WRITERS}")))
        }
        DirectoryCommand::Write(answer) => write::answer(scope, answer),
        DirectoryCommand::Dispute { username, expected_revision, reason, answer } => {
            write::dispute(scope, username, *expected_revision, reason, answer.as_deref())
        }
        DirectoryCommand::Release { username, fields } => write::release(scope, username, fields.as_deref()),
    }
}

pub(super) fn bounds(command: &DirectoryCommand) -> Result<(), Refusal> {
    let of_answer = |answer: &DirectoryAnswer| {
        validate::user(&answer.spec).and(answer.sealed.as_deref().map_or(Ok(()), validate::sealed))
    };
    let of_link = |directory: &str, entry: &str| {
        validate::text("directory", directory, 1, MAX_NAME).and(validate::text("entry", entry, 0, MAX_NAME))
    };
    let of_identified = |identified: &IdentifiedAnswer, mapped: Option<&MappedGroups>| {
        if mapped.is_some_and(|mapped| mapped.groups.len() > validate::MAX_LIST) {
            return Err(validate::invalid("answer", "it has too many groups"));
        }

        let keys = identified.credentials.keys.as_ref().map_or(0, Vec::len);
        if identified.cases.len() > MAX_NAME || keys > validate::MAX_LIST {
            return Err(validate::invalid("answer", "it has too many letters or keys"));
        }
        of_answer(&identified.answer)
            .and(of_link(&identified.answer.directory, identified.entry.as_deref().unwrap_or_default()))
    };
    match command {
        DirectoryCommand::Answer(answer) => of_answer(answer),
        DirectoryCommand::NoteGroups(_, groups) if groups.len() > validate::MAX_LIST => {
            Err(validate::invalid("directory_groups", "a user has too many groups"))
        }
        DirectoryCommand::Reset(_) | DirectoryCommand::NoteGroups(..) | DirectoryCommand::Release { .. } => Ok(()),
        DirectoryCommand::Dispute { answer, .. } => answer.as_deref().map_or(Ok(()), validate::user),
        DirectoryCommand::Identified(identified) => of_identified(identified, None),
        DirectoryCommand::Mapped(identified, mapped) => of_identified(identified, Some(mapped)),
        DirectoryCommand::Write(write) => {
            of_identified(&write.identified, write.mapped.as_ref()).and(validate::user(&write.given))
        }
        DirectoryCommand::Link(row) | DirectoryCommand::Checked(row) => of_link(&row.directory, &row.entry),
    }
}

pub(super) fn create(scope: &mut Scope<'_>, answer: &DirectoryAnswer) -> Reply {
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

pub(super) fn remember(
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
