//! Finds out whether a storage takes uploads.
//!
//! Only a write shows that, because root has reserves and a share's figures may be wrong. A storage without a sign of
//! trouble gets no write.

use std::os::fd::OwnedFd;

use rustix::fs::{Access, AtFlags, StatVfsMountFlags};

use crate::{NoGuard, VfsError, VfsResult};

use super::file::write_new;
use super::place::unlink_if_present;
use super::{Shared, why_denied, why_read_only};

const TRIAL_BYTES: usize = 64 * 1024;
/// Less room than this is a sign of trouble. Some file systems are full before their count reaches zero.
const LOW_BYTES: u64 = 1 << 20;
const LOW_INODES: u64 = 16;

/// Implements [`crate::Storage::check_uploads`].
pub(super) fn check(shared: &Shared, is_suspect: bool) -> VfsResult<()> {
    let internal_dir = shared.internal_dir(&NoGuard::shared())?;

    let mut outcome = shared.probed_features().map(drop);
    if outcome.is_ok() && (is_suspect || shows_trouble(&internal_dir)) {
        outcome = try_write(&internal_dir);
    }

    outcome.map_err(|error| match error {
        VfsError::Denied => VfsError::StorageRefused(why_denied(&shared.folder)),
        VfsError::NoSpace if lacks_inodes(&internal_dir) => VfsError::StorageRefused("it has no free inodes".into()),
        VfsError::NoSpace => VfsError::StorageRefused("it is full".into()),
        error if error.is_read_only() => VfsError::StorageRefused(why_read_only(&shared.folder).into()),
        other => other,
    })
}

fn shows_trouble(internal_dir: &OwnedFd) -> bool {
    // A total of zero means that the file system keeps no such count.
    let is_low_or_read_only = rustix::fs::fstatvfs(internal_dir).is_ok_and(|found| {
        let lacks_blocks = found.f_blocks > 0 && found.f_bavail.saturating_mul(found.f_frsize) < LOW_BYTES;
        lacks_blocks || found.f_flag.contains(StatVfsMountFlags::RDONLY)
    });

    is_low_or_read_only
        || lacks_inodes(internal_dir)
        || rustix::fs::accessat(internal_dir, c".", Access::WRITE_OK, AtFlags::empty()).is_err()
}

fn lacks_inodes(folder: &OwnedFd) -> bool {
    rustix::fs::fstatvfs(folder).is_ok_and(|found| found.f_files > 0 && found.f_ffree < LOW_INODES)
}

fn try_write(internal_dir: &OwnedFd) -> VfsResult<()> {
    let guard = NoGuard::shared();
    let name = format!("probe-{:016x}", rand::random::<u64>());
    let file = (internal_dir, name.as_bytes());

    // A file system that compresses would need no room for zeros.
    let mut data = vec![0u8; TRIAL_BYTES];
    rand::fill(&mut data[..]);

    let written = write_new(&guard, file, &data);
    let removed = unlink_if_present(&guard, file);
    written.and(removed)
}
