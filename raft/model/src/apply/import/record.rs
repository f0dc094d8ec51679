//! Imports a role, folder, group or address list entry through the command that an administrator would send.

use super::{Difference, secret};
use crate::apply::{Scope, dispatch, validate};
use crate::command::{BanCommand, Put, WriteCondition};
use crate::level::REMOVES_LIST_ENTRIES;
use crate::{
    Cidr, Command, CommandId, CommandOutput, Entry, ImportState, ImportedRecord, LogIndex, Name, RecordKey,
    RecordOrigin, Refusal, Reply, Source, Spec, State, WallTime, change,
};

pub(super) fn import(scope: &mut Scope<'_>, source: &Source, record: &ImportedRecord, expected: LogIndex) -> Reply {
    let key = record.key();
    if scope.state.has_written_record(source, &key) {
        return Ok(CommandOutput::Nothing);
    }
    let standing = scope.state.record_state(&source.name, &key);
    if let ImportState::OfSource(other) = &standing {
        return Err(validate::invalid("name", format_args!("it comes from the source {other}")));
    }
    let before = scope.state.stored(&key).map(|(record, _)| record);
    let former_secret = key.secret_name().map(|name| (secret::read(scope, &name), name));
    let done = dispatch(scope, CommandId::Unnumbered, &record.put(expected))?;
    if let Some((former, name)) = former_secret {
        secret::save(scope, &name, former.as_deref(), &standing);
    }
    let made_by_hand = match standing {
        ImportState::MadeByHand => before.clone(),
        _ => before.as_ref().and_then(|_| scope.state.record_origins.get(&key)?.made_by_hand.clone()),
    };
    let revision = scope.state.record_revision(&key);
    scope.put(RecordOrigin {
        key,
        source: source.name.clone(),
        run: source.run,
        revision,
        before,
        standing,
        made_by_hand,
    });
    Ok(done)
}

pub(super) fn remove_list_entry(scope: &mut Scope<'_>, source: &Source, range: Cidr, expected: LogIndex) -> Reply {
    if scope.state.feature_level() < REMOVES_LIST_ENTRIES {
        return Err(validate::invalid("step", format_args!("it needs feature level {REMOVES_LIST_ENTRIES}")));
    }
    let key = RecordKey::ListEntry(range.network());
    if scope.state.has_written_record(source, &key) {
        return Ok(CommandOutput::Nothing);
    }
    let standing = scope.state.record_state(&source.name, &key);
    let is_edited = standing == ImportState::EditedByHand && scope.state.has_field_writers();
    if standing != ImportState::InStep && !is_edited {
        return Err(validate::invalid("address", "the entry is not as this source has brought it"));
    }

    let before = scope.state.stored(&key).map(|(record, _)| record);
    let made_by_hand = scope.state.record_origins.get(&key).and_then(|origin| origin.made_by_hand.clone());
    let delete = Command::Ban(BanCommand::Delete { range, expected_revision: Some(expected) });
    let done = dispatch(scope, CommandId::Unnumbered, &delete)?;

    let (source, run) = (source.name.clone(), source.run);
    scope.put(RecordOrigin { key, source, run, revision: 0, before, standing, made_by_hand });
    Ok(done)
}

impl ImportedRecord {
    /// Returns the command that stores the record if it is at `revision`, which is 0 for a new one.
    pub fn put(&self, revision: LogIndex) -> Command {
        let expected = if revision == 0 { WriteCondition::Absent } else { WriteCondition::Revision(revision) };
        match self.clone() {
            ImportedRecord::Role(name, spec) => Spec::put(Put { name, expected, spec }),
            ImportedRecord::Folder(name, spec) => Spec::put(Put { name, expected, spec: *spec }),
            ImportedRecord::Group(name, spec) => Spec::put(Put { name, expected, spec: *spec }),
            ImportedRecord::ListEntry(range, spec) => {
                Command::Ban(BanCommand::Put { range, expected: Some(expected), spec })
            }
        }
    }
}

impl State {
    pub(super) fn stored(&self, key: &RecordKey) -> Option<(ImportedRecord, LogIndex)> {
        use ImportedRecord::{Folder, Group, ListEntry, Role};
        match key.clone() {
            RecordKey::Role(name) => self.roles.get(&name).map(|row| (Role(name, row.spec.clone()), row.revision)),
            RecordKey::Folder(name) => {
                self.folders.get(&name).map(|row| (Folder(name, row.spec.clone().into()), row.revision))
            }
            RecordKey::Group(name) => {
                self.groups.get(&name).map(|row| (Group(name, row.spec.clone().into()), row.revision))
            }
            RecordKey::ListEntry(range) => {
                self.list_entry(range).map(|row| (ListEntry(range, row.spec.clone()), row.revision))
            }
        }
    }

    /// Returns a record's revision, or 0 if it does not exist.
    pub fn record_revision(&self, key: &RecordKey) -> LogIndex {
        self.stored(key).map_or(0, |(_, revision)| revision)
    }

    pub fn record_state(&self, source: &Name, key: &RecordKey) -> ImportState {
        match (self.record_revision(key), self.record_origins.get(key).filter(|origin| !origin.is_removal())) {
            (0, Some(origin)) if origin.source == *source => ImportState::DeletedByHand,
            (0, _) => ImportState::Free,
            (_, None) => ImportState::MadeByHand,
            (_, Some(origin)) if origin.source != *source => ImportState::OfSource(origin.source.clone()),
            (revision, Some(origin)) if revision == origin.revision => ImportState::InStep,
            (_, Some(_)) => ImportState::EditedByHand,
        }
    }

    /// Returns how a record differs from the stored one of its name, or `None` if there is none.
    pub fn record_difference(&self, record: &ImportedRecord) -> Option<Difference> {
        let (before, _) = self.stored(&record.key())?;
        let changes = change::changes(Some(&before.fields()), Some(&record.fields()), false);
        let store = record.clone().swap_secret(None).map(|_| "filesystem".to_owned());
        Some(Difference { fields: changes.into_iter().map(|one| one.field).chain(store).collect(), cuts: false })
    }

    /// Stores a record in the planner's own copy of the state.
    pub fn assume_record(&mut self, record: &ImportedRecord, wall: WallTime) -> Result<(), Refusal> {
        let command = record.put(self.record_revision(&record.key()));
        let (index, entry) = (self.applied_index() + 1, Entry { time: self.meta.time, wall, commands: Vec::new() });
        Scope::begin(self, index, &entry)
            .without_events(|scope| dispatch(scope, CommandId::Unnumbered, &command))
            .map(drop)
    }
}
