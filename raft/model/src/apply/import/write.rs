//! Changes an existing user during an import, and stores what an undo needs.

use super::{RowChange, RowOutcome, end_suspension, forget_answers, secret, stage, suspension};
use crate::apply::tenancy::Writer;
use crate::apply::{Scope, change_user, delete_user, status, tenancy, validate};
use crate::command::{DeleteUser, LostCredentials, RowMode, RowWrite, UserSecrets};
use crate::level::KEEPS_TAKEN_OVER;
use crate::{
    CheckedOnly, CommandOutput, Effect, ImportState, ImportedValues, LogIndex, Marks, Origin, Party, Reply,
    SealedSecret, Source, State, Status, UndoRecord, User, UserMarks, UserSpec, Username,
};

pub(super) fn row(scope: &mut Scope<'_>, source: Source, write: &RowWrite) -> Reply {
    let RowWrite { user: row, revision, secrets, mode } = write;
    let username = &row.username;
    if scope.state.has_written(&source, username) {
        return Ok(CommandOutput::Nothing);
    }

    let user = change_user::expect(scope, username, Some(*revision))?;
    if let ImportState::OfSource(other) = scope.state.import_state(&source.name, username) {
        return Err(validate::invalid("username", format_args!("it comes from the source {other}")));
    }
    if *mode == RowMode::Renews {
        return renew(scope, source, &user, write);
    }
    let may_replace = *mode == RowMode::Overwrites || scope.state.owner_of(&user) == Some(&source.name);
    if !may_replace && scope.state.last_row_of(&source.name, &user).is_none() {
        return Err(validate::invalid("username", "its last row from this source is not known"));
    }

    let change = RowChange::Imported { row, has_other_store: secrets.filesystem.is_some(), mode: *mode };
    let outcome = scope.state.row_outcome(&source.name, &user, change);
    if outcome.has_new_password && outcome.digest.is_some() != outcome.spec.password_hash.is_some() {
        return Err(validate::invalid("password", "a new one needs its hash and its mark"));
    }

    let filesystem = secrets.filesystem.clone().filter(|_| outcome.takes_store);
    let secrets = UserSecrets { filesystem, totp: secrets.totp.clone() };
    secret::check(scope, username, &secrets)?;
    let done = revoking(scope, username, |scope| store(scope, source, &user, outcome, &secrets, true))?;

    if *mode == RowMode::Overwrites {
        settle_directory(scope, username);
    }
    Ok(done)
}

/// Records that an admin has chosen the row over all that the user's directory has said or would say.
fn settle_directory(scope: &mut Scope<'_>, username: &Username) {
    if scope.state.user(username).is_some_and(|user| !user.rules.checked_by.is_empty()) {
        scope.put(CheckedOnly { username: username.clone() });
    }
    if scope.state.suspension(username).is_some_and(|row| row.is_by_directory()) {
        end_suspension(scope, username);
    }
}

/// Removes a former user, and creates the row's user under its name (protocol rule 19.10).
fn renew(scope: &mut Scope<'_>, mut source: Source, former: &User, write: &RowWrite) -> Reply {
    let username = &former.username;
    if !scope.state.follows_source(&source.name, username) {
        return Err(validate::invalid("username", "it is no user of this source"));
    }

    // The row may be the same person's, so whoever has kept that person out still does.
    let mut row = write.user.clone();
    let closed = scope.state.closed_by(former).after(Party::Import, row.spec.status);
    row.spec.status = closed.status();

    // A refusal must come before the removal, because apply cannot take that back.
    stage::check_password(&row)?;
    secret::check_sizes(&write.secrets)?;
    change_user::in_force(scope.state, Writer::Operator, username, Some(former), &row.spec, scope.wall)?;

    let done = delete_user::apply(scope, &DeleteUser { username: username.clone(), expected_revision: None })?;
    stage::create(scope, &source, &row, &write.secrets)?;
    status::set(scope, username, closed);
    if row.spec.status != write.user.spec.status {
        let given = UserSpec { password_hash: None, ..write.user.spec.clone() };
        scope.put(ImportedValues { username: username.clone(), given });
    }

    scope.effect(Effect::User(username.clone()));
    source.counts.changed += 1;
    scope.put(source);
    Ok(done)
}

pub(super) fn disable(
    scope: &mut Scope<'_>,
    source: Source,
    username: &Username,
    revision: LogIndex,
    is_gone: bool,
) -> Reply {
    if scope.state.has_written(&source, username) {
        return Ok(CommandOutput::Nothing);
    }

    let user = change_user::expect(scope, username, None)?;
    if !scope.state.follows_source(&source.name, username) && !scope.state.is_looked_up(&source.name, &user) {
        if !scope.state.may_take_over(&source.name, &user) {
            return Err(validate::invalid("username", "it is no user of this source"));
        }
        return disable_created(scope, source, &user, revision);
    }

    change_user::expect(scope, username, Some(revision))?;
    let outcome = scope.state.row_outcome(&source.name, &user, RowChange::Closed { is_gone });
    let done = store(scope, source.clone(), &user, outcome, UserSecrets::NONE, false)?;
    suspension::user_disabled(scope, &source, username);
    Ok(done)
}

/// Disables a user that a directory has created for a refused row. It stays the directory's until the row is imported.
pub(in crate::apply) fn disable_created(
    scope: &mut Scope<'_>,
    mut source: Source,
    user: &User,
    revision: LogIndex,
) -> Reply {
    let closed = scope.state.closed_by(user);
    if closed.has(Party::Import) {
        return Ok(CommandOutput::Nothing);
    }

    change_user::expect(scope, &user.username, Some(revision))?;
    let done = change_user::apply(scope, user, UserSpec { status: Status::Disabled, ..user.spec() })?;
    status::set(scope, &user.username, closed.after(Party::Import, Status::Disabled));

    source.counts.changed += 1;
    scope.put(source);
    Ok(done)
}

pub(super) fn revoke(
    scope: &mut Scope<'_>,
    source: Source,
    username: &Username,
    revision: LogIndex,
    lost: &LostCredentials,
    rights: Option<&UserSpec>,
) -> Reply {
    if scope.state.has_written(&source, username) {
        return Ok(CommandOutput::Nothing);
    }

    let user = change_user::expect(scope, username, Some(revision))?;
    if !scope.state.follows_source(&source.name, username) {
        return Err(validate::invalid("username", "it is no user of this source"));
    }

    let outcome = scope.state.row_outcome(&source.name, &user, RowChange::Refused { lost, rights });
    revoking(scope, username, |scope| store(scope, source, &user, outcome, UserSecrets::NONE, false))
}

/// Stores an outcome. `is_whole` says that it comes from a whole row.
fn store(
    scope: &mut Scope<'_>,
    mut source: Source,
    user: &User,
    outcome: RowOutcome,
    secrets: &UserSecrets,
    is_whole: bool,
) -> Reply {
    let RowOutcome { spec, given, digest, marks, closed, ends_answers, .. } = outcome;
    let username = &user.username;
    let knows_row = is_whole || scope.state.last_row_of(&source.name, user).is_some();
    let before = undo_record(scope.state, &source, user, spec.password_hash == user.password_hash);
    let created = scope.state.origin(username).map_or(0, |origin| origin.created);

    // `last_answer` ignores a user whose origin has its revision. A change in the directory would then suspend nobody.
    let keeps_answers = !ends_answers && scope.state.last_answer(user).is_some();

    let secret_name = SealedSecret::name_for(username);
    let former_secret = secret::read(scope, &secret_name);
    let has_only_row = UserSpec { password_hash: None, ..spec.clone() } == given && marks == Marks::default();
    let done = change_user::apply(scope, user, spec)?;

    status::set(scope, username, closed);
    secret::save(scope, &secret_name, former_secret.as_deref(), &before.standing);
    secret::replace(scope, username, secrets);
    if ends_answers {
        forget_answers(scope, username);
    }

    let is_in_step = knows_row && !keeps_answers;
    if has_only_row && is_in_step {
        scope.remove::<ImportedValues>(username);
        scope.remove::<UserMarks>(username);
    } else {
        scope.put(UserMarks { username: username.clone(), marks });
        if knows_row {
            scope.put(ImportedValues { username: username.clone(), given });
        }
    }

    let revision = scope.state.user(username).filter(|_| is_in_step).map_or(0, |user| user.revision);
    scope.put(Origin {
        username: username.clone(),
        source: source.name.clone(),
        run: source.run,
        created,
        revision,
        password: digest,
        before: Some(before.into()),
    });
    source.counts.changed += 1;
    scope.put(source);
    Ok(done)
}

fn undo_record(state: &State, source: &Source, user: &User, kept_password: bool) -> UndoRecord {
    let username = &user.username;
    let standing = state.import_state(&source.name, username);
    let standing = match state.imported_values.get(username) {
        Some(last) => ImportState::MarkedFrom(last.given.clone().into(), state.marks(user)),
        None => taken_over(state, user, &standing, kept_password).unwrap_or(standing),
    };

    // The run forgets the directory's answers. Without them, a restored user would keep what its directory revokes.
    let mut spec = user.spec();
    if !user.rules.checked_by.is_empty() && state.last_answer(user).is_some() {
        spec.status = Status::Disabled;
    }

    spec.password_hash.take_if(|_| kept_password);
    let password = state.origin(username).and_then(|origin| origin.password);
    UndoRecord { spec, kept_password, password, standing }
}

/// If an earlier import overwrote a manually created user, returns that original record so that an undo can still
/// restore it. Adds the original password hash if this import is the first to change the password.
pub(in crate::apply) fn taken_over(
    state: &State,
    user: &User,
    standing: &ImportState,
    keeps_password: bool,
) -> Option<ImportState> {
    let origin = state.origin(&user.username).filter(|_| *standing == ImportState::InStep)?;
    let mut first = origin.before.as_ref()?.made_by_hand()?.clone();
    if first.kept_password && !keeps_password {
        (first.spec.password_hash, first.kept_password) = (user.password_hash.clone(), false);
    }
    (state.feature_level() >= KEEPS_TAKEN_OVER).then(|| ImportState::TakenOver(Box::new(first)))
}

/// Runs a step that takes a user's row. The row's revocations then also limit what the user's tenant may return to.
pub(in crate::apply) fn revoking(
    scope: &mut Scope<'_>,
    username: &Username,
    step: impl FnOnce(&mut Scope<'_>) -> Reply,
) -> Reply {
    let last = scope.get::<ImportedValues>(username);
    let done = step(scope)?;

    if let Some(now) = scope.get::<ImportedValues>(username) {
        tenancy::revoke(scope, username, last.as_ref().map(|row| &row.given), &now.given);
    } else if let Some(user) = scope.get::<User>(username) {
        // The row has replaced all edits.
        tenancy::revoke(scope, username, None, &user.spec());
    }
    Ok(done)
}
