//! The fields that keep their stored values if a replacement omits them. Most are unknown to SFTPGo's clients, which
//! would otherwise erase them.

use flotilla_model::{Mount, Rules, State, UserPatch, UserSpec, Username};

use crate::error::ApiError;

/// The fields that a request to replace a record left out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OmittedFields {
    pub status: bool,
    pub password: bool,
    pub groups: bool,
    /// The names of whole rules, and of a folder's limits.
    pub names: Vec<&'static str>,
    /// The monthly reset of a transfer quota.
    pub monthly: bool,
    /// One entry for each mount of the request.
    pub mounts: Vec<OmittedOfMount>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OmittedOfMount {
    pub subpath: bool,
    pub read_only: bool,
}

impl OmittedFields {
    /// Refuses a PUT without a status. A client of SFTPGo may omit it to disable an account, and others to keep it.
    pub(crate) fn require_status(&self) -> Result<(), ApiError> {
        if self.status {
            return Err(ApiError::field("status", "it is missing: send 1 for enabled, or 0 for disabled"));
        }
        Ok(())
    }

    /// Returns whether a part of a rule is omitted. A patch sets whole rules, so it must copy that part.
    pub(crate) fn has_parts(&self) -> bool {
        self.monthly || self.mounts.iter().any(|mount| mount.subpath || mount.read_only)
    }

    /// Converts full user settings into a patch that overwrites every field except the omitted ones.
    pub(crate) fn patch(&self, state: &State, username: &Username, mut spec: UserSpec) -> UserPatch {
        self.fill_groups(state, username, &mut spec);
        if let Some(user) = state.user(username) {
            self.fill_rules(&mut spec.rules, user.own_rules());
            self.fill_mounts(&mut spec.rules.mounts, &user.own_rules().mounts);
        }
        let mut rules = spec.rules.all();
        rules.retain(|rule| !self.names.contains(&rule.name()));
        let all = UserPatch::from(spec);
        let status = all.status.filter(|_| !self.status);
        UserPatch { status, password_hash: all.password_hash.filter(|_| !self.password), rules, ..all }
    }

    /// Keeps the groups that the user's directory has given. A script may omit the field only because it knows of no
    /// groups, and their loss would hold the field and lift their restrictions.
    pub(crate) fn fill_groups(&self, state: &State, username: &Username, spec: &mut UserSpec) {
        if self.groups
            && let Some(user) = state.user(username)
        {
            let given = state.mapped_groups(user).map(|mapped| &mapped.groups[..]).unwrap_or_default();
            spec.groups.clone_from(&user.groups);
            spec.groups.retain(|one| given.iter().any(|other| other.group == one.group));
        }
    }

    pub(crate) fn fill_rules(&self, rules: &mut Rules, stored: &Rules) {
        if self.monthly {
            rules.transfer_quota.monthly = stored.transfer_quota.monthly;
        }
        rules.extend(stored.all().into_iter().filter(|rule| self.names.contains(&rule.name())));
    }

    /// Copies the omitted options from the stored mounts. A mount that moves to another path keeps them too.
    pub(crate) fn fill_mounts(&self, mounts: &mut [Mount], stored: &[Mount]) {
        let is_same = |one: &Mount, other: &Mount| one.folder == other.folder && one.virtual_path == other.virtual_path;
        let mut moved = Vec::from_iter(stored.iter().filter(|old| !mounts.iter().any(|new| is_same(old, new))));
        for (mount, omitted) in mounts.iter_mut().zip(&self.mounts) {
            let take_moved = || moved.iter().position(|old| old.folder == mount.folder).map(|at| moved.remove(at));
            let Some(old) = stored.iter().find(|old| is_same(old, mount)).or_else(take_moved) else { continue };
            if omitted.subpath {
                mount.subpath.clone_from(&old.subpath);
            }
            if omitted.read_only {
                mount.read_only = old.read_only;
            }
        }
    }
}
