//! Renames and links that tolerate retransmission on a network file system.
//!
//! When a reply is lost, the call is sent again and fails because the first one succeeded. So after an error, both
//! names are checked for the real outcome.

use rustix::fs::{AtFlags, Statx};

use crate::{GuardRef, VfsError, VfsResult};

use super::fs_kind::FsKind;
use super::place::EntryRef;
use super::system::{guarded, identity, lease_only};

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
        let moved = self.lstat(guard, from.0, from.1)?;
        let (done, guard) = (guarded(guard, call), &lease_only(guard));
        self.unless_done(done, || {
            let is_gone = !is_same(&moved, &self.lstat(guard, from.0, from.1)?);
            Ok(is_gone && is_same(&moved, &self.lstat(guard, to.0, to.1)?))
        })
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
