//! Finds the files that jobs wait for, and tells those jobs of a client that writes to the name (protocol rule 23.8).

use std::sync::Arc;

use flotilla_model::command::{AutomationCommand, AutomationStep, FileStep};
use flotilla_model::{Command, FilePlace, Loss, PendingFile, Rewrite};
use flotilla_vfs::{FileStat, InodeName};
use futures::future::join_all;

use crate::events::file_trail::has_changed_since;
use crate::session::mount::{Mount, pending_files_at};
use crate::storages::breaks::may_be_copy;
use crate::{FileError, VPath};

fn has_inode(file: &PendingFile, stored: &FileStat) -> bool {
    stored.inode == InodeName { inode: file.version.inode, birth_ns: file.version.birth_ns }
}

impl Mount {
    pub(crate) fn pending_files(&self, path: &VPath) -> Vec<Arc<PendingFile>> {
        pending_files_at(&self.session.state(), self.location(), path)
    }

    /// Returns whether the file at `path` would have to be kept if it were replaced now.
    pub(crate) fn must_keep(&self, path: &VPath, stored: &FileStat) -> bool {
        self.jobs_that_need(path, stored).iter().any(|file| file.kept_as.is_none())
    }

    /// Returns the jobs whose file is the one at `path`.
    pub(crate) fn jobs_that_need(&self, path: &VPath, stored: &FileStat) -> Vec<Arc<PendingFile>> {
        let state = self.session.state();
        let mut files = self.pending_files(path);
        files.retain(|file| {
            let is_same_file = has_inode(file, stored) || may_be_copy(&state, self.location(), file.job, stored);
            let is_stored = is_same_file && (file.version.size == stored.size || file.loss == Loss::Edit);
            is_stored && file.is_at_name() && state.is_to_be_delivered(file) && !state.is_placeholder(file)
        });
        files
    }

    /// Returns whether one of the [`Self::jobs_that_need`] a file is really for that file. On a copy of the storage only
    /// the history can tell.
    pub(crate) async fn is_job_for(&self, file: &PendingFile, stored: &FileStat) -> bool {
        if has_inode(file, stored) {
            return true;
        }

        let state = self.session.state();
        let history = self.session.services.history();
        let Some(event) = history.get(&state, file.job).await else { return false };
        !has_changed_since(&history, &state, &event).await
    }

    /// Makes the jobs of the file at `path` wait until [`Self::end_rewrite`].
    pub(crate) async fn begin_rewrite(&self, path: &VPath) -> Result<(), FileError> {
        let mut files = self.pending_files(path);
        files.retain(|file| file.is_at_name() && self.is_same_place(file, path));
        self.log_file_step(&files, FileStep::BeginWrite(self.session.id)).await.map(drop)
    }

    /// Call this after the upload's event is logged, because that event supersedes a placeholder.
    pub(crate) async fn end_rewrite(&self, path: &VPath, has_failed: bool) {
        let session = self.session.id;
        let mut files = self.pending_files(path);
        files.retain(|file| file.rewrite == Rewrite::Running(session));

        // Another handle of this session goes on writing.
        if files.is_empty() || self.has_upload_to(path) {
            return;
        }

        // An error means that the session is over, which ends the wait too.
        let _ = self.log_file_step(&files, FileStep::EndWrite { session, has_failed }).await;
    }

    fn is_same_place(&self, file: &PendingFile, path: &VPath) -> bool {
        self.folds_case() || file.place == FilePlace::new(self.location(), path.as_bytes())
    }

    /// Logs a step for each file, and returns whether any of their jobs was still there.
    pub(crate) async fn log_file_step(&self, files: &[Arc<PendingFile>], step: FileStep) -> Result<bool, FileError> {
        let mut submissions = Vec::new();
        for file in files {
            let command = AutomationCommand { id: file.id.clone(), step: AutomationStep::File { job: file.job, step } };
            submissions.push(self.session.submit(Command::Automation(Box::new(command))));
        }

        let mut is_accepted = false;
        for submitted in join_all(submissions).await {
            is_accepted |= submitted?.reply.is_ok();
        }
        Ok(is_accepted)
    }
}
