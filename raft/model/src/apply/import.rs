//! Applies the steps of a user import: begin, store the records that users refer to, create hidden users, reveal them,
//! change existing users, and finish or undo.
//!
//! New users are written to the real table, but `State::user` hides them until one log entry reveals them all. Steps
//! are safe to repeat, so a restarted import sends all of them again.
//!
//! Each user's `Origin` retains the previous record, so an undo needs no file. It also holds a keyed digest of the
//! imported password, so that a later import does not mistake an upgraded hash for a password change.

mod groups;
mod held;
mod held_records;
mod identity;
mod lifted;
mod mapping;
mod owned_rows;
mod ownership;
mod preview;
mod record;
mod rights;
mod round;
mod row_outcome;
pub(super) mod secret;
mod stage;
mod suspension;
mod takeover;
mod undo;
mod undo_records;
mod waiting;
mod write;

use std::collections::BTreeMap;

pub(super) use self::groups::before_group_change;
pub(super) use self::held::{before_edit, has_key, mark_edit, may_outlast_credential};
pub(super) use self::held_records::before_record_change;
pub(super) use self::identity::forget_row;
pub(super) use self::lifted::leave_out_new_mounts;
pub use self::owned_rows::DroppedEdits;
pub(super) use self::ownership::{edit_owned, forget_answers, take_over};
pub use self::preview::Difference;
pub(super) use self::rights::lists::{Range, revoke_granted};
pub(super) use self::rights::{Rights, retained};
pub(super) use self::round::narrowed;
pub use self::round::{PlannedRound, Unapplied};
pub use self::row_outcome::{RowChange, RowOutcome};
pub(super) use self::secret::forget_saved_secrets;
pub(super) use self::suspension::{check_no_choice_waits, end_suspension, user_disabled, user_enabled};
pub(super) use self::write::{disable_created, revoking, taken_over};
use super::{Scope, before_level_17, put_secret, validate};
use crate::command::{AdvanceRun, BeginRun, PutSecret, RunStep, UserSecrets};
use crate::event::{EventKind, RunTransition};
use crate::level::{FIELD_WRITERS, IMPORT_REVOCATIONS, MERGES_IMPORTS, SINGLE_OWNERS};
use crate::{
    CommandOutput, FollowedSource, ImportFailure, ImportRefusal, Name, Phase, Refusal, Reply, RunCounts, SealedSecret,
    Source, SourceColumns,
};

/// The maximum number of import sources. Each adds a secret, and all of the cluster's secrets must fit into the one
/// command that re-encrypts them.
const MAX_SOURCES: usize = super::MAX_SECRETS / 2;
/// The maximum size of all names in a source's [`SourceColumns`].
const MAX_COLUMN_BYTES: usize = 8_192;

pub(super) fn begin(scope: &mut Scope<'_>, command: &BeginRun) -> Reply {
    let name = command.source.clone();
    let last = scope.get::<Source>(&name);
    match &last {
        Some(last) if last.plan == command.plan && !last.phase.is_withdrawn() => {
            return Ok(CommandOutput::Revision(last.run));
        }
        Some(last) if last.is_open() => return Err(ImportRefusal::RunOpen { name }.into()),
        _ if last.as_ref().map_or(0, |last| last.effective_run()) != command.follows => {
            return Err(ImportRefusal::Overtaken { name }.into());
        }
        Some(_) => {}
        None => make_room(scope)?,
    }
    let key = PutSecret { name: Source::key_name(&name), expected_revision: None, sealed: command.sealed_key.clone() };
    scope.without_events(|scope| put_secret::apply(scope, &key))?;
    let source = Source {
        name,
        run: scope.index,
        follows: command.follows,
        plan: command.plan,
        begun_at: scope.wall.0,
        phase: Phase::Staging,
        to_create: command.to_create,
        counts: RunCounts::default(),
    };
    store_and_report(scope, source, RunTransition::Begun)
}

/// Makes room for a new import source. If there are already [`MAX_SOURCES`], removes a source that has no users and no
/// running import, or fails if there is none.
fn make_room(scope: &mut Scope<'_>) -> Result<(), Refusal> {
    if scope.state.sources.len() < MAX_SOURCES {
        return Ok(());
    }
    let unused = scope.state.sources().find(|row| !row.is_open() && !scope.state.has_imported(&row.name));
    let name = unused.ok_or(ImportRefusal::TooManySources { most: MAX_SOURCES as u32 })?.name.clone();
    scope.remove::<SealedSecret>(&Source::key_name(&name));
    scope.remove::<Source>(&name);
    scope.remove::<ImportFailure>(&name);
    scope.remove::<FollowedSource>(&name);
    scope.beside_budget(|scope| scope.remove::<SourceColumns>(&name));
    scope.beside_budget(|scope| scope.remove::<crate::SourceDirectory>(&name));
    scope.beside_budget(|scope| scope.remove::<crate::DeletedRows>(&name));
    scope.beside_budget(|scope| scope.remove::<crate::OwningSource>(&name));
    scope.beside_budget(|scope| scope.remove::<crate::SourceMapping>(&name));
    Ok(())
}

pub(super) fn advance(scope: &mut Scope<'_>, command: &AdvanceRun) -> Reply {
    if command.step.needs_merges() && scope.state.feature_level() < MERGES_IMPORTS {
        return Err(validate::invalid("step", format_args!("it needs feature level {MERGES_IMPORTS}")));
    }
    if command.step.needs_revocations() && scope.state.feature_level() < IMPORT_REVOCATIONS {
        return Err(validate::invalid("step", format_args!("it needs feature level {IMPORT_REVOCATIONS}")));
    }
    if command.step.changes_owner() && scope.state.feature_level() < SINGLE_OWNERS {
        return Err(validate::invalid("step", format_args!("it needs feature level {SINGLE_OWNERS}")));
    }
    let has_field_writers = scope.state.has_field_writers();
    if command.step.needs_field_writers() && !has_field_writers {
        return Err(validate::invalid("step", format_args!("it needs feature level {FIELD_WRITERS}")));
    }
    let overtaken = || ImportRefusal::Overtaken { name: command.source.clone() };
    let is_meant = |row: &Source| {
        let run = if command.step.is_note() { row.effective_run() } else { row.run };
        run == command.run
            || matches!(command.step, RunStep::Report { .. } | RunStep::Follow { .. })
            || command.step.is_for_directory()
            || command.step.changes_owner()
    };
    let row = scope.get::<Source>(&command.source).filter(|row| is_meant(row)).ok_or_else(overtaken)?;
    let source = Source::clone(&row);
    match (&row.phase, &command.step) {
        (_, RunStep::Report { failure }) => report_round(scope, source.name, failure.as_deref()),
        (_, RunStep::Follow { due_in_ms }) => Ok(expect_round(scope, source.name, *due_in_ms)),
        (_, RunStep::NoteRows(rows)) => identity::note(scope, &source.name, rows),
        (_, RunStep::NoteColumns(columns)) => note_columns(scope, source.name, columns),
        (_, RunStep::NoteDirectory { directory, has_waiting_rows }) => {
            waiting::note(scope, source.name, directory, *has_waiting_rows)
        }
        (_, RunStep::NoteDeletedRows { directory, names }) => {
            waiting::note_deleted(scope, source.name, directory, names)
        }
        (_, RunStep::OwnUsers(owns)) => Ok(ownership::set(scope, &source, *owns)),
        (_, RunStep::NoteMapping { fields, directories }) => mapping::note(scope, source.name, fields, directories),
        (_, RunStep::Retire) => Ok(mapping::retire(scope, &source.name)),
        (_, step @ RunStep::HandOverGroups { .. }) => before_level_17::advance(scope, source, step),
        (_, RunStep::Undo { all }) => undo::slice(scope, source, *all),
        (Phase::Undoing { .. } | Phase::UndoingRecords { .. } | Phase::Undone, _) => Err(overtaken().into()),
        (Phase::Staging, RunStep::Stage(users)) => {
            stage::users(scope, source, users.iter().map(|user| (user, UserSecrets::NONE)))
        }
        (Phase::Staging, RunStep::StageWith(users)) => {
            stage::users(scope, source, users.iter().map(|(user, secrets)| (user, secrets)))
        }
        (Phase::Staging, RunStep::Record { record, revision }) => record::import(scope, &source, record, *revision),
        (Phase::Staging, RunStep::FollowRecord { record, revision }) => {
            held_records::follow(scope, &source, record, *revision)
        }
        (Phase::Staging, RunStep::RemoveListEntry { range, revision }) => {
            record::remove_list_entry(scope, &source, *range, *revision)
        }
        (Phase::Staging, RunStep::ChangeGroup { change, revision }) => {
            groups::change(scope, &source, change, *revision)
        }
        (Phase::Staging, RunStep::Suspend { username, reason, locks_out }) => {
            Ok(suspension::suspend(scope, &source.name, username, reason, *locks_out))
        }
        // These may precede the records, so that a group gets wider only after its member is shut out.
        (Phase::Staging | Phase::Changing, RunStep::Disable { username, revision }) if has_field_writers => {
            write::disable(scope, source, username, *revision, false)
        }
        (Phase::Staging | Phase::Changing, RunStep::Vanish { username, revision }) => {
            write::disable(scope, source, username, *revision, true)
        }
        (Phase::Staging, RunStep::Show) if row.counts.created == row.to_create => {
            let counts = RunCounts { hidden: 0, ..row.counts };
            store_and_report(scope, Source { phase: Phase::Changing, counts, ..source }, RunTransition::Shown)
        }
        (Phase::Staging, _) => Err(ImportRefusal::NotShown { staged: row.counts.created, of: row.to_create }.into()),
        (Phase::Changing, RunStep::Write(row)) => write::row(scope, source, row),
        (Phase::Changing, RunStep::Revoke { username, revision, revoked }) if has_field_writers => {
            write::revoke(scope, source, username, *revision, revoked, None)
        }
        (Phase::Changing, RunStep::Narrow { username, revision, revoked, row }) if has_field_writers => {
            write::revoke(scope, source, username, *revision, revoked, Some(row))
        }
        (Phase::Changing, step @ (RunStep::Change { .. } | RunStep::ChangeWith { .. } | RunStep::Merge { .. }))
        | (Phase::Changing, step @ (RunStep::Disable { .. } | RunStep::Revoke { .. } | RunStep::Narrow { .. })) => {
            before_level_17::advance(scope, source, step)
        }
        (Phase::Changing, RunStep::Resume { username }) => Ok(suspension::resume(scope, &source.name, username)),
        (Phase::Changing, RunStep::Finish) => {
            store_and_report(scope, Source { phase: Phase::Done, ..source }, RunTransition::Finished)
        }
        (Phase::Changing, RunStep::Record { .. } | RunStep::Stage(_) | RunStep::StageWith(_) | RunStep::Show)
        | (Phase::Changing, RunStep::ChangeGroup { .. } | RunStep::Suspend { .. } | RunStep::RemoveListEntry { .. })
        | (Phase::Changing, RunStep::FollowRecord { .. })
        | (Phase::Done, _) => Ok(CommandOutput::Nothing),
    }
}

fn expect_round(scope: &mut Scope<'_>, source: Name, due_in_ms: Option<u64>) -> CommandOutput {
    match due_in_ms.map(|wait| scope.wall.0.saturating_add(wait)) {
        Some(due_at) => scope.put(FollowedSource { source, due_at }),
        None => _ = scope.remove::<FollowedSource>(&source),
    }
    CommandOutput::Nothing
}

fn note_columns(scope: &mut Scope<'_>, source: Name, columns: &BTreeMap<String, String>) -> Reply {
    let bytes: usize = columns.iter().map(|(field, column)| field.len() + column.len()).sum();
    if bytes > MAX_COLUMN_BYTES {
        return Err(validate::invalid("source_columns", format_args!("more than {MAX_COLUMN_BYTES} bytes")));
    }

    scope.put(SourceColumns { source, columns: columns.clone() });
    Ok(CommandOutput::Nothing)
}

fn report_round(scope: &mut Scope<'_>, source: Name, failure: Option<&str>) -> Reply {
    match failure {
        Some(reason) => {
            let since = scope.get::<ImportFailure>(&source).map_or(scope.wall.0, |earlier| earlier.since);
            let reason = reason[..reason.floor_char_boundary(ImportFailure::MAX_REASON_BYTES)].to_owned();
            scope.put(ImportFailure { source, since, reason });
        }
        None => _ = scope.remove::<ImportFailure>(&source),
    }
    Ok(CommandOutput::Nothing)
}

/// Stores the import source's record, and emits an event for the whole run.
fn store_and_report(scope: &mut Scope<'_>, source: Source, moment: RunTransition) -> Reply {
    scope.event(EventKind::Import { source: source.name.clone(), moment, counts: source.counts });
    scope.put(source);
    Ok(CommandOutput::Revision(scope.index))
}
