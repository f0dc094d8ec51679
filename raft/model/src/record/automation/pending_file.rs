//! The files that jobs wait for (protocol rules 23.7 to 23.9).
//!
//! Sessions and retention look a file up here before they replace or remove it. A row has a fixed size, so it holds
//! digests and no paths. A job without a row still runs from its event, but nothing protects its file.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::{AutomationId, FileVersion, JobState, Queue};
use crate::index::Indices;
use crate::{FileEvent, LogTime, Root, SessionId, State, Username};

/// The most rows in the cluster. They take about 50 MB.
pub const MAX_PENDING_FILES: usize = 100_000;
/// The number of an automation's newest jobs among which an heir is looked for.
const MAX_HEIR_DISTANCE: usize = 10_000;
/// The bytes at the end of a name that its key covers. A side name retains at least these.
const KEYED_NAME_BYTES: usize = 200;

/// Identifies a path on a storage, whichever user sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FilePlace {
    /// The key for lookups. It is the same in any letter case, because some storages ignore case.
    pub(crate) key: u64,
    digest: u128,
}

impl FilePlace {
    pub fn new(root: &Root, path: &[u8]) -> FilePlace {
        let parts = [root.storage.as_str().as_bytes(), root.path().as_bytes(), path];
        let names = parts.into_iter().flat_map(|part| part.split(|byte| *byte == b'/'));
        let mut names = Vec::from_iter(names.filter(|name| !name.is_empty()));
        let exact = digest(&names.join(&b'/'));

        if let Some(last) = names.last_mut() {
            *last = &last[last.len().saturating_sub(KEYED_NAME_BYTES)..];
        }
        let folded = String::from_utf8_lossy(&names.join(&b'/')).to_lowercase();
        FilePlace { key: digest(folded.as_bytes()) as u64, digest: exact }
    }

    /// Returns the place of one of the event's paths.
    pub fn in_event(event: &FileEvent, path: &[u8]) -> FilePlace {
        let (root, within) = event.locate(path);
        FilePlace::new(root, within)
    }
}

/// Identifies the folder of a path in a user's view. A user's jobs keep their order within it.
pub fn folder_key(path: &[u8]) -> u64 {
    let end = path.iter().rposition(|byte| *byte == b'/').unwrap_or(0);
    digest(&path[..end]) as u64
}

fn digest(bytes: &[u8]) -> u128 {
    u128::from_be_bytes(*Sha256::digest(bytes).first_chunk().expect("a digest has 32 bytes"))
}

/// The file of an arrival's job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingFile {
    pub id: AutomationId,
    pub job: u64,
    pub username: Username,
    /// The [`folder_key`] of its path.
    pub folder: u64,
    /// Its place in the order of that folder. Jobs of one rank go by their numbers.
    pub rank: u64,
    pub place: FilePlace,
    pub version: FileVersion,
    pub queued_at: LogTime,
    pub rewrite: Rewrite,
    /// Whether the version is empty, and a client began to rewrite it within the automation's wait.
    pub is_placeholder: bool,
    /// The inode and birth time of the file under the side name, if an upload has made a session keep the version.
    pub kept_as: Option<(u64, i64)>,
    /// What clients have done to the file at the name since the version was kept.
    pub loss: Loss,
    /// Whether an attempt may have had an effect.
    pub has_begun: bool,
    /// The job that this one has superseded by a rename, if that one had begun. Its attempt may still deliver the file.
    pub begun_job: Option<u64>,
    /// Whether the outcome is recorded. The job then only removes the kept version.
    pub is_delivered: bool,
}

/// The last attempt of a client to write to the file's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Rewrite {
    None,
    Running(SessionId),
    Failed,
}

/// What happens to a stored file for whose job a session keeps the version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Loss {
    /// The file is intact. An upload to its name may still fail.
    None,
    /// A client writes into it. The result supersedes the version if it changes only a part.
    Edit,
    /// The file has other bytes now.
    Content,
    /// Another file takes its name.
    Name,
}

impl PendingFile {
    /// Returns whether the file at the name is still this job's.
    pub fn is_at_name(&self) -> bool {
        matches!(self.loss, Loss::None | Loss::Edit)
    }

    /// Returns the number in the side name of the kept version. It is the same for all jobs of one event.
    pub fn side_mark(&self) -> u64 {
        // A restored cluster uses event numbers again.
        digest(format!("kept {} {} {}", self.job, self.queued_at.0, self.place.digest).as_bytes()) as u64
    }

    pub(crate) fn index(indices: &mut Indices, before: Option<&Self>, after: Option<&Self>) {
        let by_place = |file: &Self| (file.place.key, file.job, file.id.clone());
        let by_mark = |file: &Self| (file.side_mark(), file.job, file.id.clone());
        if let Some(before) = before {
            indices.pending_files.remove(&by_place(before));
            indices.side_marks.remove(&by_mark(before));
        }
        indices.pending_files.extend(after.map(by_place));
        indices.side_marks.extend(after.map(by_mark));
    }
}

impl State {
    pub fn pending_file(&self, id: &AutomationId, job: u64) -> Option<&Arc<PendingFile>> {
        self.pending_files.get(&(id.clone(), job))
    }

    pub fn pending_file_count(&self) -> usize {
        self.pending_files.len()
    }

    /// Returns the files of one automation, oldest first.
    pub fn pending_files_of<'a>(&'a self, id: &AutomationId) -> impl Iterator<Item = &'a Arc<PendingFile>> + use<'a> {
        self.pending_files.range((id.clone(), 0)..=(id.clone(), u64::MAX))
    }

    /// Returns the files of all automations that have or had the name at a place, in any letter case. The oldest comes
    /// first.
    pub fn pending_files_near(&self, place: FilePlace) -> impl Iterator<Item = &Arc<PendingFile>> {
        let first = (place.key, 0, AutomationId::lowest());
        let entries = self.indices.pending_files.range(first..).take_while(move |(key, ..)| *key == place.key);
        let files = entries.filter_map(|(_, job, id)| self.pending_file(id, *job));
        files.filter(|file| self.automation(&file.id).is_some())
    }

    /// Returns an automation's newest file that is still at its name.
    pub fn pending_file_at(&self, id: &AutomationId, place: FilePlace) -> Option<&Arc<PendingFile>> {
        let here = self.pending_files_near(place).filter(|file| file.id == *id && file.place == place);
        here.filter(|file| file.is_at_name()).last()
    }

    /// Returns whether a side name with this number belongs to a job, in whichever folder it is.
    pub fn is_side_mark_in_use(&self, mark: u64) -> bool {
        let entries = self.indices.side_marks.range((mark, 0, AutomationId::lowest())..);
        entries.take_while(|(other, ..)| *other == mark).any(|(.., id)| self.automation(id).is_some())
    }

    /// Returns the job that gets the progress of an attempt at `job`. A rename may have superseded that one meanwhile.
    pub fn heir_of(&self, id: &AutomationId, job: u64) -> Option<u64> {
        let is_superseded = self.pending_file(id, job).is_some_and(|file| file.is_delivered);
        if !is_superseded && self.has_job(id, Queue::Files, JobState::Pending, job) {
            return Some(job);
        }

        let mut newest = self.jobs(id, Queue::Files, JobState::Pending).rev().take(MAX_HEIR_DISTANCE);
        newest.find(|later| self.pending_file(id, *later).is_some_and(|file| file.begun_job == Some(job)))
    }

    /// Returns a job's place in the order of its folder.
    pub fn rank_of(&self, id: &AutomationId, job: u64) -> (u64, u64) {
        (self.pending_file(id, job).map_or(job, |file| file.rank), job)
    }

    /// Returns whether the file's job copies or moves it.
    pub fn is_to_be_delivered(&self, file: &PendingFile) -> bool {
        let has_job = |state| self.has_job(&file.id, Queue::Files, state, file.job);
        has_job(JobState::Pending) || has_job(JobState::GivenUp)
    }

    /// Returns whether new content at the name supersedes the file, because it only reserved that name.
    pub fn is_placeholder(&self, file: &PendingFile) -> bool {
        file.is_placeholder || file.version.size == 0 && self.wait_left_ms(file) > 0
    }

    /// Returns what is left of the automation's wait after the arrival.
    pub fn wait_left_ms(&self, file: &PendingFile) -> u64 {
        let after_seconds = self.automation(&file.id).map_or(0, |automation| automation.spec.after_seconds);
        (file.queued_at.0 + u64::from(after_seconds) * 1_000).saturating_sub(self.time().0)
    }

    /// Returns why the file's job must wait for a client, if it must.
    pub fn unfinished_rewrite(&self, file: &PendingFile) -> Option<&'static str> {
        match file.rewrite {
            Rewrite::Running(session) if self.live_session(session).is_some() => Some("the file is being written"),
            Rewrite::None => None,
            _ if file.is_placeholder => Some("the file is empty, and the upload of its content has not finished"),
            _ => None,
        }
    }
}
