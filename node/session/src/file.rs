//! The open files of a session. A file is either accessed in place, or staged as an upload until its first CLOSE.

mod directory;
mod in_place;
mod transfer;
mod upload;
mod upload_handle;
mod upload_quota;
mod upload_state;
mod written;

pub(crate) use directory::OpenDirectory;
pub(crate) use in_place::{InPlaceFile, release_inode, resize};
pub(crate) use transfer::Transfer;
pub(crate) use upload::Upload;
pub(crate) use upload_handle::UploadHandle;
pub(crate) use upload_quota::{PublishTarget, UploadQuota};
