//! Changes an imported group that an admin has edited, or whose record cannot be imported (protocol rule 3.5).

use super::record;
use super::rights::Rights;
use crate::apply::{Scope, before_level_17, dispatch, validate};
use crate::command::GroupChange;
use crate::level::IMPORT_REVOCATIONS;
use crate::{
    CommandId, CommandOutput, GroupSpec, ImportState, ImportedGroup, ImportedRecord, LogIndex, Name, RecordKey,
    RecordOrigin, Reply, Rule, Source, State,
};

/// Stores the values of a group that is about to change, if they are still those of the last import.
pub(in crate::apply) fn before_group_change(
    scope: &mut Scope<'_>,
    name: &Name,
    before: &GroupSpec,
    after: Option<&GroupSpec>,
) {
    if scope.state.feature_level() < IMPORT_REVOCATIONS {
        return;
    }

    let key = RecordKey::Group(name.clone());
    let revision = scope.state.record_revision(&key);
    if after.is_none() {
        scope.remove::<ImportedGroup>(name);
    } else if scope.state.record_origins.get(&key).is_some_and(|origin| origin.revision == revision) {
        scope.put(ImportedGroup { name: name.clone(), given: before.clone() });
    }
}

pub(super) fn change(scope: &mut Scope<'_>, source: &Source, change: &GroupChange, revision: LogIndex) -> Reply {
    let key = RecordKey::Group(change.name.clone());
    if scope.state.has_written_record(source, &key) {
        return Ok(CommandOutput::Nothing);
    }

    let foreign = || validate::invalid("name", "it is no group of this source");
    let origin = scope.get::<RecordOrigin>(&key).ok_or_else(foreign)?;
    let changed = if scope.state.has_field_writers() { changed } else { before_level_17::changed_group };
    let (spec, given) = changed(scope.state, &source.name, change).ok_or_else(foreign)?;
    let group = ImportedRecord::Group(change.name.clone(), spec.into());
    if scope.state.record_state(&source.name, &key) == ImportState::InStep {
        return record::import(scope, source, &group, revision);
    }

    let last = scope.state.imported_group(&source.name, &change.name);
    let before = last.map(|last| ImportedRecord::Group(change.name.clone(), last.into()));
    let done = dispatch(scope, CommandId::Unnumbered, &group.put(revision))?;
    // The origin never gets the group's revision, so no later run or undo replaces the edits.
    scope.put(RecordOrigin { run: source.run, before, ..RecordOrigin::clone(&origin) });
    scope.put(ImportedGroup { name: change.name.clone(), given });
    Ok(done)
}

impl State {
    /// Returns whether the source has imported this very group, and not an earlier one of the same name.
    pub fn group_follows_source(&self, source: &Name, name: &Name) -> bool {
        let origin = self.record_origins.get(&RecordKey::Group(name.clone()));
        let Some((group, origin)) = self.groups.get(name).zip(origin) else { return false };
        origin.source == *source && (self.imported_groups.get(name).is_some() || group.incarnation <= origin.revision)
    }

    /// Returns the group that a change would store, or `None` if the change would store nothing.
    pub fn preview_group_change(&self, source: &Name, change: &GroupChange) -> Option<GroupSpec> {
        let (spec, given) = changed(self, source, change)?;
        let last = self.imported_group(source, &change.name)?;
        (given != last || self.group_spec(&change.name) != Some(&spec)).then_some(spec)
    }

    /// Returns the group that a change stands for. A refused one only lacks the rights that its source has taken away.
    pub fn group_of_change(&self, source: &Name, change: &GroupChange) -> Option<ImportedRecord> {
        let mut now = change.group.clone();
        if change.only_revokes {
            let last = self.imported_group(source, &change.name)?;
            let was = Rights::of_group(&last);
            now = was.clone().narrowed(&was, &Rights::of_group(&now)).into_group(last);
            now.is_active |= now.has_settings();
        }
        Some(ImportedRecord::Group(change.name.clone(), now.into()))
    }

    /// Returns what the source said about a group before its present run.
    pub(super) fn group_before_run(&self, source: &Source, name: &Name) -> Option<GroupSpec> {
        let key = RecordKey::Group(name.clone());
        let written = self.record_origins.get(&key).filter(|_| self.has_written_record(source, &key));
        if let Some(ImportedRecord::Group(_, before)) = written.and_then(|origin| origin.before.clone()) {
            return Some(*before);
        }
        self.imported_group(&source.name, name)
    }

    /// Returns what the source last said about a group.
    ///
    /// If that is not known, the source may have given all that the group has, except the rights that SFTPGo lacks.
    /// This also holds for a group that an admin has made under the same name. Each right that the source's group lacks
    /// then counts as revoked.
    pub(in crate::apply) fn imported_group(&self, source: &Name, name: &Name) -> Option<GroupSpec> {
        let mut stored = self.group_spec(name)?.clone();
        let standing = self.record_state(source, &RecordKey::Group(name.clone()));
        if standing == ImportState::InStep {
            return Some(stored);
        }
        if let Some(row) = self.imported_groups.get(name).filter(|_| standing == ImportState::EditedByHand) {
            return Some(row.given.clone());
        }

        stored.rules.extend([
            Rule::Portal(Vec::new()),
            Rule::AllowCertificates(false),
            Rule::FtpDataAddresses(Vec::new()),
        ]);
        Some(stored)
    }
}

/// Returns the changed group, and the values that then count as the source's.
fn changed(state: &State, source: &Name, change: &GroupChange) -> Option<(GroupSpec, GroupSpec)> {
    let now = state.group_of_change(source, change)?;
    let is_in_step = state.record_state(source, &now.key()) == ImportState::InStep;
    let records = if is_in_step {
        (now.clone(), now)
    } else {
        state.follow_record(source, &now).map(|followed| (followed.values, followed.given))?
    };

    let (ImportedRecord::Group(_, spec), ImportedRecord::Group(_, given)) = records else { return None };
    Some((*spec, *given))
}
