//! The stored files and folders that a session has open, and the count of what each handle has transferred.
//!
//! A handle here reads and writes the stored file itself ("in place"). A handle that writes a draft is in `upload`.
//!
//! This module may call `reporting`, `resume` and `mount`. As an exception, it asks `upload` to copy a file before an
//! edit. Otherwise a waiting job would deliver the edited bytes.

pub(crate) mod attributes;
mod directory;
mod in_place;
mod open_stored;
mod sent;
mod stored;
mod transfer;
mod upload_state;

use std::sync::Weak;

use parking_lot::Mutex;

pub(crate) use directory::OpenDirectory;
pub(crate) use in_place::InPlaceFile;
pub(crate) use stored::{Position, StoredFile, end_of, release_inode, resize};
pub(crate) use transfer::Transfer;
pub(crate) use upload_state::UploadState;

/// The stored files that a session has open in one mount.
#[derive(Default)]
pub(crate) struct PerMount {
    open_stored: Mutex<Vec<Weak<StoredFile>>>,
}
