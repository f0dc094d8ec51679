//! Shows a user's interrupted uploads as files in stats and listings, and decides how an OPEN resumes them (protocol
//! section 11).

use std::collections::VecDeque;
use std::time::Duration;

use flotilla_model::{NotedUpload, State, UploadTarget};
use flotilla_vfs::{DirEntry, FileKind, FileStat, InodeName, VfsError};
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use super::Mount;
use crate::session::{Work, credited_inode};
use crate::{Continuation, FileError, Replacement, VPath};

/// How long the session remembers a file size that it reported to the client. A client requests the size just before it
/// resumes an upload.
const SHOWN_FOR: Duration = Duration::from_secs(600);
/// The maximum number of reported file sizes that a session remembers. It equals the limit on an account's records of
/// unfinished uploads.
const MAX_SHOWN: usize = 1_024;
const BARRIER_TIMEOUT: Duration = Duration::from_secs(5);

/// A size that was reported to the client, of either an interrupted upload or the stored file. A resuming client sends
/// only the bytes after that size.
#[derive(Clone, PartialEq)]
enum ShownSize {
    OfPart(String, u64),
    OfStored(u64),
}

/// The file sizes that were reported to the client for names with an unfinished upload.
#[derive(Default)]
pub(super) struct ShownSizes(Mutex<VecDeque<(UploadTarget, ShownSize, Instant)>>);

impl ShownSizes {
    fn all(&self) -> MutexGuard<'_, VecDeque<(UploadTarget, ShownSize, Instant)>> {
        let mut all = self.0.lock();
        all.retain(|(.., since)| since.elapsed() < SHOWN_FOR);
        all
    }

    pub fn any(&self, at: impl Fn(&UploadTarget) -> bool) -> bool {
        self.all().iter().any(|(target, ..)| at(target))
    }

    pub fn forget(&self, at: impl Fn(&UploadTarget) -> bool) {
        self.all().retain(|(target, ..)| !at(target));
    }

    fn get(&self, target: &UploadTarget) -> Option<ShownSize> {
        self.all().iter().find(|(other, ..)| other == target).map(|(_, size, _)| size.clone())
    }

    fn take(&self, target: &UploadTarget) -> Option<ShownSize> {
        let mut all = self.all();
        let at = all.iter().position(|(other, ..)| other == target)?;
        all.remove(at).map(|(_, size, _)| size)
    }

    fn add(&self, target: &UploadTarget, size: ShownSize) {
        self.take(target);
        let mut all = self.all();
        all.push_front((target.clone(), size, Instant::now()));
        all.truncate(MAX_SHOWN);
    }
}

/// How an OPEN without TRUNC treats an earlier, unfinished upload to the same name.
pub(crate) enum Resume {
    /// Nothing is resumed. The OPEN accesses the stored file or creates a new one.
    No,
    Part(NotedUpload),
    /// The interrupted upload was reported to the client as empty, so the client sends the whole file again.
    FromStart,
    /// The client must write the whole file. Resuming is unsafe, because the client may mistake an older file at this
    /// path for its interrupted upload. The value is the older file's size.
    OnlyWhole(u64),
}

/// Returns the error for a client that tries to read or rename an interrupted upload.
fn interrupted(length: u64) -> FileError {
    FileError::Invalid(format!("this is an interrupted upload, {length} bytes so far: resume it or remove it"))
}

impl Mount {
    /// Returns the unexpired records of the user's unfinished uploads whose target matches `at`, oldest first. If an
    /// uploading session's client is dead, first waits for that session to end.
    async fn current_notes(&self, at: impl Fn(&UploadTarget) -> bool) -> Vec<NotedUpload> {
        let notes = |state: &State| {
            self.own_notes(state, |noted| at(&noted.target) && !state.is_expired(self.account_id, noted))
        };
        if notes(&self.session.state()).iter().any(|noted| noted.writer != Some(self.session.id)) {
            // Another node may have just ended a note. Without a quorum the note counts, which is the safe side.
            let _ = self.session.services.cluster.barrier(BARRIER_TIMEOUT).await;
            self.session
                .await_dead_sessions(|state| {
                    notes(state).iter().filter_map(|noted| state.living_writer(noted)).collect()
                })
                .await;
        }
        notes(&self.session.state())
    }

    /// Returns whether stats and listings show the unfinished upload `noted` as a file. If so, it hides `stored`, the
    /// existing file at the same path.
    fn is_offered(&self, noted: &NotedUpload, stored: Option<&FileStat>) -> bool {
        let hides = |stored: &FileStat| stored.kind == FileKind::File && self.session.log_supports_replacements();
        self.session.state().living_writer(noted).is_none()
            && !noted.has_failed()
            && stored.map_or(noted.length > 0, hides)
    }

    /// Returns the stat to show the client for the interrupted upload `noted`. Returns `None` if the client should see
    /// `stored`, the existing file at `path`, instead. Remembers the size shown, because the client may resume at that
    /// offset.
    async fn show(
        &self,
        work: &Work,
        path: &VPath,
        noted: &NotedUpload,
        stored: Option<&FileStat>,
    ) -> Result<Option<FileStat>, FileError> {
        // curl asks for a download's size after its OPEN.
        let sent = self.client_path(path).to_log_string();
        let is_read = || self.session.transfers().iter().any(|(_, open)| !open.upload && open.path == sent);
        if !self.is_offered(noted, stored) || is_read() {
            stored.inspect(|stored| self.shown_sizes.add(&noted.target, ShownSize::OfStored(stored.size)));
            return Ok(None);
        }
        let owner = match stored {
            Some(stored) => stored.clone(),
            None => self
                .root
                .stat(path.parent().as_bytes(), true, &work.guard)
                .await
                .map_err(|error| self.failure(error))?,
        };
        self.shown_sizes.add(&noted.target, ShownSize::OfPart(noted.file.clone(), noted.length));
        let time = ((noted.modified.0 / 1_000).cast_signed(), 0);
        let (kind, size, inode) = (FileKind::File, noted.length, InodeName::default());
        Ok(Some(FileStat { kind, size, mode: 0o100_600, atime: time, mtime: time, links: 1, inode, ..owner }))
    }

    /// Returns the folder and name that an upload to `path` would write, following a final symlink. Returns `None` if
    /// no unfinished upload is known by that name.
    async fn followed_target(&self, work: &Work, path: &VPath) -> Result<Option<UploadTarget>, FileError> {
        if self.session.state().noted_uploads(self.account_id).is_empty() && !self.shown_sizes.any(|_| true) {
            return Ok(None);
        }
        self.noted_target(work, self.real_path(work, path).await.as_ref().unwrap_or(path)).await
    }

    pub(crate) async fn stored_at(
        &self,
        work: &Work,
        path: &VPath,
        follow: bool,
    ) -> Result<Option<FileStat>, FileError> {
        match self.root.stat(path.as_bytes(), follow, &work.guard).await {
            Err(VfsError::NotFound) => Ok(None),
            found => found.map(Some).map_err(|error| self.failure(error)),
        }
    }

    /// Returns the attributes of the interrupted upload at `path`, if the client should see one. Otherwise returns the
    /// result of the future `stat`.
    ///
    /// The search for uploads may wait for another session, and that session may complete its upload meanwhile. So
    /// `stat` runs only after the search.
    pub(crate) async fn or_kept(
        &self,
        work: &Work,
        path: &VPath,
        stat: impl Future<Output = Result<FileStat, FileError>>,
    ) -> Result<FileStat, FileError> {
        let Some(target) = self.followed_target(work, path).await? else { return stat.await };
        self.shown_sizes.take(&target);
        match (self.current_notes(|at| *at == target).await.pop(), stat.await) {
            (_, Ok(other)) if other.kind != FileKind::File => Ok(other),
            (Some(noted), found @ (Ok(_) | Err(FileError::NotFound))) => {
                self.show(work, path, &noted, found.as_ref().ok()).await?.map_or(found, Ok)
            }
            (_, found) => found,
        }
    }

    /// Replaces a `NotFound` with a clearer error if an interrupted upload has that path.
    pub(crate) async fn explain(&self, work: &Work, path: &VPath, failure: FileError) -> FileError {
        self.or_kept(work, path, async { Err(failure) })
            .await
            .map_or_else(|failure| failure, |kept| interrupted(kept.size))
    }

    /// Fails a download if the size that the client was given for `path` was that of an interrupted upload. The client
    /// would cut its copy of the stored file short.
    pub(crate) async fn check_readable(&self, work: &Work, path: &VPath) -> Result<(), FileError> {
        let Some(target) = self.followed_target(work, path).await? else { return Ok(()) };
        if self.own_notes(&self.session.state(), |noted| noted.target == target).is_empty() {
            return Ok(());
        }
        match self.shown_sizes.get(&target) {
            Some(ShownSize::OfPart(_, length)) => Err(interrupted(length)),
            _ => Ok(()),
        }
    }

    /// Returns the user's unfinished upload over the stored file that the last stat of `path` showed.
    pub(crate) async fn hidden_replacement(&self, work: &Work, path: &VPath) -> Result<Option<Replacement>, FileError> {
        let Some(target) = self.followed_target(work, path).await? else { return Ok(None) };
        let noted = self.own_notes(&self.session.state(), |noted| noted.target == target).pop();
        let has_failed = noted.is_some_and(|noted| noted.has_failed());
        let showed_stored = matches!(self.shown_sizes.get(&target), Some(ShownSize::OfStored(_)));
        Ok(showed_stored.then_some(if has_failed { Replacement::Failed } else { Replacement::Running }))
    }

    /// Returns the interrupted uploads of a folder, for its listing.
    pub(crate) async fn kept_in(&self, work: &Work, path: &VPath) -> Result<Vec<DirEntry>, FileError> {
        if self.own_notes(&self.session.state(), |_| true).is_empty() {
            return Ok(Vec::new());
        }
        let folder = self.root.folder_name(path.as_bytes(), &work.guard).await.map_err(|error| self.failure(error))?;
        let mut entries = Vec::<DirEntry>::new();
        for noted in self
            .current_notes(|at| at.folder == credited_inode(folder))
            .await
            .into_iter()
            .filter(|noted| !noted.has_failed())
        {
            let path = path.join(&noted.target.name);
            let shown = self.show(work, &path, &noted, self.stored_at(work, &path, false).await?.as_ref()).await?;
            entries.retain(|earlier| earlier.name != noted.target.name);
            entries.extend(shown.map(|stat| DirEntry { stat, name: noted.target.name }));
        }
        Ok(entries)
    }

    /// Forgets the size that the client was given for `path`.
    pub(crate) async fn forget_shown_size(&self, work: &Work, path: &VPath) -> Result<(), FileError> {
        let target = self.followed_target(work, path).await?;
        self.shown_sizes.forget(|at| Some(at) == target.as_ref());
        Ok(())
    }

    /// Decides whether an OPEN without TRUNC resumes an interrupted upload at `path`. Fails if the file size last
    /// reported to the client is outdated, because the client would write at the wrong offset.
    pub(crate) async fn to_resume(
        &self,
        work: &Work,
        path: &VPath,
        continues: Option<Continuation>,
    ) -> Result<Resume, FileError> {
        let Some(target) = self.followed_target(work, path).await? else { return Ok(Resume::No) };
        let noted = self.current_notes(|at| at.covers(&target)).await.pop();
        let stored = self.stored_at(work, path, true).await?;
        let old_size = stored.as_ref().map(|stored| stored.size);
        let otherwise = old_size
            .filter(|_| noted.is_some() && self.session.log_supports_replacements())
            .map_or(Resume::No, Resume::OnlyWhole);
        // The size stays known after a refusal, because a client may repeat its request without asking again.
        let shown = if continues.is_some() { self.shown_sizes.get(&target) } else { self.shown_sizes.take(&target) };
        match (shown, noted.filter(|noted| self.is_offered(noted, stored.as_ref()))) {
            (Some(shown), Some(noted)) if shown == ShownSize::OfPart(noted.file.clone(), noted.length) => {
                Ok(if noted.length == 0 { Resume::FromStart } else { Resume::Part(noted) })
            }
            // A client that has never seen the part's size cannot know which bytes are missing.
            (None, Some(_)) if continues == Some(Continuation::End(None)) => Err(FileError::CannotResume),
            (None, Some(noted)) if noted.length > 0 => Ok(Resume::Part(noted)),
            (shown, _) if shown.is_none() || shown == old_size.map(ShownSize::OfStored) => Ok(otherwise),
            _ => Err(FileError::UploadTaken),
        }
    }
}
