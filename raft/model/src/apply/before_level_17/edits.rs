//! Changes an edited user for an import.

use super::answers::MergedAnswer;
use super::merge::{Merged, merged};
use crate::apply::import::secret;
use crate::apply::{Scope, change_user, status, validate};
use crate::command::{ImportedUser, UserSecrets};
use crate::level::{MERGES_IMPORTS, SEPARATE_SOURCES};
use crate::{
    CommandOutput, DirectoryUser, ImportedValues, LogIndex, Origin, PasswordDigest, Reply, Source, User, UserSpec,
};

pub(super) fn merge(
    scope: &mut Scope<'_>,
    source: Source,
    wanted: &ImportedUser,
    revision: LogIndex,
    secrets: &UserSecrets,
) -> Reply {
    let username = &wanted.username;
    if scope.state.has_written(&source, username) {
        return Ok(CommandOutput::Nothing);
    }
    let user = change_user::expect(scope, username, Some(revision))?;
    if scope.state.owns_users(&source.name) {
        return Err(validate::invalid("username", "its source owns its users by now, and merges no row"));
    }
    if !scope.state.merges_import(&source.name, username) && !scope.state.may_take_over(&source.name, &user) {
        return Err(validate::invalid("username", "it is no edited user of this source"));
    }
    let Merged { spec, given, has_new_password, closed } = merged(scope.state, &user, wanted, scope.wall);
    if has_new_password && wanted.password.is_some() != spec.password_hash.is_some() {
        return Err(validate::invalid("password", "a new one needs its hash and its mark"));
    }
    // The keys of a store that stays may be an admin's.
    let filesystem = secrets.filesystem.clone().filter(|_| spec.home != *user.own_home());
    let secrets = UserSecrets { filesystem, totp: secrets.totp.clone() };
    secret::check(scope, username, &secrets)?;
    let done = write(scope, source, &user, spec, Some(given), wanted.password)?;
    status::set(scope, username, closed);
    super::placement::row_stored(scope, username, &wanted.spec);
    secret::replace(scope, username, &secrets);
    Ok(done)
}

/// Changes an edited user for a run. It stores no undo record, because an undo leaves edited users alone.
pub(super) fn write(
    scope: &mut Scope<'_>,
    mut source: Source,
    user: &User,
    spec: UserSpec,
    given: Option<UserSpec>,
    password: Option<PasswordDigest>,
) -> Reply {
    let username = &user.username;
    let origin = if scope.state.may_take_over(&source.name, user) {
        let source = source.name.clone();
        Origin { username: username.clone(), source, run: 0, created: 0, revision: 0, password: None, before: None }
    } else {
        scope
            .state
            .origin(username)
            .map(|row| Origin::clone(row))
            .ok_or_else(|| validate::invalid("username", "it was not imported"))?
    };
    let last_answer = scope.state.last_answer(user).filter(|_| scope.state.feature_level() >= MERGES_IMPORTS).cloned();
    let lost = scope.state.groups_lost_to_directory(user);
    let done = change_user::apply(scope, user, spec.clone())?;
    if let Some(row) = last_answer {
        // The user's directory must not take this change for an edit, which would stop its own.
        let mut given = MergedAnswer::new(row.given.clone(), user.spec(), spec.clone()).spec;
        if scope.state.feature_level() >= SEPARATE_SOURCES {
            given.status = row.given.status;
        }

        // A lost group comes back only once. An admin can then remove it.
        for one in spec.groups.iter().filter(|one| lost.contains(&one.group)) {
            if !given.groups.contains(one) {
                given.groups.push(one.clone());
            }
        }
        let revision = scope.state.user(username).filter(|_| given == spec).map_or(0, |user| user.revision);
        scope.put(DirectoryUser { given, unedited_revision: revision, ..row });
    }
    // The origin never gets the user's revision, so no later run or undo replaces the edits.
    let revision = if given.is_some() { 0 } else { origin.revision };
    scope.put(Origin { run: source.run, revision, password, ..origin });
    if let Some(given) = given {
        scope.put(ImportedValues { username: username.clone(), given });
    }
    source.counts.changed += 1;
    scope.put(source);
    Ok(done)
}
