//! Renames and links that tolerate retransmission on a network file system.
//!
//! When a reply is lost, the call is sent again and fails because the first one succeeded. So after an error, both
//! names are checked for the real outcome.

use rustix::fs::{AtFlags, Statx};

use crate::{GuardRef, VfsError, VfsResult};

use super::fs_kind::FsKind;
use super::place::EntryRef;
use super::system::{Identity, guarded, identity, lease_only};

impl FsKind {
    /// Runs `call`, which must rename `from` to `to`. On a network share, a retransmitted rename can report an error
    /// although the entry was moved. Such an error is ignored.
    ///
    /// On a share `from` must be a private name. Otherwise another's rename to the same target would look like this one.
    pub fn rename(
        self,
        guard: &GuardRef,
        from: EntryRef<'_>,
        to: EntryRef<'_>,
        call: impl FnMut() -> rustix::io::Result<()>,
    ) -> VfsResult<()> {
        if !self.is_remote() {
            return guarded(guard, call);
        }

        let moved = self.identity_at(guard, from)?;
        self.unless_done(guarded(guard, call), || self.has_moved(guard, moved, from, to))
    }

    /// Like [`Self::rename_plainly`]. On NFS it spares the first look if the caller knows the `file` at `from`.
    pub fn rename_file(
        self,
        guard: &GuardRef,
        file: Option<Identity>,
        from: EntryRef<'_>,
        to: EntryRef<'_>,
    ) -> VfsResult<()> {
        if file.is_none() || !self.is_nfs() {
            return self.rename_plainly(guard, from, to);
        }

        let done = guarded(guard, || rustix::fs::renameat(from.0, from.1, to.0, to.1));
        self.unless_done(done, || self.has_moved(guard, file, from, to))
    }

    fn has_moved(
        self,
        guard: &GuardRef,
        file: Option<Identity>,
        from: EntryRef<'_>,
        to: EntryRef<'_>,
    ) -> VfsResult<bool> {
        let guard = &lease_only(guard);
        Ok(file.is_some() && self.identity_at(guard, from)? != file && self.identity_at(guard, to)? == file)
    }

    pub fn identity_at(self, guard: &GuardRef, (folder, name): EntryRef<'_>) -> VfsResult<Option<Identity>> {
        Ok(self.lstat(guard, folder, name)?.as_ref().map(identity))
    }

    /// Like [`Self::rename`], with a call that replaces the target.
    pub fn rename_plainly(self, guard: &GuardRef, from: EntryRef<'_>, to: EntryRef<'_>) -> VfsResult<()> {
        self.rename(guard, from, to, || rustix::fs::renameat(from.0, from.1, to.0, to.1))
    }

    /// Renames `from` to a free name that nobody else uses. Whatever has that name after an error came by this call.
    pub fn rename_to_unused(self, guard: &GuardRef, from: EntryRef<'_>, to: EntryRef<'_>) -> VfsResult<()> {
        let done = guarded(guard, || rustix::fs::renameat(from.0, from.1, to.0, to.1));
        if !self.is_remote() {
            return done;
        }
        self.unless_done(done, || Ok(self.lstat(&lease_only(guard), to.0, to.1)?.is_some()))
    }

    /// Creates `to` as a hard link of `from`.
    pub fn link(self, guard: &GuardRef, from: EntryRef<'_>, to: EntryRef<'_>) -> VfsResult<()> {
        let is_taken = self.is_remote() && self.lstat(guard, to.0, to.1)?.is_some();
        if is_taken { Err(VfsError::Exists) } else { self.link_from_staging(guard, from, to) }
    }

    /// Like [`Self::link`], for a file that cannot have had the name `to` before.
    pub fn link_from_staging(self, guard: &GuardRef, from: EntryRef<'_>, to: EntryRef<'_>) -> VfsResult<()> {
        let done = guarded(guard, || rustix::fs::linkat(from.0, from.1, to.0, to.1, AtFlags::empty()));
        if !self.is_remote() {
            return done;
        }
        let guard = &lease_only(guard);
        self.unless_done(done, || Ok(is_same(&self.lstat(guard, from.0, from.1)?, &self.lstat(guard, to.0, to.1)?)))
    }

    fn unless_done(self, done: VfsResult<()>, is_done: impl FnOnce() -> VfsResult<bool>) -> VfsResult<()> {
        match done {
            Ok(()) | Err(VfsError::Stopped(_)) => done,
            // If the check itself fails, return the original error.
            Err(error) => match is_done() {
                Ok(true) => Ok(()),
                Err(VfsError::Stopped(stopped)) => Err(stopped.into()),
                _ => Err(error),
            },
        }
    }
}

fn is_same(one: &Option<Statx>, other: &Option<Statx>) -> bool {
    matches!((one, other), (Some(one), Some(other)) if identity(one) == identity(other))
}

#[cfg(test)]
mod tests {
    use std::os::fd::OwnedFd;

    use super::*;
    use crate::NoGuard;

    #[test]
    fn a_repeated_rename_succeeds_only_if_its_own_file_has_the_name() {
        let nfs = FsKind::Nfs { has_fresh_lookups: true };
        let guard = &NoGuard::shared();
        let path = tempfile::tempdir().unwrap();
        let folder = OwnedFd::from(std::fs::File::open(&path).unwrap());
        for name in ["staged", "other"] {
            std::fs::write(path.path().join(name), name).unwrap();
        }

        let staged: EntryRef<'_> = (&folder, b"staged");
        let file = nfs.identity_at(guard, staged).unwrap();
        nfs.rename_file(guard, file, staged, (&folder, b"target")).unwrap();

        nfs.rename_file(guard, file, staged, (&folder, b"target")).unwrap();
        assert!(matches!(nfs.rename_file(guard, file, staged, (&folder, b"other")), Err(VfsError::NotFound)));
    }
}
