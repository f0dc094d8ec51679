//! The steps that all operations on a mount share: beginning, authorizing, and converting errors.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use flotilla_model::Permission;
use flotilla_model::command::RecountCause;
use flotilla_vfs::{File, VfsError};

use super::{Mount, ReadOnly};
use crate::files::Failure;
use crate::ledger::{AccountHandle, QuotaError};
use crate::open_inodes::OpenHere;
use crate::path::VPath;
use crate::rights::{self, Member, Rights};
use crate::session::Work;

impl Mount {
    /// Begins an operation. It fails if the session has ended or the storage is not usable.
    pub(crate) async fn begin(&self) -> Result<Work, Failure> {
        let work = self.session.begin_job().await?;
        self.storage.check()?;
        Ok(work)
    }
    /// Returns the user's record from the local state. Added permissions apply at once, and revoked ones have already
    /// cut the session.
    pub(crate) fn user(&self) -> Result<Member, Failure> {
        Ok(Member::new(self.session.user_record()?, self.storage.storage.capability().case_folding))
    }

    pub(crate) fn account(&self) -> Result<Arc<AccountHandle>, Failure> {
        let account = self.account.lock().clone();
        account.ok_or_else(|| self.session.over())
    }

    pub(crate) fn failure(&self, error: VfsError) -> Failure {
        match error {
            VfsError::Stopped(_) => self.session.over(),
            VfsError::Made(after) => self.failure(*after),
            VfsError::NotFound => Failure::NotFound,
            VfsError::Exists => Failure::Exists,
            VfsError::Denied => Failure::Denied,
            VfsError::NotAllowed(right) => Failure::NotAllowed(right),
            other => Failure::Storage(other),
        }
    }

    pub(crate) fn quota_failure(&self, refused: QuotaError) -> Failure {
        match refused {
            QuotaError::Exceeded(text) => {
                self.session.services.ledger.request_recount(self.account_id, RecountCause::Refusal);
                Failure::QuotaExceeded(self.with_held(text))
            }
            QuotaError::Unavailable(text) => Failure::Unavailable(text),
            QuotaError::Stopped => self.session.over(),
        }
    }

    /// Appends the size of removed files that are still open to a quota error.
    fn with_held(&self, text: String) -> String {
        match self.account().map_or(0, |account| account.held_bytes()) {
            0 => text,
            bytes => {
                format!("{text}; {bytes} bytes of removed files are still open here and free once they are closed")
            }
        }
    }

    /// Requires the `needed` permissions in the folder that the client named. Returns the guard that requires them in
    /// the resolved folder too.
    pub(crate) fn authorize(&self, work: &Work, folder: &VPath, needed: &[Permission]) -> Result<Arc<Rights>, Failure> {
        let user = self.user()?;
        rights::demand(&user, folder, needed)?;
        Ok(Rights::new(&work.guard, user, needed))
    }

    /// Like [`Self::authorize`], for operations whose path the storage does not resolve. It resolves `folder` now, and
    /// checks the result too.
    pub(crate) async fn authorize_led_to(
        &self,
        work: &Work,
        folder: &VPath,
        needed: &[Permission],
    ) -> Result<(), Failure> {
        self.authorize(work, folder, needed)?;
        let user = self.user()?;
        if !rights::differ_by_folder(&user) || folder.is_root() {
            return Ok(());
        }
        rights::demand(&user, &self.real_path(work, folder).await?, needed)
    }

    /// Registers the inode of a newly opened file, so that its quota is not freed while it is open. Fails with
    /// `NotFound` if the file was removed meanwhile, because it may already be credited.
    pub(crate) async fn note_inode(
        &self,
        work: &Work,
        file: Arc<dyn File>,
    ) -> Result<(ReadOnly<dyn File>, OpenHere), Failure> {
        let here = self.session.services.open_inodes.enter(self.account_id, self.session.epoch(), file.inode());
        let stat = file.stat(&work.guard).await.map_err(|error| self.failure(error))?;
        if stat.links == 0 {
            return Err(Failure::NotFound);
        }
        here.inode().found(stat.size);
        if work.makes_a_file.swap(false, Ordering::Relaxed) && stat.size == 0 {
            here.inode().made_here();
        }
        Ok((ReadOnly::new(file), here))
    }
}
