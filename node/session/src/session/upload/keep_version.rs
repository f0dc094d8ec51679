//! Keeps a file for its job before a client replaces it (protocol rule 23.9).
//!
//! The version gets a second, hidden name in its folder. The file never loses its own name before the replacement takes
//! it, so nothing must be undone after a failure. The job removes the second name.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use flotilla_model::command::FileStep;
use flotilla_model::{Loss, PendingFile, Permission};
use flotilla_vfs::{Durability, FileStat, InodeName, VfsError};
use futures::FutureExt;
use futures::future::BoxFuture;

use super::stage::stage_copy;
use crate::rules::rights::{RightsGuard, allows};
use crate::session::Work;
use crate::session::mount::{Change, Mount, RenameGuard, side_path};
use crate::session::resume::BARRIER_TIMEOUT;
use crate::{FileError, VPath};

impl Mount {
    /// Keeps the file at `path` if a job needs it. Fails if it cannot be kept, for example without room in the quota.
    ///
    /// The future is boxed, because a copy is an upload, whose publishing calls this.
    pub(crate) fn keep_for_jobs<'a>(
        &'a self,
        work: &'a Work,
        path: &'a VPath,
        loss: Loss,
    ) -> BoxFuture<'a, Result<(), FileError>> {
        async move {
            if self.session.is_automation || self.pending_files(path).is_empty() {
                return Ok(());
            }
            let Some(stored) = self.stored_at(work, path, false).await? else { return Ok(()) };

            // The jobs of one event share a side name.
            let mut jobs = self.jobs_that_need(path, &stored);
            jobs.retain(|file| file.kept_as.is_none() || file.loss != loss);
            for same_event in jobs.chunk_by(|one, other| one.job == other.job) {
                if self.is_job_for(&same_event[0], &stored).await {
                    self.keep(work, path, &stored, same_event, loss).await?;
                }
            }
            Ok(())
        }
        .boxed()
    }

    async fn keep(
        &self,
        work: &Work,
        path: &VPath,
        stored: &FileStat,
        jobs: &[Arc<PendingFile>],
        loss: Loss,
    ) -> Result<(), FileError> {
        let change = self.begin_change(work).await?;
        let side = side_path(path, jobs[0].side_mark());
        let added = self.add_name(&change, path, &side, (stored, jobs[0].version.size), loss).await;
        let InodeName { inode, birth_ns } = match added {
            // A job has just taken the file.
            Err(FileError::NotFound) => return Ok(()),
            added => added?,
        };

        if self.log_file_step(jobs, FileStep::Keep { inode, birth_ns, loss }).await? {
            return Ok(());
        }
        self.remove_kept(&change, &side).await
    }

    /// Like [`Self::keep_for_jobs`], before a rename onto `path`.
    pub(crate) async fn keep_before_rename(&self, work: &Work, path: &VPath) -> Result<(), FileError> {
        // A rename logs nothing before it acts, so a node that lags would miss the job.
        if self.delivers_files() {
            let caught_up = self.session.services.cluster.barrier(BARRIER_TIMEOUT).await;
            caught_up.map_err(|why| FileError::Unavailable(why.to_string()))?;
        }
        self.keep_for_jobs(work, path, Loss::Name).await
    }

    /// Like [`Self::keep_for_jobs`], before an upload begins that replaces the file. A copy needs no room for a third
    /// version then.
    pub(crate) async fn keep_before_upload(&self, work: &Work, path: &VPath) -> Result<(), FileError> {
        if self.can_link() || !allows(&self.user()?, &path.parent(), Permission::Overwrite) {
            return Ok(());
        }
        self.keep_for_jobs(work, path, Loss::None).await
    }

    /// Like [`Self::keep_for_jobs`], before a write or a truncation in place that begins at `offset`.
    pub(crate) async fn keep_before_edit(
        &self,
        work: &Work,
        path: &VPath,
        offset: u64,
        loss: Loss,
    ) -> Result<(), FileError> {
        let is_at_risk = || {
            let is_hit = |file: &Arc<PendingFile>| file.is_at_name() && file.loss != loss && offset < file.version.size;
            let state = self.session.state();
            self.pending_files(path).iter().any(|file| is_hit(file) && state.is_to_be_delivered(file))
        };
        if !is_at_risk() {
            return Ok(());
        }

        // A client sends many writes at once, and only the first makes the copy.
        let _alone = self.upload.keeping.lock().await;
        if is_at_risk() { self.keep_for_jobs(work, path, loss).await } else { Ok(()) }
    }

    /// Like [`Self::keep_for_jobs`], if the removal makes way for one of the session's last uploads. WinSCP, lftp and
    /// Spring Integration remove the old file before they rename the new one.
    pub(crate) async fn keep_before_removal(&self, work: &Work, path: &VPath) -> Result<(), FileError> {
        let Some(successor) = self.successor_of(path) else { return Ok(()) };
        if self.pending_files(path).is_empty() {
            return Ok(());
        }

        // A client that has renamed its upload already takes that file back.
        if self.stored_at(work, &successor, false).await?.is_none() {
            return Ok(());
        }
        self.keep_for_jobs(work, path, Loss::Name).await
    }

    /// Removes a kept version, and frees its quota.
    pub(crate) async fn remove_kept(&self, change: &Change<'_>, side: &VPath) -> Result<(), FileError> {
        let measuring = change.account.begin_capture();
        let durability = self.config().durability;
        let removed = change.root().remove(side.as_bytes(), self.session.epoch(), durability, &change.guard).await;

        match self.credit_taken(change.account.clone(), measuring, removed.map(Some)).await {
            Err(FileError::NotFound) => Ok(()),
            removed => removed,
        }
    }

    fn can_link(&self) -> bool {
        !self.root.has_versions() && self.has_hard_links()
    }

    /// Gives the file's content the name `side`, and returns the inode there. `size` is that of the version.
    async fn add_name(
        &self,
        change: &Change<'_>,
        path: &VPath,
        side: &VPath,
        (file, size): (&FileStat, u64),
        loss: Loss,
    ) -> Result<InodeName, FileError> {
        if self.stored_at(change, side, false).await?.is_none() {
            let is_linked = loss == Loss::Name && self.can_link() && self.link(change, path, side).await;
            if !is_linked {
                self.copy(change, path, side, file).await?;
            }
        }

        let kept = self.stored_at(change, side, false).await?.ok_or(FileError::NotFound)?;
        if kept.size == size {
            return Ok(kept.inode);
        }
        self.remove_kept(change, side).await?;
        Err(VfsError::BeingWritten.into())
    }

    /// The link needs no charge, because the replacement frees no quota while the old file has another name.
    async fn link(&self, change: &Change<'_>, path: &VPath, side: &VPath) -> bool {
        let guard = RenameGuard::guard(self, change, change.guard.clone());
        let linked = change.root().hard_link(path.as_bytes(), side.as_bytes(), Durability::Close, &guard).await;

        // The first name may be removed and credited at the same moment (protocol rule 6.4).
        change.account.mark();
        linked.is_ok()
    }

    async fn copy(&self, change: &Change<'_>, path: &VPath, side: &VPath, file: &FileStat) -> Result<(), FileError> {
        let opened = self.root.open(path.as_bytes(), &change.guard).await.map_err(|error| self.failure(error))?;
        if opened.inode() != file.inode {
            return Err(FileError::NotFound);
        }

        let rights = RightsGuard::new(&change.guard, self.user()?.unrestricted(), &[]);
        let upload = stage_copy(self, change, &rights, side, file, false).await?;
        upload.is_kept_version.store(true, Ordering::Release);

        let copied = async {
            upload.copy_with_times(self, change, &*opened, file).await?;
            upload.close(self, change).await
        };
        let copied = upload.end_on_error(self, copied.await).await;
        upload.remove_handle(self).await;
        copied
    }
}
