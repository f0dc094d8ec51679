//! The checks, job permit and bookkeeping that a session's operations share.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, PoisonError};

use flotilla_cluster::ActiveTransfer;
use flotilla_model::Permission;
use flotilla_model::command::RecountCause;
use flotilla_vfs::{File, GuardRef, VfsError};
use tokio::sync::OwnedSemaphorePermit;

use super::{ReadOnly, Session};
use crate::connection::Job;
use crate::files::{Failure, OpenFile};
use crate::ledger::{AccountHandle, QuotaRefused};
use crate::open_inodes::OpenHere;
use crate::path::VPath;
use crate::rights::{self, Member, Rights};

/// A running operation. The session keeps its slots until this is dropped.
pub(crate) struct Work {
    pub guard: GuardRef,
    /// Whether the operation creates a file in place, as an OPEN with EXCL does.
    makes_a_file: AtomicBool,
    _permit: OwnedSemaphorePermit,
    _job: Job,
}

impl Work {
    /// Records that the operation charges this many files, which it is about to create.
    pub fn note_made(&self, files: u64) {
        self.makes_a_file.fetch_or(files > 0, Ordering::Relaxed);
    }
}

impl Session {
    /// Begins an operation. Checks the gate and the storage, and takes a job permit.
    pub(crate) async fn begin(&self) -> Result<Work, Failure> {
        self.check()?;
        let job = self.connection.job();
        let permit = Arc::clone(&self.jobs).acquire_owned().await.map_err(|_| self.over())?;
        // Check again now that the job is counted and the wait is over. The session's end waits for every operation
        // that passes here.
        self.check()?;
        self.storage.check()?;
        let makes_a_file = AtomicBool::new(false);
        Ok(Work { guard: Arc::clone(&self.guard), makes_a_file, _permit: permit, _job: job })
    }

    /// Begins cleanup work that a cut does not stop. Call it from within a job of the session.
    pub(crate) async fn begin_clearing_up(&self) -> Result<Work, Failure> {
        let _permit = Arc::clone(&self.jobs).acquire_owned().await.map_err(|_| self.over())?;
        Ok(Work {
            guard: self.lease_guard(),
            makes_a_file: AtomicBool::new(false),
            _permit,
            _job: self.connection.job(),
        })
    }

    /// Records a request and checks the gate (protocol rule 2.3). Every request passes here, including those that are
    /// answered without a job.
    pub(crate) fn check(&self) -> Result<(), Failure> {
        self.connection.note_request();
        self.connection.gate().check().map_err(|reason| Failure::SessionOver(reason.to_string()))
    }

    fn over(&self) -> Failure {
        match self.connection.gate().check() {
            Err(reason) => Failure::SessionOver(reason.to_string()),
            Ok(()) => Failure::SessionOver("the session is ending".into()),
        }
    }

    /// Returns the user's record from the local state. Added permissions apply at once, and revoked ones have already
    /// cut the session.
    pub(crate) fn user(&self) -> Result<Member, Failure> {
        let user = self.services.cluster.state().user(&self.username).cloned();
        let user = user.filter(|user| user.incarnation == self.incarnation).ok_or_else(|| self.over())?;
        Ok(Member::new(user, self.storage.storage.capability().case_folding))
    }

    pub(crate) fn account(&self) -> Result<Arc<AccountHandle>, Failure> {
        let account = self.account.lock().unwrap_or_else(PoisonError::into_inner).clone();
        account.ok_or_else(|| self.over())
    }

    pub(crate) fn failure(&self, error: VfsError) -> Failure {
        match error {
            VfsError::Stopped(_) => self.over(),
            VfsError::Made(after) => self.failure(*after),
            VfsError::NotFound => Failure::NotFound,
            VfsError::Exists => Failure::Exists,
            VfsError::Denied => Failure::Denied,
            VfsError::NotAllowed(right) => Failure::NotAllowed(right),
            other => Failure::Storage(other),
        }
    }

    pub(crate) fn quota_failure(&self, refused: QuotaRefused) -> Failure {
        match refused {
            QuotaRefused::Exceeded(text) => {
                self.services.ledger.request_recount(self.account_id, RecountCause::Refusal);
                Failure::QuotaExceeded(self.with_held(text))
            }
            QuotaRefused::Unavailable(text) => Failure::Unavailable(text),
            QuotaRefused::Stopped => self.over(),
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

    /// Takes a permit for one open file or directory.
    pub(crate) fn take_handle(&self) -> Result<OwnedSemaphorePermit, Failure> {
        Arc::clone(&self.handles).try_acquire_owned().map_err(|_| Failure::TooManyHandles)
    }

    /// Registers the inode of a newly opened file, so that its quota is not freed while it is open. Fails with
    /// `NotFound` if the file was removed meanwhile, because it may already be credited.
    pub(crate) async fn note_inode(
        &self,
        work: &Work,
        file: Arc<dyn File>,
    ) -> Result<(ReadOnly<dyn File>, OpenHere), Failure> {
        let here = self.services.open_inodes.enter(self.account_id, self.epoch(), file.inode());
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

    pub(crate) fn next_handle(&self) -> u64 {
        self.next_handle.fetch_add(1, Ordering::Relaxed)
    }

    /// Registers an open file, so that the session's end can abandon it.
    pub(crate) fn note_open(&self, number: u64, file: Arc<dyn OpenFile>) {
        self.open_files.lock().unwrap_or_else(PoisonError::into_inner).insert(number, file);
    }

    pub(crate) fn note_closed(&self, number: u64) {
        self.open_files.lock().unwrap_or_else(PoisonError::into_inner).remove(&number);
    }

    /// Returns the number of files that the client has open.
    pub fn open_files(&self) -> usize {
        self.open_files.lock().unwrap_or_else(PoisonError::into_inner).len()
    }

    /// Returns the session's active transfers.
    pub(crate) fn transfers(&self) -> Vec<ActiveTransfer> {
        let open = self.open_files.lock().unwrap_or_else(PoisonError::into_inner);
        open.values().filter_map(|file| file.active()).collect()
    }

    pub(crate) fn note_uploaded(&self, bytes: u64) {
        self.bytes_uploaded.fetch_add(bytes, Ordering::Relaxed);
        metrics::counter!("flotilla_bytes_uploaded_total").increment(bytes);
    }

    pub(crate) fn note_downloaded(&self, bytes: u64) {
        self.bytes_downloaded.fetch_add(bytes, Ordering::Relaxed);
        metrics::counter!("flotilla_bytes_downloaded_total").increment(bytes);
    }
}
