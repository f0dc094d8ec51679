//! Reads from the history how a user's files have come to their names.

use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use flotilla_archive::{ChainedEvent, EventFilter, History, Search, text};
use flotilla_model::event::{Detail, EventKind};
use flotilla_model::{Event, FileStatus, FileVerb, FileVersion, Name, Outcome, State, User, file_of, version_in};
use flotilla_vfs::FileStat;

const MAX_RENAMES: usize = 4;
/// The number of folders above a file whose renames are followed.
const MAX_FOLDERS_ABOVE: usize = 8;
const MAX_DOUBTS: usize = 100;
/// The number of a path's newest events among which its last change is looked for.
const EVENTS_PER_STEP: usize = 8;
/// The number of newest events that are read for a folder.
const MAX_FOLDER_EVENTS: usize = 50_000;
/// How much later than its outcome a storage's clock may date a file's last change.
const CTIME_SLACK_SECONDS: i64 = 2;

/// Returns the renames that brought a file to `path` before the event `number`, and then its upload. The newest comes
/// first. The list ends early where the history has no more.
pub(crate) async fn trace_back(
    history: &History,
    state: &Arc<State>,
    user: &User,
    path: &[u8],
    number: u64,
) -> Vec<ChainedEvent> {
    let mut trail = Vec::<ChainedEvent>::new();
    let mut path = path.to_vec();

    while trail.len() <= MAX_RENAMES {
        let before = trail.last().map_or(number, |event| event.number);
        let filter = filter_for(user, &path, &["upload", "rename", "delete", "file_found"]);
        let search = Search { filter, numbers: 1..=before - 1, newest_first: true, limit: EVENTS_PER_STEP };
        let events = history.collect(state, search).await.events;

        let Some(last) = events.into_iter().find(|event| is_own_change(event, user)) else { break };
        let Some(file) = last.job_file().filter(|file| file_of(file) == path) else { break };
        let verb = file.verb;
        path.clone_from(&file.path);

        if matches!(verb, FileVerb::Upload | FileVerb::Rename) {
            trail.push(last);
        }
        if verb != FileVerb::Rename {
            break;
        }
    }
    trail
}

/// Returns the paths that the file at `path` had before the event `number`. It follows the renames of folders too.
pub(crate) async fn earlier_paths(
    history: &History,
    state: &Arc<State>,
    user: &User,
    path: &[u8],
    mut number: u64,
) -> Vec<Vec<u8>> {
    let mut paths = vec![path.to_vec()];

    while let Some(path) = paths.last().filter(|_| paths.len() <= 2 * MAX_RENAMES) {
        let mut last = last_change(history, state, user, path, number).await.filter(|event| event.job_file().is_some());
        let ends = path.iter().enumerate().skip(1).filter(|(_, byte)| **byte == b'/');
        for (end, _) in Vec::from_iter(ends.rev().take(MAX_FOLDERS_ABOVE)) {
            let rename = last_rename_to(history, state, user, &path[..end], number).await;
            last = last.into_iter().chain(rename).max_by_key(|event| event.number);
        }

        let Some((event, file)) = last.as_ref().and_then(|event| Some((event, event.job_file()?))) else { break };
        let Some(below) = path.strip_prefix(&file.target[..]).filter(|_| file.verb == FileVerb::Rename) else { break };
        number = event.number;
        paths.push([&file.path, below].concat());
    }
    paths
}

/// Returns the user's last upload, rename or removal at `path` before the event `number`. A failed upload counts too.
pub(crate) async fn last_change(
    history: &History,
    state: &Arc<State>,
    user: &User,
    path: &[u8],
    number: u64,
) -> Option<ChainedEvent> {
    let filter = filter_for(user, path, &["upload", "rename", "delete", "file_found"]);
    let search = Search { filter, numbers: 1..=number - 1, newest_first: true, limit: EVENTS_PER_STEP };
    let events = history.collect(state, search).await.events;
    events.into_iter().find(|event| is_own_change(event, user) || is_failed_upload(event))
}

async fn last_rename_to(
    history: &History,
    state: &Arc<State>,
    user: &User,
    folder: &[u8],
    number: u64,
) -> Option<ChainedEvent> {
    let name = text::path(folder.rsplit(|byte| *byte == b'/').next()?);
    let filter = EventFilter { name, ..filter_for(user, folder, &["rename"]) };
    let search = Search { filter, numbers: 1..=number - 1, newest_first: true, limit: EVENTS_PER_STEP };

    let is_to_folder = |event: &ChainedEvent| event.job_file().is_some_and(|file| file.target == folder);
    let events = history.collect(state, search).await.events;
    events.into_iter().find(|event| is_own_change(event, user) && is_to_folder(event))
}

/// Returns the seconds since 1970 in which a node may have lost the user's last events.
pub(crate) async fn periods_in_doubt(history: &History, state: &Arc<State>, user: &User) -> Vec<RangeInclusive<i64>> {
    let filter = filter_for(user, b"", &["file_events_in_doubt"]);
    let search = Search { filter, numbers: 1..=state.last_event_number(), newest_first: true, limit: MAX_DOUBTS };

    let mut periods = Vec::new();
    for event in history.collect(state, search).await.events {
        if let EventKind::FileEventsInDoubt { since, .. } = &event.fact {
            let [first, last] = [since.0, event.wall.0].map(|ms| (ms / 1_000).cast_signed());
            periods.push(first - CTIME_SLACK_SECONDS..=last);
        }
    }
    periods
}

/// Returns whether the event is an upload that may have written something, and has failed.
pub(crate) fn is_failed_upload(event: &Event) -> bool {
    let has_failed = event.file().is_some_and(|file| file.verb == FileVerb::Upload && file.status != FileStatus::Ok);
    has_failed && !event.details.contains(&Detail::Refused)
}

/// Returns whether the event is a successful operation of this user, or the part of one that concerns one file.
pub(crate) fn is_own_change(event: &Event, user: &User) -> bool {
    let is_of_others = matches!(event.fact, EventKind::FileFound { automation: Some(_), .. });
    let has_succeeded = event.job_file().is_some_and(|file| file.status == FileStatus::Ok);
    has_succeeded && !is_of_others && event.index >= user.incarnation
}

fn filter_for(user: &User, path: &[u8], kinds: &[&str]) -> EventFilter {
    EventFilter {
        username: user.username.to_string(),
        path: text::path(path),
        kinds: kinds.iter().map(ToString::to_string).collect(),
        ..EventFilter::default()
    }
}

/// What the history says of the paths in one folder of a user's view.
#[derive(Default)]
pub(crate) struct FolderTrail {
    paths: HashMap<Vec<u8>, PathTrail>,
    /// The versions that each automation has delivered, by inode. Each has the second of its outcome.
    delivered: HashMap<(Name, u64), (FileVersion, i64)>,
}

#[derive(Default)]
struct PathTrail {
    /// The number of the last successful upload or rename, and what it has left.
    arrival: Option<(u64, Option<FileVersion>, Option<u64>)>,
    has_failed_since: bool,
    /// The automations that have delivered the file, under this name or an earlier one.
    delivered_by: Vec<Name>,
}

impl FolderTrail {
    pub async fn read(history: &History, state: &Arc<State>, user: &User, folder: &[u8]) -> FolderTrail {
        let kinds = ["upload", "rename", "file_found", "automation_fired", "automation_notified"];
        let filter = filter_for(user, folder, &kinds);
        let numbers = 1..=state.last_event_number();
        let page =
            history.collect(state, Search { filter, numbers, newest_first: true, limit: MAX_FOLDER_EVENTS }).await;

        let mut trail = FolderTrail::default();
        for event in page.events.iter().rev().filter(|event| event.index >= user.incarnation) {
            trail.add(event);
        }
        trail
    }

    fn add(&mut self, event: &Event) {
        let version = version_in(&event.details);
        if let EventKind::Automation { name, report } = &event.fact {
            if let Some(version) = version.filter(|_| matches!(report.outcome, Outcome::Copied | Outcome::Called)) {
                let second = (event.wall.0 / 1_000).cast_signed();
                self.delivered.insert((name.clone(), version.inode), (version, second));

                let known = self.paths.get_mut(&report.path);
                if let Some(known) = known.filter(|known| known.arrival.is_some_and(|(job, ..)| job == report.job)) {
                    known.delivered_by.push(name.clone());
                }
            }
            return;
        }

        let Some(file) = event.job_file() else { return };
        let is_renamed = (file.verb, file.status) == (FileVerb::Rename, FileStatus::Ok);
        let source = self.paths.get_mut(&file.path).filter(|_| is_renamed);
        let delivered_by = source.map(|source| std::mem::take(&mut source.delivered_by)).unwrap_or_default();

        let known = self.paths.entry(file_of(file).to_vec()).or_default();
        if file.status == FileStatus::Ok {
            let uploaded = (file.verb == FileVerb::Upload).then_some(file.size);
            let size = version.map(|version| version.size).or(uploaded);
            *known = PathTrail { arrival: Some((event.number, version, size)), has_failed_since: false, delivered_by };
        } else if is_failed_upload(event) || matches!(event.fact, EventKind::FileFound { .. }) {
            known.has_failed_since = true;
        }
    }

    /// Returns the number of the event that has last brought a file to the path.
    pub fn arrival_at(&self, path: &[u8]) -> Option<u64> {
        self.paths.get(path)?.arrival.map(|(number, ..)| number)
    }

    /// Returns whether an event has recorded this very file at the path.
    pub fn has_recorded(&self, path: &[u8], file: &FileStat) -> bool {
        let Some((_, version, size)) = self.paths.get(path).and_then(|known| known.arrival) else { return false };
        let has_other_inode = version.is_some_and(|version| version.inode != file.inode.inode);
        !has_other_inode && size.is_none_or(|size| size == file.size)
    }

    /// Returns whether the file is what a failed upload has written in place.
    pub fn is_unfinished(&self, path: &[u8], file: &FileStat) -> bool {
        let Some(known) = self.paths.get(path).filter(|known| known.has_failed_since) else { return false };
        known.arrival.is_none_or(|(.., size)| size.is_some_and(|size| size != file.size))
    }

    /// Returns whether the automation has copied this very file, or has called its receiver for it.
    pub fn was_delivered(&self, automation: &Name, path: &[u8], file: &FileStat) -> bool {
        // A rename in a store gives the file a new inode.
        let known = self.paths.get(path).filter(|_| self.has_recorded(path, file));
        if known.is_some_and(|known| known.delivered_by.contains(automation)) {
            return true;
        }

        let Some((version, second)) = self.delivered.get(&(automation.clone(), file.inode.inode)) else { return false };

        // Without a birth time, a later file may have got the same inode.
        let is_same_inode = match version.birth_ns {
            0 => file.ctime.0 <= second + CTIME_SLACK_SECONDS,
            birth_ns => birth_ns == file.inode.birth_ns,
        };
        is_same_inode && version.size == file.size
    }
}
