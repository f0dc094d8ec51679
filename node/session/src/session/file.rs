//! The open files of a session.
//!
//! A handle either accesses the stored file directly ("in place"), or writes an upload to a staging file that gets its
//! final name at the first CLOSE or `fsync`.

mod directory;
mod in_place;
mod sent;
mod stored;
mod transfer;
mod upload;
mod upload_handle;
mod upload_quota;
mod upload_state;
mod written;

pub(crate) use directory::OpenDirectory;
pub(crate) use in_place::InPlaceFile;
pub(crate) use stored::{StoredFile, release_inode, resize};
pub(crate) use transfer::Transfer;
pub(crate) use upload::{CheckpointTimer, IfTaken, NO_EDITS, PublishGuard, Upload};
pub(crate) use upload_handle::UploadHandle;
pub(crate) use upload_quota::{PublishTarget, UploadQuota};
