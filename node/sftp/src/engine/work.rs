//! The work of a job: one call on the session's files or on an open file, and the reply built from its result.

mod extension;
mod on_handle;
mod on_path;
mod read_dir;

use std::{fmt, sync::Arc};

use bytes::Bytes;
use flotilla_session::{FileError, OpenFile};
pub(super) use on_handle::{HandleWork, read_cached};
pub(super) use on_path::PathWork;
pub(super) use read_dir::{Listing, REPLY_BYTES as LISTING_REPLY_BYTES};
use tokio::sync::Mutex;

use super::progress::Progress;

/// The file or directory that a handle refers to.
#[derive(Clone)]
pub(super) enum Target {
    File {
        file: Arc<dyn OpenFile>,
        append: bool,
        /// Set if the handle can write.
        progress: Option<Arc<Progress>>,
    },
    /// An open directory. Its requests run one at a time, so the lock is never contended.
    Directory(Arc<Mutex<Listing>>),
}

/// How a job ended.
pub(super) enum Outcome {
    Reply(Bytes),
    /// OPEN or OPENDIR succeeded. The engine creates a handle and replies with it.
    Opened {
        target: Target,
        path: Vec<u8>,
    },
    /// CLOSE has finished. The handle is removed even if the CLOSE failed.
    Closed(Result<(), FileError>),
    Failed(FileError),
}

impl From<FileError> for Outcome {
    fn from(failure: FileError) -> Self {
        Outcome::Failed(failure)
    }
}

impl Outcome {
    fn of<T>(result: Result<T, FileError>, reply: impl FnOnce(T) -> Bytes) -> Self {
        match result {
            Ok(value) => Outcome::Reply(reply(value)),
            Err(failure) => Outcome::Failed(failure),
        }
    }
}

impl fmt::Debug for Target {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Target::File { .. } => "file",
            Target::Directory(_) => "directory",
        })
    }
}
