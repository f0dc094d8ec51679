//! The guard that keeps a move from destroying a file that another program has just stored.

use std::sync::Arc;

use flotilla_vfs::{FileStat, Guard, GuardRef, NameUse, RealPath, Stopped, VfsError, VfsResult};

/// A storage guard that forbids replacing any file, and allows removing only the file whose stat is `seen`. A forbidden
/// operation fails with `Exists`.
pub(super) struct NoClobberGuard {
    inner: GuardRef,
    seen: Option<FileStat>,
}

impl NoClobberGuard {
    pub fn guard(inner: &GuardRef, seen: Option<&FileStat>) -> GuardRef {
        Arc::new(NoClobberGuard { inner: Arc::clone(inner), seen: seen.cloned() })
    }
}

impl Guard for NoClobberGuard {
    fn check(&self) -> Result<(), Stopped> {
        self.inner.check()
    }

    fn check_lease(&self) -> Result<(), Stopped> {
        self.inner.check_lease()
    }

    fn may_use(&self, _name: &[u8], how: NameUse, _real: RealPath<'_>) -> VfsResult<()> {
        if matches!(how, NameUse::Replace(_)) { Err(VfsError::Exists) } else { Ok(()) }
    }

    fn may_remove(&self, found: &FileStat) -> VfsResult<()> {
        self.seen
            .as_ref()
            .is_some_and(|seen| (seen.inode, seen.ctime) == (found.inode, found.ctime))
            .then_some(())
            .ok_or(VfsError::Exists)
    }
}
