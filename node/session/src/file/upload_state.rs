//! Whether a file that is written has failed, and why.

use std::sync::OnceLock;

use flotilla_model::FileStatus;

use crate::files::Failure;

/// Once a write or a sync has failed, no CLOSE of the file says OK (P5). The storage reports a loss only once, so this remembers it.
#[derive(Default)]
pub(super) struct UploadState {
    failure: OnceLock<(String, FileStatus)>,
}

impl UploadState {
    /// The first reason stands.
    pub fn fail(&self, why: impl ToString) {
        self.failure.get_or_init(|| (why.to_string(), FileStatus::Failed));
    }

    /// The end of a session interrupts an upload. What it has written stays good.
    pub fn note<T>(&self, outcome: Result<T, Failure>) -> Result<T, Failure> {
        match &outcome {
            Ok(_) | Err(Failure::SessionOver(_)) => {}
            Err(Failure::QuotaExceeded(text)) => _ = self.failure.set((text.clone(), FileStatus::QuotaExceeded)),
            Err(failure) => self.fail(failure),
        }
        outcome
    }

    /// How a transfer went whose end has this outcome.
    pub fn status(&self, outcome: &Result<(), Failure>) -> FileStatus {
        if outcome.is_ok() {
            FileStatus::Ok
        } else {
            self.failure.get().map_or(FileStatus::Failed, |(_, status)| *status)
        }
    }

    pub fn check(&self) -> Result<(), Failure> {
        self.failure.get().map_or(Ok(()), |(text, _)| Err(Failure::UploadFailed(text.clone())))
    }
}
