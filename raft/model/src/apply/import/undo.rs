//! Undoes an import run in batches.
//!
//! Created users are deleted and changed users are restored. Users that were edited manually since are left alone.
//!
//! The undo of a run with `--overwrite` or `--drop-edits` brings the dropped edits back. The next round then repeats
//! that run's revocations, except for a user whom an admin had taken over, because that user is the admin's again.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{identity, secret, undo_records};
use crate::apply::{Scope, account, change_user, delete_user, root, status};
use crate::command::DeleteUser;
use crate::event::EventKind;
use crate::level::SINGLE_OWNERS;
use crate::{
    CommandOutput, ImportState, ImportedValues, Origin, Party, Phase, Reply, SealedSecret, Source, UndoRecord, User,
    UserMarks,
};

/// The number of touched rows after which a batch ends. A user without sessions touches fewer than 100.
const SLICE_ROWS: u64 = 1_800;

pub(super) fn slice(scope: &mut Scope<'_>, mut source: Source, all: bool) -> Reply {
    let (all, mut after) = match &source.phase {
        Phase::Undone if !all || !scope.state.has_imported(&source.name) => return Ok(CommandOutput::Nothing),
        Phase::UndoingRecords { all: was_all, reached } if *was_all || !all => {
            return undo_records::slice(scope, source.clone(), *was_all, reached.clone());
        }
        Phase::Undoing { all: was_all, after } if *was_all || !all => (*was_all, after.clone()),
        _ => {
            (source.counts.undone, source.counts.left) = (0, 0);
            (all, None)
        }
    };
    let (begun, mut nodes) = (scope.meter.rows(), BTreeSet::new());
    loop {
        let Some(origin) = scope.state.origins_after(after.as_ref()).next().cloned() else {
            match scope.state.record_origins.first() {
                Some(_) => scope.put(Source { phase: Phase::UndoingRecords { all, reached: None }, ..source }),
                None => _ = undo_records::finish(scope, source, all)?,
            }
            break;
        };
        let is_meant = origin.source == source.name && (all || origin.run == source.run);
        // Cutting a user's sessions may take all the rows of a command.
        let has_sessions = is_meant && scope.state.slots_in_use(&origin.username) > 0;
        if scope.meter.rows() - begun > if has_sessions { 0 } else { SLICE_ROWS } {
            scope.put(Source { phase: Phase::Undoing { all, after }, ..source });
            break;
        }
        scope.meter.touch(1);
        if is_meant && let Some(CommandOutput::Revoked { nodes: cut, .. }) = undo_user(scope, &mut source, &origin, all)
        {
            nodes.extend(cut);
        }
        after = Some(origin.username.clone());
    }
    Ok(CommandOutput::Revoked { revision: scope.index, nodes: nodes.into_iter().collect() })
}

/// Undoes the import of one user. Returns `None` if the user is left unchanged.
fn undo_user(scope: &mut Scope<'_>, source: &mut Source, origin: &Origin, all: bool) -> Option<CommandOutput> {
    // The disabling of an owned user leaves its origin in step. An undo would still withdraw it.
    let is_closed_here =
        |user: &User| scope.state.feature_level() >= SINGLE_OWNERS && scope.state.closed_by(user).has_admin_or_tenant();
    // The undo of all runs would also remove what others have written between two runs.
    let has_others_values = |user: &User| all && scope.state.has_field_writers() && scope.state.has_others_values(user);
    let user = scope.get::<User>(&origin.username);
    let user =
        user.filter(|user| user.revision == origin.revision && !is_closed_here(user) && !has_others_values(user));
    let done = user.and_then(|user| match &origin.before {
        _ if source.counts.hidden > 0 && origin.run == source.run => Some(discard(scope, source, &user)),
        before if user.incarnation == origin.created && (all || before.is_none()) => delete(scope, source, &user),
        Some(before) => restore_user(scope, origin, &user, if all { before.made_by_hand()? } else { before }, all),
        None => None,
    });
    if all {
        scope.remove::<Origin>(&origin.username);
    }
    if scope.state.origin(&origin.username).is_none() {
        secret::forget_saved_secrets(scope, &SealedSecret::name_for(&origin.username));
        identity::forget_row(scope, &origin.username);
    }
    // A restored user with edits keeps the source's values.
    if scope.state.origin(&origin.username).is_none_or(|now| done.is_some() && now.revision != 0) {
        scope.remove::<ImportedValues>(&origin.username);
        scope.beside_budget(|scope| scope.remove::<UserMarks>(&origin.username));
    }
    *if done.is_some() { &mut source.counts.undone } else { &mut source.counts.left } += 1;
    done
}

/// Removes an imported user that was still hidden. Unlike a normal deletion, this ends no sessions and records no
/// former home.
fn discard(scope: &mut Scope<'_>, source: &mut Source, user: &Arc<User>) -> CommandOutput {
    scope.remove::<Origin>(&user.username);
    scope.remove::<User>(&user.username);
    status::forget(scope, &user.username);
    root::forget_filesystem(scope, user);
    secret::remove_totp(scope, user);
    scope.without_events(|scope| account::user_changed(scope, Some(user), None));
    source.counts.hidden -= 1;
    report_removal(scope, source, user);
    CommandOutput::Nothing
}

fn delete(scope: &mut Scope<'_>, source: &Source, user: &User) -> Option<CommandOutput> {
    scope.remove::<Origin>(&user.username);
    let delete = DeleteUser { username: user.username.clone(), expected_revision: None };
    let done = scope.without_events(|scope| delete_user::apply(scope, &delete)).ok()?;
    report_removal(scope, source, user);
    Some(done)
}

fn report_removal(scope: &mut Scope<'_>, source: &Source, user: &User) {
    if scope.has_full_history() {
        let changes = scope.changes(Some(&user.spec().fields()), None);
        let fact =
            EventKind::UserImportUndone { username: user.username.clone(), source: source.name.clone(), changes };
        scope.event_with(fact, user.role.as_ref(), Vec::new());
    }
}

fn restore_user(
    scope: &mut Scope<'_>,
    origin: &Origin,
    user: &User,
    before: &UndoRecord,
    all: bool,
) -> Option<CommandOutput> {
    let mut spec = before.spec.clone();
    if before.kept_password {
        spec.password_hash.clone_from(&user.password_hash);
    }

    // Whoever else had disabled an owned user has enabled it since. Only the restored row can keep it out.
    let mut is_status_of_row = matches!(before.standing, ImportState::InStep | ImportState::TakenOver(_));
    if let ImportState::EditedFrom(row) | ImportState::MarkedFrom(row, _) = &before.standing
        && scope.state.owner_of(user).is_some()
    {
        spec.status = row.status;
        is_status_of_row = true;
    }

    if let ImportState::MarkedFrom(row, _) = &before.standing {
        is_status_of_row = row.status == spec.status;
    }

    let restored_status = spec.status;
    let done = change_user::apply(scope, user, spec).ok()?;
    secret::restore(scope, user, all);

    // Of an edited user it is no longer known who had disabled it.
    let party = if is_status_of_row { Party::Import } else { Party::Admin };
    status::replace(scope, &user.username, party, restored_status);

    let as_before = |revision| Origin { run: 0, revision, password: before.password, before: None, ..origin.clone() };
    match &before.standing {
        ImportState::MadeByHand => _ = scope.remove::<Origin>(&user.username),
        ImportState::InStep => scope.put(as_before(scope.state.user(&user.username)?.revision)),
        ImportState::TakenOver(first) => {
            scope.put(Origin { before: Some(first.clone()), ..as_before(scope.state.user(&user.username)?.revision) });
        }
        ImportState::EditedFrom(given) => {
            // The revocations of the undone run are due again.
            scope.put(ImportedValues { username: user.username.clone(), given: *given.clone() });
            scope.put(as_before(0));
        }
        ImportState::MarkedFrom(given, marks) => {
            scope.put(ImportedValues { username: user.username.clone(), given: *given.clone() });
            scope.put(UserMarks { username: user.username.clone(), marks: marks.clone() });
            scope.put(as_before(0));
        }
        _ => scope.put(as_before(0)),
    }
    Some(done)
}
