//! Ends an undo with the records other than users. Records that were edited manually or are still in use stay.

use std::ops::Bound;

use super::secret;
use crate::apply::{Scope, dispatch};
use crate::command::{BanCommand, Delete};
use crate::event::RunTransition;
use crate::{
    Command, CommandId, CommandOutput, ImportState, ImportedGroup, Phase, RecordKey, RecordOrigin, Reply, Source,
};

/// The number of touched rows after which a batch ends.
const SLICE_ROWS: u64 = 1_500;

pub(super) fn slice(scope: &mut Scope<'_>, mut source: Source, all: bool, mut reached: Option<RecordKey>) -> Reply {
    let (begun, mut nodes) = (scope.meter.rows(), Vec::new());
    // The members of a restored group mount its former folders until they have the change.
    let is_updating = |scope: &Scope<'_>, key: &Option<RecordKey>| matches!(key, Some(RecordKey::Group(name)) if scope.state.group_update(name).is_some());
    while scope.meter.rows() - begun < SLICE_ROWS && !is_updating(scope, &reached) {
        let rest = (Bound::Unbounded, reached.map_or(Bound::Unbounded, Bound::Excluded));
        let Some(origin) = scope.state.record_origins.range(rest).next_back().cloned() else {
            finish(scope, source, all)?;
            return Ok(CommandOutput::Revoked { revision: scope.index, nodes });
        };
        scope.meter.touch(1);
        if origin.source == source.name && (all || origin.run == source.run) {
            let done = undo(scope, &origin, all);
            *if done.is_some() { &mut source.counts.undone } else { &mut source.counts.left } += 1;
            if let Some(CommandOutput::Revoked { nodes: cut, .. }) = done {
                nodes.extend(cut);
            }
        }
        reached = Some(origin.key.clone());
    }
    scope.put(Source { phase: Phase::UndoingRecords { all, reached }, ..source });
    Ok(CommandOutput::Revoked { revision: scope.index, nodes })
}

pub(super) fn finish(scope: &mut Scope<'_>, source: Source, all: bool) -> Reply {
    let follows = if all { 0 } else { source.follows };
    super::waiting::run_undone(scope, &source.name, follows);
    super::ownership::run_undone(scope, &source, follows);
    super::store_and_report(scope, Source { phase: Phase::Undone, follows, ..source }, RunTransition::Undone)
}

/// Undoes the import of one record. Returns `None` if the record is left unchanged.
fn undo(scope: &mut Scope<'_>, origin: &RecordOrigin, all: bool) -> Option<CommandOutput> {
    let done = restore(scope, origin, all);
    if all || done.is_some() && matches!(origin.standing, ImportState::Free | ImportState::MadeByHand) {
        scope.remove::<RecordOrigin>(&origin.key);
        origin.key.secret_name().iter().for_each(|name| secret::forget_saved_secrets(scope, name));
    } else if done.is_some() {
        let revision =
            if origin.standing == ImportState::InStep { scope.state.record_revision(&origin.key) } else { 0 };
        scope.put(RecordOrigin { run: 0, revision, before: None, ..origin.clone() });
    }
    done
}

fn restore(scope: &mut Scope<'_>, origin: &RecordOrigin, all: bool) -> Option<CommandOutput> {
    let untouched = if origin.is_removal() { ImportState::Free } else { ImportState::InStep };
    if scope.state.record_state(&origin.source, &origin.key) != untouched {
        return None;
    }
    let former = if all { &origin.made_by_hand } else { &origin.before };
    let command = match former.clone() {
        Some(mut former) => {
            former.swap_secret(origin.key.secret_name().and_then(|name| secret::take_saved(scope, &name, all)));
            former.put(origin.revision)
        }
        None if origin.is_removal() => return Some(CommandOutput::Nothing),
        None => delete(origin.key.clone()),
    };

    // A group that gets its edits back also needs the source's values of that time, or it would keep revoked rights.
    let mut last = None;
    if let RecordKey::Group(name) = &origin.key
        && origin.standing == ImportState::EditedByHand
        && !all
    {
        last = scope.state.imported_groups.get(name).map(|row| ImportedGroup::clone(row));
    }

    let done = dispatch(scope, CommandId::Unnumbered, &command).ok()?;
    if let Some(row) = last {
        scope.put(row);
    }

    // Restoring the record has noted the undone values as the source's last ones. The next round would then see no
    // change at the source, and would not apply it again.
    scope.beside_budget(|scope| scope.remove::<crate::GivenRecord>(&origin.key));
    Some(done)
}

fn delete(key: RecordKey) -> Command {
    let expected_revision = None;
    match key {
        RecordKey::Role(name) => Command::DeleteRole(Delete { name, expected_revision }),
        RecordKey::Folder(name) => Command::DeleteFolder(Delete { name, expected_revision }),
        RecordKey::Group(name) => Command::DeleteGroup(Delete { name, expected_revision }),
        RecordKey::ListEntry(range) => Command::Ban(BanCommand::Delete { range, expected_revision }),
    }
}
