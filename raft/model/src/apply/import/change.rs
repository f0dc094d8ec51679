//! Changes an existing user during an import, as an administrator would, and stores an undo record.

use super::preview::spec_to_store;
use super::secret;
use crate::apply::{Scope, change_user, validate};
use crate::command::{ImportedUser, UserSecrets};
use crate::level::{ACCOUNTS, KEEPS_EDITS, KEEPS_TAKEN_OVER};
use crate::{
    CommandOutput, ImportState, LogIndex, Origin, Reply, SealedSecret, Source, State, Status, UndoRecord, User,
    UserSpec, Username,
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
    let spec = spec_to_store(scope.state, wanted)?;
    let kept_password = spec.password_hash == user.password_hash;
    secret::check(scope, username, secrets)?;
    let secret_name = SealedSecret::name_for(username);
    let former_secret = secret::read(scope, &secret_name);
    let done = change_user::apply(scope, &user, spec)?;
    secret::save(scope, &secret_name, former_secret.as_deref(), &standing);
    secret::replace(scope, username, secrets);
    let (created, password) =
        scope.state.origin(username).map_or((0, None), |origin| (origin.created, origin.password));
    let standing = taken_over(scope.state, &user, &standing, kept_password).unwrap_or(standing);
    let spec = UserSpec { password_hash: user.password_hash.clone().filter(|_| !kept_password), ..user.spec() };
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

/// If an earlier import overwrote a manually created user, returns that original record so that an undo can still
/// restore it. Adds the original password hash if this import is the first to change the password.
fn taken_over(state: &State, user: &User, standing: &ImportState, keeps_password: bool) -> Option<ImportState> {
    let origin = state.origin(&user.username).filter(|_| *standing == ImportState::InStep)?;
    let mut first = origin.before.as_ref()?.made_by_hand()?.clone();
    if first.kept_password && !keeps_password {
        (first.spec.password_hash, first.kept_password) = (user.password_hash.clone(), false);
    }
    (state.feature_level() >= KEEPS_TAKEN_OVER).then(|| ImportState::TakenOver(Box::new(first)))
}

pub(super) fn disable(scope: &mut Scope<'_>, mut source: Source, username: &Username, revision: LogIndex) -> Reply {
    let spec = UserSpec { status: Status::Disabled, ..change_user::expect(scope, username, None)?.spec() };
    let state = &scope.state;
    let is_edited =
        state.feature_level() >= KEEPS_EDITS && state.import_state(&source.name, username) == ImportState::EditedByHand;
    if let Some(origin) = state.origin(username).filter(|origin| is_edited && origin.run != source.run).cloned() {
        let user = change_user::expect(scope, username, Some(revision))?;
        let done = change_user::apply(scope, &user, spec)?;
        // The origin keeps its old revision, so no later run or undo replaces the edits.
        scope.put(Origin { run: source.run, ..Origin::clone(&origin) });
        source.counts.changed += 1;
        scope.put(source);
        return Ok(done);
    }
    // A user that the source's directory has added has no digest yet. Zeros match no password.
    let unknown = (spec.password_hash.is_some() && state.feature_level() >= ACCOUNTS).then_some([0; 16]);
    let password = state.origin(username).map_or(unknown, |origin| origin.password);
    user(scope, source, &ImportedUser { username: username.clone(), spec, password }, revision, UserSecrets::NONE)
}
