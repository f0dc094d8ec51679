//! The rules for groups.

use std::collections::BTreeSet;

use super::RecordRules;
use crate::apply::{Scope, validate};
use crate::{Folder, GroupSpec, Mount, Refusal};
use crate::{GroupUpdate, Name, NewSecret, Root};

/// The maximum number of virtual folders in one group.
const MAX_MOUNTS: usize = 64;

impl RecordRules for GroupSpec {
    fn bounds(&self) -> Result<(), Refusal> {
        validate::text("description", &self.description, 0, validate::MAX_TEXT)?;
        validate::text("user_settings.home_dir", &self.settings.home_dir, 0, 1_024)?;
        if !self.settings.permissions.is_empty() {
            validate::permission_paths("user_settings.permissions", &self.settings.permissions)?;
        }
        validate::filters(&self.settings.filters)?;
        validate::rules(&self.rules)?;
        if !self.rules.mounts.is_empty() || !self.rules.checked_by.is_empty() {
            return Err(validate::invalid("user_settings", "checked_by and virtual_folders do not belong here"));
        }
        if self.virtual_folders.len() > MAX_MOUNTS {
            return Err(validate::invalid("virtual_folders", format_args!("more than {MAX_MOUNTS} entries")));
        }
        Ok(())
    }

    fn check_references(&self, scope: &Scope<'_>) -> Result<(), Refusal> {
        mounts(scope, &self.virtual_folders)?;
        if self.is_active {
            validate::mounts(&self.virtual_folders)?;
            validate::mountable(scope.state, &self.virtual_folders)?;
        }
        Ok(())
    }

    fn take_secret(&mut self) -> NewSecret {
        self.new_secret.take()
    }

    fn location(&self) -> Option<&Root> {
        self.home.as_ref()
    }

    /// Starts to pass the change on to the members, from the first one.
    fn cascade(scope: &mut Scope<'_>, name: &Name, before: &Self, after: Option<&Self>) {
        crate::apply::import::before_group_change(scope, name, before, after);
        let passed_on =
            |group: &Self| group.is_active.then(|| GroupSpec { description: String::new(), ..group.clone() });
        if scope.state.members_after(name, None).next().is_none() {
            scope.remove::<GroupUpdate>(name);
        } else if passed_on(before) != after.and_then(passed_on) {
            scope.put(GroupUpdate { group: name.clone(), after: None });
        }
    }
}

fn mounts(scope: &Scope<'_>, mounts: &[Mount]) -> Result<(), Refusal> {
    let invalid = |why: String| Err(validate::invalid("virtual_folders", why));
    let mut paths = BTreeSet::new();
    for mount in mounts {
        if scope.get::<Folder>(&mount.folder).is_none() {
            return invalid(format!("folder {} does not exist", mount.folder));
        }
        if mount.virtual_path == "/" || !validate::is_canonical(&mount.virtual_path) {
            return invalid(format!("{}: virtual_path is not absolute and canonical, or it is /", mount.folder));
        }
        if !paths.insert(&mount.virtual_path) {
            return invalid(format!("{} stands twice", mount.virtual_path));
        }
        let together = (mount.quota_size == -1) == (mount.quota_files == -1);
        if mount.quota_size < -1 || mount.quota_files < -1 || !together {
            return invalid(format!("{}: quota_size and quota_files are 0 or more, or both -1", mount.folder));
        }
    }
    Ok(())
}
