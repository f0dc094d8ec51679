//! Unlinks a file where it is, because a full storage has no room to capture it (protocol rule 6.5).

use async_trait::async_trait;
use rustix::fs::AtFlags;

use crate::{CapturedFile, CreditClaim, GuardRef, VfsError, VfsResult};

use super::Shared;
use super::place::EntryRef;
use super::system::guarded;

/// A file that was unlinked without a capture. It frees no quota, because nobody knows which file the unlink took.
pub(super) struct Uncaptured;

impl Uncaptured {
    /// Returns the error of a call that has removed the file, or may have.
    pub fn into_error(self, after: VfsError) -> VfsError {
        VfsError::Taken { caught: Box::new(self), after: Box::new(after) }
    }
}

impl Shared {
    pub(super) fn unlink_uncaptured(&self, (folder, name): EntryRef<'_>, guard: &GuardRef) -> VfsResult<Uncaptured> {
        match guarded(guard, || rustix::fs::unlinkat(folder, name, AtFlags::empty())) {
            Ok(()) => Ok(Uncaptured),
            // A share may have removed the file, and then lost its reply.
            Err(error @ (VfsError::NotFound | VfsError::Io(_))) if self.fs_kind.is_remote() => {
                Err(Uncaptured.into_error(error))
            }
            Err(error) => Err(error),
        }
    }
}

#[async_trait]
impl CapturedFile for Uncaptured {
    fn is_stored(&self) -> bool {
        false
    }

    fn needs_scan(&self) -> bool {
        true
    }

    async fn measure_and_unlink(self: Box<Self>, _guard: &GuardRef) -> VfsResult<Option<CreditClaim>> {
        Ok(None)
    }
}
