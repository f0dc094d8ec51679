//! Finds the restrictions that a user would lose by a change of its own values.
//!
//! An edit or a membership may grant and restrict at once, so only the values in force show what its removal does.

use super::has_key;
use super::rights::retained;
use crate::merge::merge;
use crate::{State, User, UserSpec};

impl State {
    /// Returns the fields in which the own values `after` allow more than `before`, or lead to other files.
    pub(in crate::apply) fn lifted_by(&self, user: &User, before: &UserSpec, after: &UserSpec) -> Vec<&'static str> {
        let mut before = self.with_inherited(user, before.clone());
        let after = self.with_inherited(user, after.clone());

        // The rules for a folder restrict nothing once that folder is no longer mounted.
        leave_out_new_mounts(&mut before, &after);
        let mut fields = retained(&after, &after, &before);

        let has_new_key = after.public_keys.iter().any(|line| !has_key(&before.public_keys, line));
        let others = [
            ("public_keys", has_new_key),
            ("role", before.role != after.role),
            // A lost rule keeps files for longer, and a lost exemption removes them.
            ("retention", before.rules.retention != after.rules.retention),
        ];
        fields.extend(others.into_iter().filter_map(|(field, is_lifted)| is_lifted.then_some(field)));

        for ((field, was), (_, is)) in limits(&before).into_iter().zip(limits(&after)) {
            if was != 0 && (is == 0 || is > was) {
                fields.push(field);
            }
        }

        fields.sort_unstable();
        fields.dedup();
        fields
    }

    /// Returns the fields in which the user's values in force have a right that a source has revoked.
    pub(in crate::apply) fn retained_fields(&self, user: &User, last: &UserSpec, now: &UserSpec) -> Vec<&'static str> {
        let in_force =
            |spec: &UserSpec| self.with_inherited(user, UserSpec { role: user.role.clone(), ..spec.clone() });
        retained(&in_force(&user.spec()), &in_force(last), &in_force(now))
    }

    /// Returns the values in force, or `own` if its groups do not fit. Apply refuses to store such values.
    pub(in crate::apply) fn with_inherited(&self, user: &User, own: UserSpec) -> UserSpec {
        merge(&user.username, user.created_at, &own, |name| self.group_spec(name)).unwrap_or(own)
    }
}

/// Returns the limits that are no rights. 0 means unlimited.
fn limits(spec: &UserSpec) -> [(&'static str, u64); 7] {
    [
        ("max_sessions", spec.max_sessions.into()),
        ("quota_size", spec.quota_size),
        ("quota_files", spec.quota_files),
        ("upload_bandwidth", spec.upload_bandwidth),
        ("download_bandwidth", spec.download_bandwidth),
        ("total_upload_bandwidth", spec.rules.total_upload_bandwidth),
        ("total_download_bandwidth", spec.rules.total_download_bandwidth),
    ]
}

/// Removes the rules for the folders that only `held` mounts.
pub(in crate::apply) fn leave_out_new_mounts(held: &mut UserSpec, before: &UserSpec) {
    let mut new = held.rules.mounts.clone();
    new.retain(|mount| !before.rules.mounts.contains(mount));

    let is_in_new = |path: &str| {
        let mut rests = new.iter().filter_map(|mount| path.strip_prefix(mount.virtual_path.as_str()));
        rests.any(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    held.permissions.retain(|path, _| !is_in_new(path) || before.permissions.contains_key(path));
    held.rules.file_patterns.retain(|one| !is_in_new(&one.path) || before.rules.file_patterns.contains(one));
}
