//! A guard that keeps a job from following symlinks.

use std::sync::Arc;

use flotilla_vfs::{Guard, GuardRef, NameUse, RealPath, Stopped, VfsError, VfsResult};

use crate::VPath;
use crate::rules::patterns::path_below;

pub(super) struct NoLinkGuard {
    inner: GuardRef,
    folders: Vec<VPath>,
    case_folding: bool,
    refusal: &'static str,
}

impl NoLinkGuard {
    /// Returns a guard for operations in `folders`. It fails with the text `refusal` if a symlink leads elsewhere.
    pub fn guard(inner: &GuardRef, folders: &[&VPath], case_folding: bool, refusal: &'static str) -> GuardRef {
        let folders = folders.iter().copied().cloned().collect();
        Arc::new(NoLinkGuard { inner: Arc::clone(inner), folders, case_folding, refusal })
    }
}

impl Guard for NoLinkGuard {
    fn check(&self) -> Result<(), Stopped> {
        self.inner.check()
    }

    fn check_lease(&self) -> Result<(), Stopped> {
        self.inner.check_lease()
    }

    fn may_use(&self, _name: &[u8], _how: NameUse, real: RealPath<'_>) -> VfsResult<()> {
        let real = real()?;
        let is_there = |folder: &VPath| path_below(folder.as_bytes(), &real, self.case_folding) == Some(&[]);
        if self.folders.iter().any(is_there) { Ok(()) } else { Err(VfsError::Invalid(self.refusal)) }
    }
}
