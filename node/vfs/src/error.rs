//! The errors of storage operations.

use rustix::io::Errno;

use crate::{CapturedFile, Stopped};

/// An error from a storage operation. Front ends map it to their own status codes.
#[derive(Debug, thiserror::Error)]
pub enum VfsError {
    #[error("no such file or directory")]
    NotFound,
    #[error("already exists")]
    Exists,
    #[error("permission denied by the storage")]
    Denied,
    /// The user lacks a permission in this folder. Holds the name of the permission.
    #[error("permission denied: {0} is not allowed there")]
    NotAllowed(&'static str),
    #[error("is a directory")]
    IsDirectory,
    #[error("is not a directory")]
    NotDirectory,
    #[error("directory is not empty")]
    NotEmpty,
    #[error("is neither a regular file nor a directory")]
    SpecialFile,
    #[error("name is too long")]
    NameTooLong,
    #[error("too many symbolic links")]
    LinkLoop,
    #[error("crosses into another file system")]
    CrossDevice,
    #[error("the file is being written: try again later")]
    BeingWritten,
    /// A share no longer has a file that is open here (ESTALE).
    #[error("the file was replaced or removed while it was open")]
    Stale,
    #[error("storage is full")]
    NoSpace,
    #[error("invalid: {0}")]
    Invalid(&'static str),
    /// The passphrase is wrong or missing, or the file is damaged.
    #[error("{0}")]
    Undecryptable(&'static str),
    #[error("not supported by this storage: {0}")]
    Unsupported(&'static str),
    /// The file or link was created or renamed and still exists, but a later step failed.
    #[error("made, and then: {0}")]
    Made(Box<VfsError>),
    /// A file was removed or replaced, but a later step failed. The caller must still measure `caught`, or the file's
    /// quota is never freed.
    #[error("taken away, and then: {after}")]
    Taken { caught: Box<dyn CapturedFile>, after: Box<VfsError> },
    /// The node's lease has ended and its unfinished uploads were removed, so this upload can no longer be published.
    #[error("upload was fenced: its node's lease ended")]
    Fenced,
    /// The storage is unavailable or does not belong to this cluster. Holds the reason.
    #[error("storage is not usable: {0}")]
    StorageRefused(String),
    #[error(transparent)]
    Stopped(#[from] Stopped),
    #[error("{0}")]
    Io(#[from] std::io::Error),
}

pub type VfsResult<T> = Result<T, VfsError>;

impl VfsError {
    /// Wraps this error in [`VfsError::Made`], to report that the file or link was created before the failure.
    pub(crate) fn made(self) -> Self {
        VfsError::Made(Box::new(self))
    }

    /// Converts the error of a call on an open file. "Not found" would tell a client that the name is free.
    pub(crate) fn on_open_file(self) -> Self {
        if matches!(self, VfsError::NotFound) { VfsError::Stale } else { self }
    }

    /// Returns whether the operation had changed its names before it failed.
    pub fn follows_change(&self) -> bool {
        matches!(self, VfsError::Made(_) | VfsError::Taken { .. })
    }

    /// Returns whether the storage is at fault, so that the same request may succeed later.
    pub fn is_storage_fault(&self) -> bool {
        matches!(self, VfsError::Io(_) | VfsError::NoSpace | VfsError::Stale | VfsError::StorageRefused(_))
    }

    /// Returns whether the file system is read-only. That may pass, unlike a missing permission.
    pub fn is_read_only(&self) -> bool {
        matches!(self, VfsError::Io(error) if Errno::from_io_error(error) == Some(Errno::ROFS))
    }

    /// Returns whether a storage that takes no upload at all would give this error.
    pub fn may_stop_uploads(&self) -> bool {
        matches!(self, VfsError::Denied | VfsError::NoSpace) || self.is_read_only()
    }

    /// Returns whether the process or machine ran out of file descriptors, which is no fault of the storage.
    pub fn lacks_descriptors(&self) -> bool {
        matches!(self, VfsError::Io(error) if matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE)))
    }
}
