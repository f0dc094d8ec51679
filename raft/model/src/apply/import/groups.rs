//! Changes an imported group that an admin has edited, or whose record cannot be imported (protocol rule 3.5).

use super::record;
use super::rights::{Rights, follow};
use crate::apply::{Scope, dispatch, validate};
use crate::command::GroupChange;
use crate::level::IMPORT_REVOCATIONS;
use crate::{
    CommandId, CommandOutput, GroupSettings, GroupSpec, ImportState, ImportedGroup, ImportedRecord, LogIndex, Name,
    RecordKey, RecordOrigin, Reply, Rule, Source, State,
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
        let (spec, mut given) = changed(self, source, change)?;
        let last = self.imported_group(source, &change.name)?;
        // A record without retention has been given the stored one, which is no change at the source.
        given.rules.extend([Rule::Retention(last.rules.retention.clone())]);

        let is_first_merge = !change.only_revokes && self.imported_groups.get(&change.name).is_none();
        (is_first_merge || given != last || self.group_spec(&change.name) != Some(&spec)).then_some(spec)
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
    pub(super) fn imported_group(&self, source: &Name, name: &Name) -> Option<GroupSpec> {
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
    let GroupChange { name, group: now, only_revokes } = change;
    let own = state.group_spec(name).filter(|_| state.group_follows_source(source, name))?;
    let last = state.imported_group(source, name)?;
    let was = Rights::of_group(&last);
    let is = Rights::of_group(now);
    let narrowed = |group: &GroupSpec| Rights::of_group(group).narrowed(&was, &is).into_group(group.clone());

    // Without the source's last values, a restriction that the source lacks may be an admin's.
    let mut spec = if *only_revokes || state.imported_groups.get(name).is_none() {
        narrowed(own)
    } else {
        Rights::of_group(own).merged(&was, &is).into_group(follow_other_fields(own.clone(), &last, now))
    };
    let mut given = if *only_revokes { narrowed(&last) } else { GroupSpec { new_secret: None, ..now.clone() } };

    spec.is_active |= !own.is_dormant() && spec.has_settings();
    given.is_active |= given.has_settings();
    Some((spec, given))
}

/// Takes the source's changes to the unedited fields that [`Rights`] lacks.
fn follow_other_fields(mut own: GroupSpec, last: &GroupSpec, now: &GroupSpec) -> GroupSpec {
    let GroupSpec { description, settings, home, new_secret, is_active: _, virtual_folders: _, rules: _ } = &mut own;
    let GroupSettings {
        home_dir,
        max_sessions,
        quota_size,
        quota_files,
        upload_bandwidth,
        download_bandwidth,
        permissions: _,
        expires_in: _,
        filters: _,
    } = settings;

    // The keys of a store that stays may be an admin's.
    if last.home != now.home && follow(home, &last.home, &now.home) {
        home_dir.clone_from(&now.settings.home_dir);
        new_secret.clone_from(&now.new_secret);
    }
    follow(description, &last.description, &now.description);
    follow(max_sessions, &last.settings.max_sessions, &now.settings.max_sessions);
    follow(quota_size, &last.settings.quota_size, &now.settings.quota_size);
    follow(quota_files, &last.settings.quota_files, &now.settings.quota_files);
    follow(upload_bandwidth, &last.settings.upload_bandwidth, &now.settings.upload_bandwidth);
    follow(download_bandwidth, &last.settings.download_bandwidth, &now.settings.download_bandwidth);
    own
}
