//! The errors of the archive.

use rusqlite::ErrorCode;

#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    /// A file's content is wrong.
    #[error("{0}")]
    Damaged(String),
    /// The event with this number does not fit the hashes of its neighbours.
    #[error("event {0} does not fit the hash chain")]
    BrokenChain(u64),
    /// The archive cannot be used at the moment. This says nothing about its content.
    #[error("{0}")]
    Unavailable(String),
}

pub(crate) type Result<T> = std::result::Result<T, ArchiveError>;

impl From<rusqlite::Error> for ArchiveError {
    fn from(error: rusqlite::Error) -> Self {
        use ErrorCode::*;
        match error.sqlite_error_code() {
            Some(
                CannotOpen
                | DatabaseBusy
                | DatabaseLocked
                | DiskFull
                | FileLockingProtocolFailed
                | OutOfMemory
                | PermissionDenied
                | ReadOnly
                | SystemIoFailure,
            ) => ArchiveError::Unavailable(error.to_string()),
            _ => ArchiveError::Damaged(error.to_string()),
        }
    }
}

impl From<std::io::Error> for ArchiveError {
    fn from(error: std::io::Error) -> Self {
        ArchiveError::Unavailable(error.to_string())
    }
}

/// Runs disk work off the async threads.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(|error| ArchiveError::Unavailable(error.to_string()))?
}
