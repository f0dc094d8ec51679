//! Finds and removes the Raft log's records of unfinished uploads ("notes"). See protocol section 11.

use std::time::Duration;

use flotilla_model::command::NoteStep;
use flotilla_model::{NotedUpload, ReplacedFile, State, UploadOrigin, UploadTarget};
use flotilla_vfs::{FileStat, InodeName, VfsError};

use super::Resumes;
use crate::session::{Work, credited_inode};
use crate::{FileError, VPath};

pub(crate) const BARRIER_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) fn target_of(folder: InodeName, path: &VPath) -> UploadTarget {
    UploadTarget { folder: credited_inode(folder), name: path.name().to_vec() }
}

pub(crate) fn replaced_file(stored: &FileStat) -> ReplacedFile {
    ReplacedFile { inode: credited_inode(stored.inode), size: stored.size, modified: stored.mtime }
}

impl Resumes<'_> {
    pub(crate) fn own_notes(&self, state: &State, is_meant: impl Fn(&NotedUpload) -> bool) -> Vec<NotedUpload> {
        let is_own = |noted: &&NotedUpload| {
            let is_draft = noted.origin != UploadOrigin::AppendQueue;
            is_draft
                && noted.incarnation == self.mount.session.incarnation
                && noted.username == self.mount.session.username
        };
        state
            .noted_uploads(self.mount.account_id)
            .iter()
            .filter(is_own)
            .filter(|noted| is_meant(noted))
            .cloned()
            .collect()
    }

    /// Returns whether this session's protocol knows of a draft. The portal's drafts exist only for their tag.
    pub(crate) fn sees(&self, noted: &NotedUpload) -> bool {
        noted.tag().is_some() == self.mount.session.is_http()
    }

    /// Returns the folder and name that an upload to `path` would write, following a final symlink. Returns `None` if
    /// no unfinished upload is known by that name.
    pub(super) async fn followed_target(&self, work: &Work, path: &VPath) -> Result<Option<UploadTarget>, FileError> {
        if self.mount.session.state().noted_uploads(self.mount.account_id).is_empty()
            && !self.shown_sizes().any(|_| true)
        {
            return Ok(None);
        }
        self.noted_target(work, self.mount.real_path(work, path).await.as_ref().unwrap_or(path)).await
    }

    /// Resolves `path` to the folder and file name by which records of unfinished uploads identify it. Returns `None`,
    /// without accessing the storage, if no known upload has that file name.
    async fn noted_target(&self, work: &Work, path: &VPath) -> Result<Option<UploadTarget>, FileError> {
        let is_named = |target: &UploadTarget| target.name == path.name();
        if !self.shown_sizes().any(is_named)
            && self.own_notes(&self.mount.session.state(), |noted| is_named(&noted.target)).is_empty()
        {
            return Ok(None);
        }
        self.target_at(work, path).await
    }

    /// Returns `None` if the path has no folder.
    pub(crate) async fn target_at(&self, work: &Work, path: &VPath) -> Result<Option<UploadTarget>, FileError> {
        match self.mount.root.folder_name(path.parent().as_bytes(), &work.guard).await {
            Ok(folder) => Ok(Some(target_of(folder, path))),
            Err(VfsError::NotFound | VfsError::NotDirectory) => Ok(None),
            Err(error) => Err(self.mount.failure(error)),
        }
    }

    /// Ends the unfinished uploads to a path that has got a new file, so that none is resumed with other content.
    pub(crate) async fn end_notes_at(&self, work: &Work, path: &VPath) -> Result<(), FileError> {
        self.end_own_notes_at(work, path).await?;

        let Some(target) = self.target_with_part(work, path).await? else { return Ok(()) };
        self.fail_parts(&target, |_| true).await
    }

    /// Forgets the user's unfinished uploads to a path. Returns whether one was interrupted and had data to resume.
    pub(crate) async fn end_own_notes_at(&self, work: &Work, path: &VPath) -> Result<bool, FileError> {
        let Some(target) = self.noted_target(work, path).await? else { return Ok(false) };
        self.end_notes(|at| at.covers(&target), |_| true).await
    }

    /// Like [`Self::end_own_notes_at`], for an upload that only begins. It spares the drafts that it does not see.
    pub(crate) async fn end_earlier_notes_at(&self, work: &Work, path: &VPath) -> Result<(), FileError> {
        let Some(target) = self.noted_target(work, path).await? else { return Ok(()) };
        self.end_notes(|at| at.covers(&target), |noted| self.sees(noted)).await.map(drop)
    }

    /// Removes the Raft log records and partial files of the user's unfinished uploads. The predicate `at` selects the
    /// uploads by destination, and `is_meant` among those.
    ///
    /// Returns whether any removed upload was interrupted and had data that this session could resume.
    pub(crate) async fn end_notes(
        &self,
        at: impl Fn(&UploadTarget) -> bool,
        is_meant: impl Fn(&NotedUpload) -> bool,
    ) -> Result<bool, FileError> {
        self.shown_sizes().forget(&at);
        let state = self.mount.session.state();
        let notes = self.own_notes(&state, |noted| at(&noted.target) && is_meant(noted));
        for noted in &notes {
            self.forget_note(&noted.file).await?;
            if noted.has_file() && !noted.has_failed() {
                self.mount.delete_part(&noted.file).await?;
            }
        }
        Ok(notes.iter().any(|noted| noted.length > 0 && self.sees(noted) && state.living_writer(noted).is_none()))
    }

    async fn forget_note(&self, file: &str) -> Result<(), FileError> {
        self.mount.note(file, NoteStep::Forget).await?;

        // A note gets another name when it fails. This node may have learnt of that only with the command above.
        let failed = NotedUpload::failed_name(file);
        if !self.own_notes(&self.mount.session.state(), |noted| noted.file == failed).is_empty() {
            self.mount.note(&failed, NoteStep::Forget).await?;
        }
        Ok(())
    }
}
