//! Changes an existing user during an import, as an administrator would, and stores an undo record.

use super::edits;
use crate::apply::import::{disable_created, forget_answers, has_key, narrowed, secret, taken_over};
use crate::apply::{Scope, change_user, status, validate};
use crate::command::{ImportedUser, LostCredentials, UserSecrets};
use crate::level::{ACCOUNTS, IMPORT_REVOCATIONS, KEEPS_EDITS, SEPARATE_SOURCES};
use crate::{
    ClosedBy, CommandOutput, ImportState, ImportedValues, LogIndex, Name, Origin, Party, Refusal, Reply, SealedSecret,
    Source, State, Status, UndoRecord, User, UserSpec, Username,
};

pub(super) fn user(
    scope: &mut Scope<'_>,
    mut source: Source,
    wanted: &ImportedUser,
    revision: LogIndex,
    secrets: &UserSecrets,
) -> Reply {
    let username = &wanted.username;
    if scope.state.has_written(&source, username) {
        return Ok(CommandOutput::Nothing);
    }
    let user = change_user::expect(scope, username, Some(revision))?;
    let standing = scope.state.import_state(&source.name, username);
    if let ImportState::OfSource(other) = &standing {
        return Err(validate::invalid("username", format_args!("it comes from the source {other}")));
    }
    let (spec, closed) = replacement(scope.state, &source.name, &user, wanted, spec_to_store(scope.state, wanted)?);
    let kept_password = spec.password_hash == user.password_hash;
    secret::check(scope, username, secrets)?;
    let secret_name = SealedSecret::name_for(username);
    let former_secret = secret::read(scope, &secret_name);
    let has_other_values = spec.groups != wanted.spec.groups || closed.has_other_than(Party::Import);
    let owns_users = scope.state.owns_users(&source.name);
    let earlier = if owns_users { scope.state.values_without_answers(&user) } else { user.spec() };
    let done = change_user::apply(scope, &user, spec)?;
    status::set(scope, username, closed);
    if owns_users {
        forget_answers(scope, username);
    }
    super::placement::row_stored(scope, username, &wanted.spec);
    let last_values = scope.remove::<ImportedValues>(username);
    if has_other_values {
        let given = UserSpec { password_hash: None, ..wanted.spec.clone() };
        scope.put(ImportedValues { username: username.clone(), given });
    }
    secret::save(scope, &secret_name, former_secret.as_deref(), &standing);
    secret::replace(scope, username, secrets);
    let (created, password) =
        scope.state.origin(username).map_or((0, None), |origin| (origin.created, origin.password));
    let mut standing = taken_over(scope.state, &user, &standing, kept_password).unwrap_or(standing);
    if let Some(last) = last_values
        && standing == ImportState::EditedByHand
        && scope.state.feature_level() >= IMPORT_REVOCATIONS
    {
        standing = ImportState::EditedFrom(Box::new(last.given.clone()));
    }
    let password_hash = if kept_password { None } else { user.password_hash.clone() };
    let spec = UserSpec { password_hash, ..earlier };
    scope.put(Origin {
        username: username.clone(),
        source: source.name.clone(),
        run: source.run,
        created,
        revision: scope.state.user(username).map_or(0, |user| user.revision),
        password: wanted.password,
        before: Some(Box::new(UndoRecord { spec, kept_password, password, standing })),
    });
    source.counts.changed += 1;
    scope.put(source);
    Ok(done)
}

pub(super) fn disable(scope: &mut Scope<'_>, source: Source, username: &Username, revision: LogIndex) -> Reply {
    let stored = change_user::expect(scope, username, None)?;
    if scope.state.may_take_over(&source.name, &stored) {
        return disable_created(scope, source, &stored, revision);
    }

    let spec = UserSpec { status: Status::Disabled, ..stored.spec() };
    let state = &scope.state;
    let is_edited = state.feature_level() >= KEEPS_EDITS && has_edits(state, &source.name, &stored);
    if let Some(origin) = state.origin(username).filter(|origin| is_edited && origin.run != source.run).cloned() {
        let user = change_user::expect(scope, username, Some(revision))?;
        let closed = scope.state.closed_by(&user).after(Party::Import, Status::Disabled);

        // Earlier levels know an admin's disabling only by the source's last status.
        let is_recorded = user.spec().status == Status::Enabled || scope.state.feature_level() >= SEPARATE_SOURCES;
        let last = scope.get::<ImportedValues>(username).filter(|_| is_recorded);
        let given = last.map(|row| UserSpec { status: Status::Disabled, ..row.given.clone() });

        let done = edits::write(scope, source, &user, spec, given, origin.password)?;
        status::set(scope, username, closed);
        return Ok(done);
    }
    // A user that the source's directory has added has no digest yet. Zeros match no password.
    let unknown = (spec.password_hash.is_some() && state.feature_level() >= ACCOUNTS).then_some([0; 16]);
    let password = state.origin(username).map_or(unknown, |origin| origin.password);
    user(scope, source, &ImportedUser { username: username.clone(), spec, password }, revision, UserSecrets::NONE)
}

pub(super) fn revoke(
    scope: &mut Scope<'_>,
    source: Source,
    username: &Username,
    revision: LogIndex,
    revoked: &LostCredentials,
    row: Option<&UserSpec>,
) -> Reply {
    if scope.state.has_written(&source, username) {
        return Ok(CommandOutput::Nothing);
    }
    let before = change_user::expect(scope, username, Some(revision))?;
    if !scope.state.follows_source(&source.name, username) {
        return Err(validate::invalid("username", "it is no user of this source"));
    }
    let last = scope.state.imported_spec(&before);
    let without = |mut spec: UserSpec, row: Option<&UserSpec>| {
        spec.public_keys.retain(|line| !has_key(&revoked.keys, line));
        spec.password_hash.take_if(|_| revoked.password);
        match row {
            Some(now) => narrowed(spec, &last, now),
            None => spec,
        }
    };
    let password = scope.state.origin(username).and_then(|origin| origin.password).filter(|_| !revoked.password);
    if has_edits(scope.state, &source.name, &before) {
        let shared = row.map(|row| scope.state.with_shared_groups(&before, row));
        let spec = without(before.spec(), shared.as_ref());
        let given = scope.get::<ImportedValues>(username).map(|last| without(last.given.clone(), row));
        return edits::write(scope, source, &before, spec, given, password);
    }
    let spec = without(UserSpec { status: last.status, ..before.spec() }, row);
    user(scope, source, &ImportedUser { username: username.clone(), spec, password }, revision, UserSecrets::NONE)
}

/// Returns whether a step must leave an admin's values in the user. An owned user's status is no such value.
fn has_edits(state: &State, source: &Name, user: &User) -> bool {
    state.import_state(source, &user.username) == ImportState::EditedByHand && !state.is_as_imported(user)
}

/// Returns the values with which a row replaces `user`, and who then keeps the account closed. `spec` has the groups of
/// the user's server too. An owning source drops those, but opens no account that another party has closed.
fn replacement(
    state: &State,
    source: &Name,
    user: &User,
    wanted: &ImportedUser,
    spec: UserSpec,
) -> (UserSpec, ClosedBy) {
    if !state.owns_users(source) {
        return (spec, ClosedBy::default().after(Party::Import, wanted.spec.status));
    }

    let closed = state.closed_by(user).after(Party::Import, wanted.spec.status);
    (UserSpec { status: closed.status(), groups: wanted.spec.groups.clone(), ..spec }, closed)
}

/// Returns the spec to store for an imported user.
///
/// If the password is unchanged at the import source, the stored hash is retained. That hash may have been upgraded
/// since, and restoring the old one would look like a password change and end the user's sessions.
fn spec_to_store(state: &State, wanted: &ImportedUser) -> Result<UserSpec, Refusal> {
    let has_it = |user: &User| {
        let origin = state.origin(&user.username);
        origin.is_some_and(|origin| {
            origin.password == wanted.password && user.own_credential_revision() <= origin.revision
        })
    };
    let stored = state.users.get(&wanted.username);

    let mut spec = wanted.spec.clone();
    if let Some(user) = stored {
        spec.groups = state.groups_with_row(user, &spec);
    }
    match stored.filter(|user| has_it(user)) {
        Some(user) => Ok(UserSpec { password_hash: user.password_hash.clone(), ..spec }),
        None if wanted.password.is_some() == spec.password_hash.is_some() => Ok(spec),
        None => Err(validate::invalid("password", "a new one needs its hash and its mark")),
    }
}
