//! The failure state of a file that is being written.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use flotilla_model::FileStatus;

use crate::files::FileError;

/// Remembers the first failed write or sync, so that every later CLOSE fails (promise P5). The storage reports lost
/// data only once.
#[derive(Default)]
pub(crate) struct UploadState {
    failure: OnceLock<(String, FileStatus)>,
    is_storage_at_fault: AtomicBool,
}

impl UploadState {
    /// Records a failure, unless one is already recorded.
    pub fn fail(&self, why: impl ToString) {
        self.failure.get_or_init(|| (why.to_string(), FileStatus::Failed));
    }

    /// Marks the upload as failed if `outcome` is an error, and returns `outcome`. Ignores [`FileError::SessionOver`],
    /// since the data written so far stays valid.
    pub fn note<T>(&self, outcome: Result<T, FileError>) -> Result<T, FileError> {
        match &outcome {
            Ok(_) | Err(FileError::SessionOver(_)) => {}
            Err(FileError::QuotaExceeded(text)) => _ = self.failure.set((text.clone(), FileStatus::QuotaExceeded)),
            Err(failure) => self.fail_with(failure),
        }
        outcome
    }

    /// Like [`Self::fail`], and also records whether the storage is at fault.
    pub fn fail_with(&self, failure: &FileError) {
        self.failure.get_or_init(|| {
            self.is_storage_at_fault.store(failure.is_storage_fault(), Ordering::Release);
            (failure.to_string(), FileStatus::Failed)
        });
    }

    /// Returns whether the first failure was the storage's.
    pub fn is_storage_at_fault(&self) -> bool {
        self.is_storage_at_fault.load(Ordering::Acquire)
    }

    /// Returns the status of a transfer that ended with `outcome`.
    pub fn status(&self, outcome: &Result<(), FileError>) -> FileStatus {
        if outcome.is_ok() {
            FileStatus::Ok
        } else {
            self.failure.get().map_or(FileStatus::Failed, |(_, status)| *status)
        }
    }

    pub fn check(&self) -> Result<(), FileError> {
        self.failure.get().map_or(Ok(()), |(text, _)| Err(FileError::UploadFailed(text.clone())))
    }
}
