//! The checks, job permit and bookkeeping that a session's operations share.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use flotilla_cluster::ActiveTransfer;
use flotilla_model::User;
use flotilla_vfs::GuardRef;
use tokio::sync::OwnedSemaphorePermit;

use super::Session;
use crate::connection::Job;
use crate::files::{FileError, OpenFile};

/// A running file operation. The session is not closed in the cluster until this is dropped.
pub(crate) struct Work {
    pub guard: GuardRef,
    /// Whether the operation creates a file in place, as an OPEN with EXCL does.
    pub makes_a_file: AtomicBool,
    _permit: OwnedSemaphorePermit,
    _job: Job,
}

impl Work {
    /// Records that the operation is about to create a file. `files` is the number of new files, and 0 has no effect.
    pub fn note_made(&self, files: u64) {
        self.makes_a_file.fetch_or(files > 0, Ordering::Relaxed);
    }
}

impl Session {
    /// Begins a file operation. Waits while the session runs too many, and fails if the session has ended.
    pub(crate) async fn begin_job(&self) -> Result<Work, FileError> {
        self.check()?;
        let job = self.connection.job();
        let permit = Arc::clone(&self.jobs).acquire_owned().await.map_err(|_| self.session_over_error())?;
        // Check again now that the job is counted and the wait is over. The session's end waits for every operation
        // that passes here.
        self.check()?;

        let makes_a_file = AtomicBool::new(false);
        Ok(Work { guard: Arc::clone(&self.guard), makes_a_file, _permit: permit, _job: job })
    }

    /// Begins cleanup work that continues even if the session is ended by force. Call it only while another operation
    /// of the session is running.
    pub(crate) async fn begin_cleanup(&self) -> Result<Work, FileError> {
        let _permit = Arc::clone(&self.jobs).acquire_owned().await.map_err(|_| self.session_over_error())?;
        Ok(Work {
            guard: self.lease_guard(),
            makes_a_file: AtomicBool::new(false),
            _permit,
            _job: self.connection.job(),
        })
    }

    /// Resets the idle time, and fails if the session has ended or the node's lease is over (protocol rule 2.3). Every
    /// request calls this, including reads that are answered from the cache.
    pub(crate) fn check(&self) -> Result<(), FileError> {
        self.connection.note_request();
        self.connection.gate().check().map_err(|reason| FileError::SessionOver(reason.to_string()))
    }

    pub(crate) fn session_over_error(&self) -> FileError {
        match self.connection.gate().check() {
            Err(reason) => FileError::SessionOver(reason.to_string()),
            Ok(()) => FileError::SessionOver("the session is ending".into()),
        }
    }

    /// Returns the user's current record. It fails once the user is deleted, even if the name exists again.
    pub(crate) fn user_record(&self) -> Result<Arc<User>, FileError> {
        let user = self.services.cluster.state().user(&self.username).cloned();
        user.filter(|user| user.incarnation == self.incarnation).ok_or_else(|| self.session_over_error())
    }

    /// Takes a permit for one open file or directory.
    pub(crate) fn take_handle(&self) -> Result<OwnedSemaphorePermit, FileError> {
        Arc::clone(&self.handles).try_acquire_owned().map_err(|_| FileError::TooManyHandles)
    }

    pub(crate) fn next_handle(&self) -> u64 {
        self.next_handle.fetch_add(1, Ordering::Relaxed)
    }

    /// Registers an open file, so that it is cleaned up if the session ends before its CLOSE.
    pub(crate) fn note_open(&self, number: u64, file: Arc<dyn OpenFile>) {
        self.open_files.lock().insert(number, file);
    }

    pub(crate) fn note_closed(&self, number: u64) {
        self.open_files.lock().remove(&number);
    }

    /// Returns the number of files that the client has open.
    pub fn open_files(&self) -> usize {
        self.open_files.lock().len()
    }

    /// Returns the session's active transfers, each with its handle's number. Downloads share the unsent bytes by size.
    pub(crate) fn transfers(&self) -> Vec<(u64, ActiveTransfer)> {
        let open = self.open_files.lock();
        let mut all = Vec::from_iter(open.iter().filter_map(|(number, file)| Some((*number, file.active()?))));
        let downloads = Vec::from_iter(all.iter_mut().filter(|(_, one)| !one.upload).map(|(_, one)| &mut one.size));
        let read: u128 = downloads.iter().map(|size| u128::from(**size)).sum();
        let sent = read.saturating_sub(self.bytes_unsent.load(Ordering::Relaxed).into());
        for size in downloads {
            *size = (u128::from(*size) * sent / read.max(1)) as u64;
        }
        all
    }

    /// Records that the front end has written `bytes` to the client's socket. Download rates follow these calls.
    pub fn note_sent(&self, bytes: usize) {
        let rest = |unsent: u64| (unsent > 0).then(|| unsent.saturating_sub(bytes as u64));
        if let Ok(unsent) = self.bytes_unsent.try_update(Ordering::Relaxed, Ordering::Relaxed, rest) {
            self.services.traffic.downloaded_bytes.fetch_add(unsent.min(bytes as u64), Ordering::Relaxed);
        }
    }

    /// Returns the rules that are in force for the session's user now.
    pub fn rules(&self) -> flotilla_model::Rules {
        self.state().user(self.username()).map(|user| user.rules.clone()).unwrap_or_default()
    }

    pub(crate) fn note_uploaded(&self, bytes: u64) {
        self.bytes_uploaded.fetch_add(bytes, Ordering::Relaxed);
        self.services.traffic.uploaded_bytes.fetch_add(bytes, Ordering::Relaxed);
        metrics::counter!("flotilla_bytes_uploaded_total").increment(bytes);
    }

    pub(crate) fn note_downloaded(&self, bytes: u64) {
        self.bytes_downloaded.fetch_add(bytes, Ordering::Relaxed);
        self.bytes_unsent.fetch_add(bytes, Ordering::Relaxed);
        metrics::counter!("flotilla_bytes_downloaded_total").increment(bytes);
    }
}
