//! Reads from the history which files of a folder are finished, and which are delivered.

use std::collections::HashMap;
use std::sync::Arc;

use flotilla_archive::{History, Search};
use flotilla_model::event::{Detail, EventKind};
use flotilla_model::{
    Automation, Event, FileStatus, FileVerb, FileVersion, Name, Outcome, Root, State, User, WallTime, file_of,
    version_in,
};
use flotilla_vfs::FileStat;

use super::file_trail::{CTIME_SLACK_SECONDS, filter_for, is_failed_upload, newest_before};
use crate::storages::breaks::{may_be_copy, written_ms};

/// The number of newest events that are read for a folder.
const MAX_FOLDER_EVENTS: usize = 50_000;
/// The number of a user's newest dismissals that are read.
const MAX_DISMISSALS: usize = 1_000;

/// What the history says of the paths in one folder of a user's view.
pub(crate) struct FolderTrail {
    state: Arc<State>,
    /// The time of the first event after the last range that could not be read, or 0.
    complete_since: WallTime,
    paths: HashMap<Vec<u8>, PathTrail>,
    /// The versions that each automation has delivered, by inode. Each has the second of its outcome.
    delivered: HashMap<(Name, u64), (FileVersion, i64)>,
    /// The jobs that have ended in doubt, or without success after they had stored a copy.
    unfinished_jobs: HashMap<(Name, u64), UnfinishedJob>,
    /// The wall time in ms at which each file event was logged, by its number.
    times: HashMap<u64, u64>,
}

#[derive(Default)]
struct UnfinishedJob {
    last_outcome: Outcome,
    /// Whether any of its attempts may have brought the file to the move's target.
    may_have_moved: bool,
}

#[derive(Default)]
struct PathTrail {
    arrival: Option<Arrival>,
    has_failed_since: bool,
    /// Whether a failure since the arrival is known to have left its bytes at the path.
    has_partial_file: bool,
    /// The automations that have delivered the file, under this name or an earlier one.
    delivered_by: Vec<Name>,
}

/// The last successful upload or rename to a path, and what it has left.
struct Arrival {
    number: u64,
    wall: WallTime,
    root: Root,
    version: Option<FileVersion>,
    size: Option<u64>,
}

/// Whether a stored file is the one that has last arrived at its path.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Likeness {
    Same,
    /// It may be a copy, or a later file of the same size.
    Unknown,
    Other,
}

/// What the history says of a file's delivery by one automation.
#[derive(Clone, Copy)]
pub(crate) enum PastDelivery {
    Done,
    NotDone,
    Unknown,
}

impl FolderTrail {
    pub async fn read(history: &History, state: &Arc<State>, user: &User, folder: &[u8]) -> FolderTrail {
        let kinds =
            ["upload", "rename", "file_found", "automation_fired", "automation_notified", "automation_given_up"];
        let filter = filter_for(user, folder, &kinds);
        let numbers = 1..=state.last_event_number();
        let page =
            history.collect(state, Search { filter, numbers, newest_first: true, limit: MAX_FOLDER_EVENTS }).await;
        let events = page.events;

        let oldest_read = events.get(MAX_FOLDER_EVENTS - 1).map(|event| event.wall);
        let gap_ends = page.missing.iter().map(|gap| WallTime(gap.until_time));
        let mut trail = FolderTrail {
            state: Arc::clone(state),
            complete_since: gap_ends.chain(oldest_read).max().unwrap_or(WallTime(0)),
            paths: HashMap::new(),
            delivered: HashMap::new(),
            unfinished_jobs: HashMap::new(),
            times: HashMap::new(),
        };

        for event in events.iter().rev().filter(|event| event.index >= user.incarnation) {
            trail.add(event);
        }

        // The dismissal of a waiting job names no path.
        let filter = filter_for(user, b"", &["automation_dismissed"]);
        for event in newest_before(history, state, filter, state.last_event_number() + 1, MAX_DISMISSALS).await {
            trail.add(&event);
        }
        trail
    }

    fn add(&mut self, event: &Event) {
        let version = version_in(&event.details);
        if let EventKind::Automation { name, report } = &event.fact {
            let job = (name.clone(), report.job);
            let has_stored = !report.copied_to.is_empty() || !report.moved_to.is_empty();
            if matches!(report.outcome, Outcome::Copied | Outcome::Moved) {
                self.unfinished_jobs.remove(&job);
            } else if has_stored || report.outcome == Outcome::Unknown {
                let unfinished = self.unfinished_jobs.entry(job).or_default();
                unfinished.last_outcome = report.outcome;
                unfinished.may_have_moved |= report.outcome == Outcome::Unknown || !report.moved_to.is_empty();
            }

            if let Some(version) = version.filter(|_| matches!(report.outcome, Outcome::Copied | Outcome::Called)) {
                let second = (event.wall.0 / 1_000).cast_signed();
                self.delivered.insert((name.clone(), version.inode), (version, second));

                let known = self.paths.get_mut(&report.path);
                if let Some(known) =
                    known.filter(|known| known.arrival.as_ref().is_some_and(|it| it.number == report.job))
                {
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
            let root = file.locate(file_of(file)).0.clone();
            let arrival = Arrival { number: event.number, wall: event.wall, root, version, size };
            *known = PathTrail { arrival: Some(arrival), delivered_by, ..PathTrail::default() };
        } else if matches!(event.fact, EventKind::FileFound { .. }) || event.details.contains(&Detail::Partial) {
            known.has_partial_file = true;
        } else if is_failed_upload(event) {
            known.has_failed_since = true;
        }
    }

    fn arrival(&self, path: &[u8]) -> Option<&Arrival> {
        self.paths.get(path)?.arrival.as_ref()
    }

    /// Returns the number of the event that has last brought a file to the path.
    pub fn arrival_at(&self, path: &[u8]) -> Option<u64> {
        self.arrival(path).map(|arrival| arrival.number)
    }

    /// Returns the wall time of a file event in ms, unless the trail does not reach back to it.
    pub fn time_of(&self, number: u64) -> Option<u64> {
        self.times.get(&number).copied()
    }

    /// Returns whether an event has recorded this very file at the path. `root` is the folder that holds it now.
    pub fn has_recorded(&self, path: &[u8], root: &Root, file: &FileStat) -> bool {
        self.likeness(path, root, file) == Likeness::Same
    }

    fn likeness(&self, path: &[u8], root: &Root, file: &FileStat) -> Likeness {
        let Some(arrival) = self.arrival(path) else { return Likeness::Other };
        if arrival.size.is_some_and(|size| size != file.size) {
            return Likeness::Other;
        }
        if arrival.version.is_none_or(|version| version.inode == file.inode.inode) {
            return Likeness::Same;
        }

        // Protocol rule 8.13.
        let has_moved = arrival.root != *root;
        if !has_moved && !may_be_copy(&self.state, root, arrival.number, file) {
            return Likeness::Other;
        }

        let latest_ms = arrival.wall.0.cast_signed() + CTIME_SLACK_SECONDS * 1_000;
        let is_newer = written_ms(file) > latest_ms;
        match (is_newer, self.state.has_loss_after(arrival.number)) {
            (false, false) => Likeness::Same,
            // The event of its upload is lost.
            (true, true) => Likeness::Other,
            _ => Likeness::Unknown,
        }
    }

    pub fn has_failures(&self) -> bool {
        self.paths.keys().any(|path| self.has_failure_at(path))
    }

    /// Returns whether an upload to the path has failed since its last arrival.
    pub fn has_failure_at(&self, path: &[u8]) -> bool {
        self.paths.get(path).is_some_and(|known| known.has_partial_file || known.has_failed_since)
    }

    /// Returns whether the file is what a failed upload has written in place.
    pub fn is_unfinished(&self, path: &[u8], file: &FileStat) -> bool {
        let Some(known) = self.paths.get(path) else { return false };
        let is_other_file =
            known.arrival.as_ref().is_none_or(|arrival| arrival.size.is_some_and(|size| size != file.size));
        known.has_partial_file || known.has_failed_since && is_other_file
    }

    /// Returns whether the file's earlier job may have brought it to its final target. With `has_job`, that job is
    /// only given up. It then knows the copies that it has stored, but not those in doubt.
    pub fn may_be_delivered(
        &self,
        automation: &Automation,
        path: &[u8],
        root: &Root,
        file: &FileStat,
        has_job: bool,
    ) -> bool {
        let Some(job) = self.unfinished_job(automation, path, root, file) else { return false };

        // A finished copy must not keep the file from its move, or a dismissed order could never be sent.
        let awaits_move = automation.spec.move_to.is_some() && !job.may_have_moved;
        !awaits_move && (job.last_outcome == Outcome::Unknown || !has_job)
    }

    /// Returns whether the file's last job has ended without success, after it may have stored a copy.
    pub fn may_have_copy(&self, automation: &Automation, path: &[u8], root: &Root, file: &FileStat) -> bool {
        self.unfinished_job(automation, path, root, file).is_some()
    }

    fn unfinished_job(
        &self,
        automation: &Automation,
        path: &[u8],
        root: &Root,
        file: &FileStat,
    ) -> Option<&UnfinishedJob> {
        let job = self.unfinished_jobs.get(&(automation.name.clone(), self.arrival_at(path)?))?;
        (self.likeness(path, root, file) != Likeness::Other).then_some(job)
    }

    /// Returns whether the automation has copied this very file, or has called its receiver for it.
    pub fn delivery(&self, automation: &Automation, path: &[u8], root: &Root, file: &FileStat) -> PastDelivery {
        if self.has_delivered_inode(&automation.name, file) {
            return PastDelivery::Done;
        }

        // A rename in a store gives the file a new inode, as a copy of the storage does.
        let likeness = self.likeness(path, root, file);
        let has_delivered_path =
            self.paths.get(path).is_some_and(|known| known.delivered_by.contains(&automation.name));
        match likeness {
            Likeness::Same if has_delivered_path => return PastDelivery::Done,
            Likeness::Unknown if has_delivered_path => return PastDelivery::Unknown,
            _ => {}
        }

        let arrival = if likeness == Likeness::Same { self.arrival(path) } else { None };
        let came_ms = arrival.map_or(written_ms(file), |arrival| arrival.wall.0.cast_signed());
        let earliest_ms = came_ms.max(automation.created_at.cast_signed());
        if earliest_ms < self.complete_since.0.cast_signed() { PastDelivery::Unknown } else { PastDelivery::NotDone }
    }

    fn has_delivered_inode(&self, automation: &Name, file: &FileStat) -> bool {
        let Some((version, second)) = self.delivered.get(&(automation.clone(), file.inode.inode)) else { return false };

        // Without a birth time, a later file may have got the same inode.
        let is_same_inode = match version.birth_ns {
            0 => file.ctime.0 <= second + CTIME_SLACK_SECONDS,
            birth_ns => birth_ns == file.inode.birth_ns,
        };
        is_same_inode && version.size == file.size
    }
}
