//! Reads from the history how a user's files have come to their names.

use std::collections::HashMap;
use std::sync::Arc;

use flotilla_archive::{ChainedEvent, EventFilter, History, Search, text};
use flotilla_model::event::{Detail, EventKind};
use flotilla_model::{Event, FileStatus, FileVerb, FileVersion, Name, Outcome, State, User, file_of, version_in};
use flotilla_vfs::FileStat;

const MAX_RENAMES: usize = 4;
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
            }
            return;
        }

        let Some(file) = event.job_file() else { return };
        let known = self.paths.entry(file_of(file).to_vec()).or_default();
        if file.status == FileStatus::Ok {
            let uploaded = (file.verb == FileVerb::Upload).then_some(file.size);
            let size = version.map(|version| version.size).or(uploaded);
            *known = PathTrail { arrival: Some((event.number, version, size)), has_failed_since: false };
        } else if file.verb == FileVerb::Upload && !event.details.contains(&Detail::Refused) {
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
    pub fn was_delivered(&self, automation: &Name, file: &FileStat) -> bool {
        let Some((version, second)) = self.delivered.get(&(automation.clone(), file.inode.inode)) else { return false };

        // Without a birth time, a later file may have got the same inode.
        let is_same_inode = match version.birth_ns {
            0 => file.ctime.0 <= second + CTIME_SLACK_SECONDS,
            birth_ns => birth_ns == file.inode.birth_ns,
        };
        is_same_inode && version.size == file.size
    }
}
