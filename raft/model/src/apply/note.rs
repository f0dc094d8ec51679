//! Adds an event to the history for an administrator's action that has no Raft command of its own, such as draining a
//! node. The note of a restore or a recovery also records the lost period. A backup leaves only its time.

use super::Scope;
use crate::command::Note;
use crate::event::EventKind;
use crate::level::LOST_PERIODS;
use crate::{CommandOutput, LastBackup, LostPeriod, Reply, Restoration, WallTime};

pub(super) fn apply(scope: &mut Scope<'_>, command: &Note) -> Reply {
    if *command == Note::RemovalsAllowed {
        let Some(row) = scope.get::<Restoration>(&()).filter(|row| row.stops_removals) else {
            return Ok(CommandOutput::Nothing);
        };
        scope.put(Restoration { stops_removals: false, ..Restoration::clone(&row) });
    }

    if let Some(from) = lost_since(scope, command).filter(|_| scope.state.feature_level() >= LOST_PERIODS) {
        scope.put(LostPeriod::after(scope.state, from, scope.wall));
        super::storage_break::lost(scope);
    }
    scope.event(EventKind::Noted(command.clone()));
    Ok(CommandOutput::Revision(scope.index))
}

pub(super) fn backup_saved(scope: &mut Scope<'_>) -> Reply {
    scope.put(LastBackup { wall: scope.wall });
    Ok(CommandOutput::Revision(scope.index))
}

/// Returns the time from which events are lost, if the note ends such a period.
fn lost_since(scope: &Scope<'_>, note: &Note) -> Option<WallTime> {
    match note {
        Note::Restored { .. } => Some(scope.state.history_complete_until(scope.index, scope.wall)),
        Note::Recovered { since } => Some(*since),
        _ => None,
    }
}
