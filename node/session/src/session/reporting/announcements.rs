//! Finds the users who are to be told of a file that somebody else has stored in their folders (protocol rule 23.11).

use std::collections::BTreeSet;
use std::sync::Arc;

use flotilla_model::command::FileReport;
use flotilla_model::event::Detail;
use flotilla_model::{
    AutomationSpec, EventMount, FileEvent, FileStatus, FileVerb, Permission, Root, State, User, file_of, version_in,
};

use crate::VPath;
use crate::rules::patterns::{NameAccess, path_below};
use crate::rules::rights::{StorageUser, allows};

/// The most users near a file that are looked at.
const MAX_NEIGHBOURS: usize = 10_000;

/// Returns whether any automation may announce the files of other users.
pub(crate) fn are_in_use(state: &State) -> bool {
    state.announcing_automations().next().is_some()
}

/// Returns whether another user may be told of files at or below the event's path.
pub(crate) fn may_concern(state: &State, event: &FileEvent) -> bool {
    are_in_use(state) && state.announcing_automations().any(|row| !recipients(state, &row.spec, event).is_empty())
}

/// Returns a report for each automation and user to whom the event brings a file.
pub(crate) fn of(state: &State, FileReport { event, details, .. }: &FileReport) -> Vec<FileReport> {
    let Some(version) = version_in(details).filter(|version| version.is_file) else { return Vec::new() };
    if event.status != FileStatus::Ok || !are_in_use(state) {
        return Vec::new();
    }

    let mut reports = Vec::new();
    for automation in state.announcing_automations() {
        // Partners who upload into one shared folder are each told only of their own files.
        if state.mismatch(&automation.spec, event, details).is_none() {
            continue;
        }

        for user in recipients(state, &automation.spec, event) {
            let Some(seen) = as_seen_by(state, user, event) else { continue };
            let details = vec![Detail::FoundFor(Some(automation.name.clone())), Detail::Version(version)];
            if state.mismatch(&automation.spec, &seen, &details).is_none() {
                reports.push(FileReport {
                    event: FileEvent { size: version.size, ..seen },
                    details,
                    owes_action: false,
                });
            }
        }
    }
    reports
}

/// Returns the other selected users whose view may hold the event's file.
fn recipients(state: &State, spec: &AutomationSpec, event: &FileEvent) -> Vec<Arc<User>> {
    let (root, within) = event.locate(file_of(event));
    let mut folder = root.clone();
    for name in within.split(|byte| *byte == b'/').filter(|name| !name.is_empty()) {
        match str::from_utf8(name).ok().and_then(|name| folder.join(name).ok()) {
            Some(inner) => folder = inner,
            None => break,
        }
    }

    let mut names = BTreeSet::from([&event.username]);
    let near = state.users_near(&folder).take(MAX_NEIGHBOURS);
    let named = spec.users.iter().filter_map(|name| state.user(name));
    let candidates: Vec<_> = if spec.users.is_empty() { near.collect() } else { named.collect() };

    let selected = candidates.into_iter().filter(|user| spec.selects(user) && names.insert(&user.username));
    let overlaps = |user: &&Arc<User>| state.places_of(user).iter().any(|place| place.overlaps(&folder));
    selected.filter(overlaps).cloned().collect()
}

/// Returns the event with the paths that `user` has for its file, unless that user cannot list the file.
fn as_seen_by(state: &State, user: Arc<User>, event: &FileEvent) -> Option<FileEvent> {
    let (path, mount) = in_view(state, &user, event, file_of(event))?;
    if !can_list(state, &user, &path) {
        return None;
    }

    let mut seen = FileEvent {
        verb: FileVerb::Upload,
        username: user.username.clone(),
        role: user.role.clone(),
        address: String::new(),
        protocol: event.protocol().name.to_owned(),
        home: user.home.clone(),
        mounts: Vec::from_iter(mount),
        path,
        target: Vec::new(),
        ..event.clone()
    };
    if event.verb == FileVerb::Rename
        && let Some((source, mount)) = in_view(state, &user, event, &event.path)
    {
        seen.verb = FileVerb::Rename;
        seen.target = std::mem::replace(&mut seen.path, source);
        seen.mounts.extend(mount.filter(|mount| !seen.mounts.contains(mount)));
    }
    Some(seen)
}

/// Returns whether the user sees a file at this path when it lists the folder.
pub(crate) fn can_list(state: &State, user: &User, path: &[u8]) -> bool {
    let Some((user, path)) = state.user(&user.username).zip(VPath::parse(path).ok()) else { return false };

    // A name that one storage hides stays hidden on all, so case is ignored.
    let view = StorageUser::new(Arc::clone(user), true);
    view.check_path(&path, NameAccess::Look).is_ok() && allows(&view, &path.parent(), Permission::List)
}

/// Returns the user's path for one of the event's paths, with the mount that shows it.
fn in_view(state: &State, user: &User, event: &FileEvent, path: &[u8]) -> Option<(Vec<u8>, Option<EventMount>)> {
    let (root, within) = event.locate(path);
    let place = VPath::parse(&[root.path().as_bytes(), within].concat()).ok()?;
    let below = |top: &Root| {
        let rest = path_below(top.path().as_bytes(), place.as_bytes(), false);
        rest.filter(|_| top.storage == root.storage)
    };

    for mount in &user.rules.mounts {
        let Some(top) = state.mounted_root(user, mount) else { continue };
        if let Some(rest) = below(&top) {
            let path = [mount.virtual_path.as_bytes(), b"/", rest].concat();
            let mount =
                EventMount { folder: mount.folder.clone(), virtual_path: mount.virtual_path.clone(), root: top };
            return Some((path, Some(mount)));
        }
    }

    let path = [b"/", below(&user.home)?].concat();
    user.rules.mount_of(&path).is_none().then_some((path, None))
}
