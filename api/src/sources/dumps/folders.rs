//! Gives the folders of a dump their quotas and roots. Folders are written before users, so the roots must anticipate
//! the dump's homes.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_model::command::{CreateUser, Put, WriteCondition};
use flotilla_model::merge::merge;
use flotilla_model::{Command, CommandId, FolderSpec, GroupSpec, Name, State, UserSpec};

use super::validate::ValidatedDump;
use crate::error::ApiError;
use crate::service::records::dry_run::apply_to_clone;
use crate::service::records::folders::place;
use crate::service::records::mounts::RequestedQuota;

impl ValidatedDump {
    pub(super) fn complete_folders(&mut self, state: &State) -> Result<(), ApiError> {
        let groups = self.groups.iter().map(|(_, (group, _))| group).filter(|group| group.is_active);
        let of_users = self.users.iter().flat_map(|(_, user, _)| &user.record.rules.mounts);
        let mounted = RequestedQuota::by_folder(groups.flat_map(|group| &group.virtual_folders).chain(of_users))?;
        let mut trial = self.with_homes(state);
        // An outer folder comes first, so that those inside it can join its root.
        let mut folders = Vec::from_iter(self.folders.iter_mut().map(|(name, (spec, _))| (&*name, spec)));
        folders.sort_by_cached_key(|(_, spec)| spec.location());
        for (name, spec) in folders {
            let stored = state.record::<FolderSpec>(name);
            if let Some(quota) = mounted.get(name) {
                quota.apply(spec);
            } else if !spec.mapped_path.is_empty() && stored.is_none_or(|row| row.spec.root.is_none()) {
                // An unused folder must not stand in the way of the dump's homes. Its first mount gives it a root.
                (spec.root, spec.subpath) = (None, String::new());
            }
            let Some(location) = spec.location() else { continue };
            place(&trial, name, spec, &location);
            let expected = if stored.is_some() { WriteCondition::Present } else { WriteCondition::Absent };
            attempt(&mut trial, Command::PutFolder(Put { name: name.clone(), expected, spec: spec.clone() }));
        }
        Ok(())
    }

    /// Returns `state` with those users of the dump whose homes contain one of its folders.
    fn with_homes(&self, state: &State) -> State {
        let locations = self.folders.iter().filter_map(|(_, (folder, _))| folder.location());
        let around = BTreeSet::from_iter(locations.flat_map(|at| Vec::from_iter(at.ancestors().chain([at.clone()]))));
        let groups = BTreeMap::from_iter(self.groups.iter().map(|(name, (spec, _))| (name, spec)));
        let group = |name: &Name| groups.get(name).copied().or_else(|| Some(&state.record::<GroupSpec>(name)?.spec));
        let mut trial = state.clone();
        for (username, user, _) in self.users.iter().filter(|_| !around.is_empty()) {
            let merged = merge(username, 0, &user.record, group).ok().filter(|spec| around.contains(&spec.home));
            let Some(UserSpec { home, permissions, quota_size, quota_files, .. }) = merged else { continue };
            let spec = UserSpec { permissions, quota_size, quota_files, ..UserSpec::new(home) };
            attempt(&mut trial, Command::CreateUser(CreateUser { username: username.clone(), spec }));
        }
        trial
    }
}

/// Applies a command if the trial state accepts it. The load itself reports a refusal.
fn attempt(trial: &mut State, command: Command) {
    if let Ok(after) = apply_to_clone(trial, CommandId::Unnumbered, command) {
        *trial = after;
    }
}
