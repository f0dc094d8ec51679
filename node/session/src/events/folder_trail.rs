//! Reads from the history which files of a folder are finished, and which are delivered.

use std::collections::HashMap;
use std::sync::Arc;

use flotilla_archive::History;
use flotilla_model::event::EventKind;
use flotilla_model::{Event, FileStatus, FileVerb, FileVersion, Name, Outcome, State, User, file_of, version_in};
use flotilla_vfs::FileStat;

use super::file_trail::{CTIME_SLACK_SECONDS, filter_for, is_failed_upload, newest_before};

/// The number of newest events that are read for a folder.
const MAX_FOLDER_EVENTS: usize = 50_000;

/// What the history says of the paths in one folder of a user's view.
#[derive(Default)]
pub(crate) struct FolderTrail {
    paths: HashMap<Vec<u8>, PathTrail>,
    /// The versions that each automation has delivered, by inode. Each has the second of its outcome.
    delivered: HashMap<(Name, u64), (FileVersion, i64)>,
    /// The wall time in ms at which each file event was logged, by its number.
    times: HashMap<u64, u64>,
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
        let events = newest_before(history, state, filter, state.last_event_number() + 1, MAX_FOLDER_EVENTS).await;

        let mut trail = FolderTrail::default();
        for event in events.iter().rev().filter(|event| event.index >= user.incarnation) {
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
        self.times.insert(event.number, event.wall.0);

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

    /// Returns the wall time of a file event in ms, unless the trail does not reach back to it.
    pub fn time_of(&self, number: u64) -> Option<u64> {
        self.times.get(&number).copied()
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
