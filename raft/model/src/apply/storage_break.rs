//! Records the breaks of storages (protocol rule 8.13).

use super::Scope;
use crate::{CommandOutput, Refusal, Reply, Storage, StorageBreak, StorageName};

pub(super) fn opened(scope: &mut Scope<'_>, name: &StorageName, copy_id: u64) -> Reply {
    scope.get::<Storage>(name).ok_or_else(|| Refusal::NameNotFound { name: name.to_string() })?;
    if scope.state.last_copy(name).is_some_and(|last| last.copy_id == copy_id) {
        return Ok(CommandOutput::Nothing);
    }

    put(scope, Some(name.clone()), copy_id);
    Ok(CommandOutput::Revision(scope.index))
}

/// Records a restore or a recovery.
pub(super) fn lost(scope: &mut Scope<'_>) {
    if scope.state.feature_level() >= crate::level::STORAGE_BREAKS {
        put(scope, None, 0);
    }
}

fn put(scope: &mut Scope<'_>, storage: Option<StorageName>, copy_id: u64) {
    let next_event = scope.state.last_event_number() + 1;
    scope.put(StorageBreak { storage, copy_id, next_event, wall: scope.wall, time: scope.time });
}
