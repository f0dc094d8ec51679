//! The steps that all operations on a mount share: beginning, authorizing, and converting errors.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use flotilla_model::Permission;
use flotilla_model::command::RecountCause;
use flotilla_vfs::{File, VfsError};

use super::{Mount, ReadOnly};
use crate::files::FileError;
use crate::files::path::VPath;
use crate::ledger::QuotaError;
use crate::ledger::open_inodes::InodeHandle;
use crate::rules::rights::{self, RightsGuard, StorageUser};
use crate::session::Work;

impl Mount {
    /// Begins an operation. It fails if the session has ended or the storage is not usable.
    pub(crate) async fn begin(&self) -> Result<Work, FileError> {
        let work = self.session.begin_job().await?;
        self.check_storage().map(|()| work)
    }

    pub(crate) fn check_storage(&self) -> Result<(), FileError> {
        Ok(self.storage.check()?)
    }
    /// Returns the user's current record from the local state, so that added permissions apply at once. Revoking a
    /// permission ends the session instead.
    pub(crate) fn user(&self) -> Result<StorageUser, FileError> {
        let user = self.real_user()?;
        Ok(if self.session.is_automation { user.unrestricted() } else { user })
    }

    /// Like [`Self::user`], with the user's permissions even in an automation's session.
    pub(crate) fn real_user(&self) -> Result<StorageUser, FileError> {
        let user = StorageUser::new(self.session.user_record()?, self.folds_case());
        Ok(user.in_mount(self.at.clone(), self.read_only).narrowed_to(self.session.connection.link.get().cloned()))
    }

    /// Returns whether the storage ignores case.
    pub(crate) fn folds_case(&self) -> bool {
        self.storage.storage.capability().case_folding
    }

    pub(crate) fn failure(&self, error: VfsError) -> FileError {
        self.storage.uploads.note_failure(&error);
        match error {
            VfsError::Stopped(_) => self.session.session_over_error(),
            VfsError::Made(after) => self.failure(*after),
            VfsError::NotFound => FileError::NotFound,
            VfsError::Exists => FileError::Exists,
            VfsError::Denied => FileError::Denied,
            VfsError::NotAllowed(right) => FileError::NotAllowed(right),
            other => FileError::Storage(other),
        }
    }

    pub(crate) fn quota_failure(&self, refused: QuotaError) -> FileError {
        match refused {
            QuotaError::Exceeded(text) => {
                self.session.services.ledger.request_recount(self.account_id, RecountCause::Refusal);
                FileError::QuotaExceeded(self.with_held(text))
            }
            QuotaError::Unavailable(text) => FileError::Unavailable(text),
            QuotaError::Stopped => self.session.session_over_error(),
        }
    }

    /// Extends the quota error message `text` with the total size of removed files that are still open, and so still
    /// use quota.
    fn with_held(&self, text: String) -> String {
        match self.account().map_or(0, |account| account.held_bytes()) {
            0 => text,
            bytes => {
                format!("{text}; {bytes} bytes of removed files are still open here and free once they are closed")
            }
        }
    }

    /// Checks the `needed` permissions in the folder that the client named. Returns a guard with which the storage
    /// checks them again after resolving symlinks.
    pub(crate) fn authorize(
        &self,
        work: &Work,
        folder: &VPath,
        needed: &[Permission],
    ) -> Result<Arc<RightsGuard>, FileError> {
        let user = self.user()?;
        rights::require(&user, folder, needed)?;
        Ok(RightsGuard::new(&work.guard, user, needed))
    }

    /// Like [`Self::authorize`], for operations whose path the storage does not resolve. It resolves `folder` now, and
    /// checks the result too.
    pub(crate) async fn authorize_resolved(
        &self,
        work: &Work,
        folder: &VPath,
        needed: &[Permission],
    ) -> Result<(), FileError> {
        self.authorize(work, folder, needed)?;
        let user = self.user()?;
        if !rights::differ_by_folder(&user) || folder.is_root() {
            return Ok(());
        }
        rights::require(&user, &self.real_path(work, folder).await?, needed)
    }

    /// Registers the inode of a newly opened file, so that its quota is not freed while it is open. Fails with
    /// `NotFound` if the file was removed meanwhile, because its quota may already be freed.
    pub(crate) async fn note_inode(
        &self,
        work: &Work,
        file: Arc<dyn File>,
    ) -> Result<(ReadOnly<dyn File>, InodeHandle), FileError> {
        Ok(self.note_inode_and_stat(work, file).await?.0)
    }

    /// Like [`Self::note_inode`], and also returns the file's attributes.
    pub(crate) async fn note_inode_and_stat(
        &self,
        work: &Work,
        file: Arc<dyn File>,
    ) -> Result<((ReadOnly<dyn File>, InodeHandle), flotilla_vfs::FileStat), FileError> {
        let here = self.session.services.open_inodes.enter(self.account_id, self.session.epoch(), file.inode());
        let stat = file.stat(&work.guard).await.map_err(|error| self.failure(error))?;
        if stat.links == 0 {
            return Err(FileError::NotFound);
        }
        here.inode().observe_size(stat.size);
        if work.makes_a_file.swap(false, Ordering::Relaxed) && stat.size == 0 {
            here.inode().set_created_locally();
        }
        Ok(((ReadOnly::new(file), here), stat))
    }
}
