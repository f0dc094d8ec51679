//! Merges a source's group into one that an admin has edited.

use super::rights::follow;
use crate::apply::import::Rights;
use crate::command::GroupChange;
use crate::{GroupSettings, GroupSpec, Name, State};

/// Returns the changed group, and the values that then count as the source's.
pub(in crate::apply) fn changed(state: &State, source: &Name, change: &GroupChange) -> Option<(GroupSpec, GroupSpec)> {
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
