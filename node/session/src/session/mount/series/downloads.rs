//! Opens the next file of a listing ahead of time, while a client downloads the files in order (protocol rule 13.9).

use std::sync::Arc;

use flotilla_model::LogIndex;
use flotilla_vfs::{DirEntry, File, FileKind, GuardRef, VfsResult};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::files::path::VPath;
use crate::session::mount::Mount;

/// The maximum bytes of file names that a session retains from a listing. Files beyond that are not opened in advance.
const MAX_LISTED_BYTES: usize = 256 << 10;

/// The task, if any, that opens the next file before the client requests it. Dropping the set aborts the task.
type OpenAheadTask = JoinSet<VfsResult<Arc<dyn File>>>;

/// The session's latest folder listing and the client's position in it, used to predict the next download.
#[derive(Default)]
pub(super) struct DownloadSeries {
    folder: Option<VPath>,
    /// The file names in listing order, each terminated by a NUL.
    names: Vec<u8>,
    last: Option<Download>,
}

/// The session's most recent download of a file from its latest folder listing.
struct Download {
    at: Instant,
    /// The Raft log index of the account's latest activity when the download began. If that index changes, another
    /// session may have logged in.
    activity: LogIndex,
    /// The offset of the next name in `DownloadSeries::names`.
    next: usize,
    /// The task that opens the next file.
    opening: OpenAheadTask,
}

impl DownloadSeries {
    fn name_at(&self, start: usize) -> Option<&[u8]> {
        self.names[start..].split(|byte| *byte == 0).next().filter(|name| !name.is_empty())
    }

    fn start_of(&self, wanted: &[u8]) -> Option<usize> {
        let mut start = 0;
        while let Some(name) = self.name_at(start) {
            if name == wanted {
                return Some(start);
            }
            start += name.len() + 1;
        }
        None
    }
}

impl Mount {
    pub(crate) fn note_listing(&self, folder: &VPath) {
        // A `pre-download` hook may put the file in place, so it must run before the open.
        let asks_hook = self.config().actions.as_ref().is_some_and(|all| all.on.contains("pre-download"));
        if self.has_series() && !asks_hook {
            self.series().downloads = DownloadSeries { folder: Some(folder.clone()), ..DownloadSeries::default() };
        }
    }

    pub(crate) fn note_listed(&self, folder: &VPath, entries: &[DirEntry]) {
        let listed = &mut self.series().downloads;
        if listed.folder.as_ref() == Some(folder) && listed.names.len() < MAX_LISTED_BYTES {
            let files = entries.iter().filter(|entry| entry.stat.kind == FileKind::File);
            listed.names.extend(files.flat_map(|entry| entry.name.iter().chain(&[0])));
        }
    }

    /// Drops the file that was opened in advance for the next download. Call it before and after each change to the
    /// storage, which may make that file stale.
    pub(crate) fn end_download_series(&self) {
        self.series().downloads.last = None;
    }

    /// Opens a file for reading, and uses the one opened ahead if it matches and is still valid. `guard` must allow
    /// downloads from the folder.
    pub(crate) async fn open_to_read(&self, path: &VPath, guard: &GuardRef) -> VfsResult<Arc<dyn File>> {
        if let Some(mut opening) = self.note_download(path, guard)
            && let Some(Ok(Ok(file))) = opening.join_next().await
        {
            return Ok(file);
        }
        self.root.open(path.as_bytes(), guard).await
    }

    /// Records a download, and returns the task that opened its file in advance, if any. Once the client has opened two
    /// consecutive files of the listing, also starts opening the next file.
    fn note_download(&self, path: &VPath, guard: &GuardRef) -> Option<OpenAheadTask> {
        let listed = &mut self.series().downloads;
        let last = listed.last.take();
        let folder = listed.folder.clone().filter(|folder| *folder == path.parent())?;
        let activity = self.activity_if_alone()?;
        let neighbour = last.filter(|last| listed.name_at(last.next) == Some(path.name()));
        let start = neighbour.as_ref().map(|last| last.next).or_else(|| listed.start_of(path.name()))?;
        let before = neighbour.filter(|last| last.activity == activity && self.follows(last.at));
        let (at, next, mut opening) = (Instant::now(), start + path.name().len() + 1, OpenAheadTask::new());
        if let Some(name) = listed.name_at(next).filter(|_| before.is_some()) {
            let (root, path, guard) = (self.root.clone(), folder.join(name), Arc::clone(guard));
            opening.spawn(async move { root.open(path.as_bytes(), &guard).await });
        }
        listed.last = Some(Download { at, activity, next, opening });
        Some(before?.opening)
    }
}
