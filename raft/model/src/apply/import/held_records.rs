//! Lets an edited group, folder or list entry follow its source in the fields that are not held (protocol rule 19.8).

use crate::apply::{Scope, dispatch, validate};
use crate::{
    ByField, CommandId, CommandOutput, Followed, GivenRecord, ImportState, ImportedRecord, LogIndex, Name, RecordKey,
    RecordOrigin, Reply, Source, State,
};

/// Stores the values of a folder or a list entry that is about to change, if they are still those of the last import.
pub(in crate::apply) fn before_record_change(scope: &mut Scope<'_>, key: &RecordKey, is_removed: bool) {
    if !scope.state.has_field_writers() {
        return;
    }

    let Some(origin) = scope.get::<RecordOrigin>(key) else { return };
    if is_removed {
        scope.remove::<GivenRecord>(key);
    } else if let Some((given, _)) = scope.state.stored(key).filter(|(_, revision)| *revision == origin.revision) {
        scope.put(GivenRecord { given });
    }
}

pub(super) fn follow(scope: &mut Scope<'_>, source: &Source, record: &ImportedRecord, revision: LogIndex) -> Reply {
    let key = record.key();
    if scope.state.has_written_record(source, &key) {
        return Ok(CommandOutput::Nothing);
    }

    let foreign = || validate::invalid("name", "it is no edited record of this source");
    let origin = scope.get::<RecordOrigin>(&key).ok_or_else(foreign)?;
    let followed = scope.state.follow_record(&source.name, record).ok_or_else(foreign)?;
    let done = dispatch(scope, CommandId::Unnumbered, &followed.values.put(revision))?;

    // The origin never gets the record's revision, so no later run or undo replaces the edits.
    scope.put(RecordOrigin { run: source.run, ..RecordOrigin::clone(&origin) });
    scope.put(GivenRecord { given: followed.given });
    Ok(done)
}

impl State {
    /// Returns what its source last said about an edited record, if that is known.
    pub fn last_record(&self, source: &Name, key: &RecordKey) -> Option<ImportedRecord> {
        if self.record_state(source, key) != ImportState::EditedByHand {
            return None;
        }

        match key {
            RecordKey::Group(name) => {
                let row = self.imported_groups.get(name)?;
                Some(ImportedRecord::Group(name.clone(), row.given.clone().into()))
            }
            _ => self.given_records.get(key).map(|row| row.given.clone()),
        }
    }

    /// Returns what a source's record does to an edited one. Returns `None` if [`Self::last_record`] does.
    pub fn follow_record(&self, source: &Name, now: &ImportedRecord) -> Option<Followed<ImportedRecord>> {
        let last = self.last_record(source, &now.key())?;
        let (own, _) = self.stored(&now.key())?;
        let mut followed = Followed::new(&own, &last, now, |_| true);

        // The keys of a store that stays may be an admin's.
        let moves = own.differing(&followed.values).iter().any(|field| ["home_dir", "mapped_path"].contains(field));
        followed.given.swap_secret(None);
        if !moves {
            followed.values.swap_secret(None);
        }

        if let (ImportedRecord::Group(_, own), ImportedRecord::Group(_, group)) = (&own, &mut followed.values) {
            group.is_active = own.is_active || (!own.is_dormant() && group.has_settings());
        }
        Some(followed)
    }

    /// Returns the source of an edited record, and the fields in which the record keeps an admin's value.
    pub fn held_fields_of_record(&self, key: &RecordKey) -> Option<(&Name, Vec<&'static str>)> {
        let source = &self.record_origins.get(key)?.source;
        let last = self.last_record(source, key)?;
        let (own, _) = self.stored(key)?;
        Some((source, own.differing(&last)))
    }
}
