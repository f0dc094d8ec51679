//! Stores a directory's answer, and merges it into an edited user.

use crate::apply::directory::{create, link, remember};
use crate::apply::{Scope, change_user, filesystem, import, replace_user, status};
use crate::command::{DirectoryAnswer, IdentifiedAnswer, ReplaceUser, UserChange, WithFilesystem};
use crate::level::SEPARATE_SOURCES;
use crate::{CommandOutput, DirectoryShare, HookCredentials, LogIndex, MappedGroups, Party, Refusal, Reply, UserSpec};

pub(super) fn store_linked(
    scope: &mut Scope<'_>,
    identified: &IdentifiedAnswer,
    mapped: Option<&MappedGroups>,
) -> Reply {
    link::check(scope.state, identified)?;
    let done = store(scope, &identified.answer, identified.credentials.clone(), mapped)?;
    link::answered(scope, identified);
    Ok(done)
}

pub(super) fn store(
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
