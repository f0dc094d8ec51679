//! Determines the quota that a removed or replaced file frees. The file waits in a staging folder until its former
//! folder is synced, and is then measured and unlinked (protocol rule 6.1).

use std::os::fd::OwnedFd;
use std::sync::Arc;

use async_trait::async_trait;
use rustix::fs::{AtFlags, Statx};
use rustix::io::Errno;
use sha2::{Digest, Sha256};

use crate::{CapturedFile, CreditClaim, Durability, FileKind, GuardRef, VfsError, VfsResult};

use super::fs_kind::fstat_fresh;
use super::resolve::open_path_at;
use super::staging::StagingFolder;
use super::system::{attempt, guarded, inode_name, kind, vfs_error};

/// A removed or replaced file that waits in a staging folder until it is measured to free its quota.
pub(super) struct LocalCapture {
    folder: Arc<StagingFolder>,
    /// The file's name in the staging folder, or `None` if it was overwritten and could not be retained there.
    name: Option<String>,
    /// The folders to sync before the file's quota is freed, so that the removal is durable.
    unsynced: Vec<Arc<OwnedFd>>,
    /// Whether a sync failed, so that a power cut may restore the file.
    sync_failed: bool,
}

impl LocalCapture {
    pub fn new(folder: Arc<StagingFolder>, name: Option<String>, unsynced: Vec<Arc<OwnedFd>>) -> Self {
        Self { folder, name, unsynced, sync_failed: false }
    }

    /// Records `settled`, the result of syncing the folder from which this file was removed. After a success under
    /// [`Durability::Close`], the folder is not synced again. A failure is returned as [`VfsError::Taken`].
    pub fn after_sync(mut self, settled: VfsResult<()>, durability: Durability) -> VfsResult<Self> {
        match settled {
            Ok(()) if durability == Durability::Close => self.unsynced.clear(),
            Ok(()) => {}
            Err(after) => return Err(self.into_error(after)),
        }
        Ok(self)
    }

    /// Combines this removed file and the error of a later step into [`VfsError::Taken`].
    ///
    /// After any error but `Stopped`, the file frees no quota, because its removal may not be durable. Syncing again
    /// would prove nothing, since the kernel reports a failed sync only once.
    pub fn into_error(mut self, after: VfsError) -> VfsError {
        self.sync_failed = !matches!(after, VfsError::Stopped(_));
        VfsError::Taken { caught: Box::new(self), after: Box::new(after) }
    }

    fn measure(&self, guard: &GuardRef) -> VfsResult<Option<CreditClaim>> {
        let synced = match self.unsynced.iter().try_for_each(|folder| guarded(guard, || rustix::fs::fsync(folder))) {
            Err(error @ VfsError::Stopped(_)) => return Err(error),
            synced => synced,
        };
        let Some(name) = self.name.as_deref() else { return Ok(None) };
        // A fence may have unlinked the file already. It then stays charged until a scan.
        let (stat, handle) = match self.identify(name, guard) {
            Err(VfsError::NotFound) => return Ok(None),
            found => found?,
        };
        let bytes = match kind(&stat) {
            FileKind::File => Some(stat.stx_size),
            FileKind::Symlink => Some(0),
            FileKind::Directory | FileKind::Other => None,
        };
        match attempt(guard, || rustix::fs::unlinkat(&self.folder.folder, name, AtFlags::empty()))? {
            Ok(()) => {}
            // A fence unlinked it between the two calls. Fences credit nothing, so the credit is still ours.
            Err(Errno::NOENT) => {}
            Err(errno) => return Err(vfs_error(errno)),
        }
        synced?;
        let is_credited = stat.stx_nlink == 1 && !self.sync_failed;
        Ok(bytes.filter(|_| is_credited).map(|bytes| CreditClaim { bytes, files: 1, inode: inode_name(&stat), handle }))
    }

    /// Returns the file's attributes as the server has them now, and on NFS a digest of its handle.
    fn identify(&self, name: &str, guard: &GuardRef) -> VfsResult<(Statx, Option<u64>)> {
        if !self.folder.fs_kind.is_nfs() {
            let stat = self.folder.lstat(name, guard)?.ok_or(VfsError::NotFound)?;
            return Ok((stat, None));
        }

        // One lookup serves both questions.
        let file = open_path_at(self.folder.fs_kind, (&self.folder.folder, name.as_bytes()), guard)?;
        let stat = fstat_fresh(guard, &file)?;

        guard.check()?;
        Ok((stat, digest_of_handle(&file)))
    }
}

/// Unlike an inode number, an NFS handle is never reused (RFC 8881, 4.2.2). Returns `None` if the system call is
/// forbidden.
pub(super) fn digest_of_handle(file: &OwnedFd) -> Option<u64> {
    let (found, _mount) = name_to_handle_at::name_to_handle_at(file, "".as_ref(), nix::libc::AT_EMPTY_PATH).ok()?;
    Sha256::digest(found.handle).first_chunk().copied().map(u64::from_le_bytes)
}

#[async_trait]
impl CapturedFile for LocalCapture {
    async fn measure_and_unlink(self: Box<Self>, guard: &GuardRef) -> VfsResult<Option<CreditClaim>> {
        let (io, guard) = (self.folder.io.clone(), guard.clone());
        io.run_blocking(move || self.measure(&guard)).await
    }
}

#[cfg(test)]
mod tests {
    use super::super::{LocalOptions, Shared, marker};
    use super::*;
    use crate::{Marker, NoGuard, Stopped};

    /// A removed file frees no quota if the sync of its folder failed, because a power cut could bring the file back.
    #[tokio::test]
    async fn nothing_is_credited_behind_a_failed_sync() {
        let (dir, guard) = (tempfile::tempdir().unwrap(), NoGuard::shared());
        let shared = Arc::new(Shared::open("files".into(), dir.path().into(), LocalOptions::default()).unwrap());
        let marker = Marker { storage_id: "storage".into(), cluster_id: "cluster".into() };
        marker::write(&shared, &marker).unwrap();
        let staging = shared.staging(7, 3, &guard).unwrap();
        let failed = VfsError::Io(std::io::Error::other("pages were lost"));
        for (after, credited) in [(failed, None), (VfsError::Stopped(Stopped), Some(6))] {
            let path = dir.path().join(".flotilla/7/3/caught");
            std::fs::write(&path, b"caught").unwrap();
            let captured = LocalCapture::new(staging.clone(), Some("caught".into()), vec![shared.folder.clone()]);
            let VfsError::Taken { caught: captured, .. } = captured.into_error(after) else {
                panic!("it brings what was caught")
            };
            let claim = captured.measure_and_unlink(&guard).await.unwrap();
            assert_eq!(claim.map(|claim| claim.bytes), credited);
            assert!(!path.exists());
        }
    }
}
