//! Renames a file over another one, and captures the old file. A failure leaves the old file at its name (protocol
//! rules 8.3 and 8.10).

use rustix::fs::AtFlags;
use rustix::io::Errno;

use crate::{FileKind, GuardRef, VfsError, VfsResult};

use super::aside::{Aside, Goal};
use super::fs_kind::FsKind;
use super::place::{EntryRef, forbids_link};
use super::root::OpenRoot;
use super::staging::StagingFolder;
use super::system::{Identity, attempt, inode_name, kind, lease_only, lstat_cached, vfs_error};

/// The maximum number of files that one replacement moves out of its way. Each further one has taken the name between
/// two system calls.
const TRIES: usize = 64;

/// What has become of the file that was to be replaced.
pub(super) enum Replaced {
    /// It has this name in the staging folder.
    Captured(String),
    /// It is gone and could not be measured, so it frees no quota.
    NotCaptured,
    /// It had left its name before. Nothing has changed, and the caller must look again.
    Vanished,
}

impl OpenRoot {
    /// Renames `from` over the file `to`, which lies in this root. `source` is the file at `from`, if that is known.
    ///
    /// A file that takes the name meanwhile is replaced without freeing its quota. Recorded usage can thus be too high,
    /// but never too low.
    pub(super) fn replace_file(
        &self,
        from: EntryRef<'_>,
        source: Option<Identity>,
        to: EntryRef<'_>,
        staging: &StagingFolder,
        guard: &GuardRef,
    ) -> VfsResult<Replaced> {
        if !self.shared.features().replaces_open_files {
            return self.replace_in_two_steps(from, to, staging, guard);
        }
        if !self.is_open_here(to, guard)? {
            return self.link_and_rename(from, source, to, staging, guard);
        }

        // NFS renames an open target to `.nfsXXXX` first, and leaves it there after a failure or a crash.
        match self.link_aside(to, self.goal_of_replacement(from, to, guard)?, staging.epoch, guard) {
            Ok(old) => match self.link_and_rename(from, source, to, staging, guard) {
                // A cut comes before the rename. If the old file has lost its name, somebody else has taken it.
                Err(cut @ VfsError::Stopped(_)) => {
                    old.finish();
                    Err(cut)
                }
                replaced => old.settle(replaced),
            },
            Err(VfsError::NotFound) => Ok(Replaced::Vanished),
            Err(error) if forbids_link(&error) => self.replace_in_two_steps(from, to, staging, guard),
            Err(error) => Err(error),
        }
    }

    fn is_open_here(&self, (folder, name): EntryRef<'_>, guard: &GuardRef) -> VfsResult<bool> {
        let open = &self.shared.open_files;
        Ok(!open.is_empty() && lstat_cached(guard, folder, name)?.is_some_and(|file| open.contains(inode_name(&file))))
    }

    fn goal_of_replacement(&self, from: EntryRef<'_>, to: EntryRef<'_>, guard: &GuardRef) -> VfsResult<Goal> {
        let new = self.shared.fs_kind.lstat(guard, from.0, from.1)?.ok_or(VfsError::NotFound)?;
        Ok(Goal { path: self.path_in_storage(to, guard)?, replacement: Some(new.stx_ino) })
    }

    fn link_and_rename(
        &self,
        from: EntryRef<'_>,
        source: Option<Identity>,
        to: EntryRef<'_>,
        staging: &StagingFolder,
        guard: &GuardRef,
    ) -> VfsResult<Replaced> {
        let old = self.link_into(staging, to, guard)?;
        if matches!(old, Replaced::Vanished) {
            return Ok(old);
        }

        let renamed = self.shared.fs_kind.rename_file(guard, source, from, to);
        match (renamed, &old) {
            (Ok(()), _) => Ok(old),
            (Err(error), Replaced::Captured(link)) => {
                undo_link(self.shared.fs_kind, (&staging.folder, link.as_bytes()), to, error, guard)
            }
            (Err(error), _) => Err(error),
        }
    }

    /// Renames a private name to `to`, and frees no quota for a file that it replaces.
    pub(super) fn overwrite(
        &self,
        from: EntryRef<'_>,
        to: EntryRef<'_>,
        epoch: u64,
        guard: &GuardRef,
    ) -> VfsResult<()> {
        if self.shared.features().replaces_open_files && !self.is_open_here(to, guard)? {
            return self.shared.fs_kind.rename_plainly(guard, from, to);
        }

        self.displace(from, to, epoch, guard)?.into_iter().for_each(Aside::finish);
        Ok(())
    }

    /// Hard-links the file about to be replaced into the staging folder.
    fn link_into(&self, staging: &StagingFolder, old: EntryRef<'_>, guard: &GuardRef) -> VfsResult<Replaced> {
        if !self.shared.features().capability.hard_links {
            return Ok(Replaced::NotCaptured);
        }

        let link = staging.fresh_name('c');
        match attempt(guard, || rustix::fs::linkat(old.0, old.1, &staging.folder, &link, AtFlags::empty()))? {
            // The name is unique, so EEXIST means that the link was created and the reply was lost.
            Ok(()) | Err(Errno::EXIST) => Ok(Replaced::Captured(link)),
            Err(Errno::NOENT | Errno::STALE) => match staging.missing_error(guard) {
                VfsError::NotFound => Ok(Replaced::Vanished),
                error => Err(error),
            },
            // Too many links, or the system forbids links to others' files. If a folder took the name, the rename
            // fails.
            Err(Errno::MLINK | Errno::PERM | Errno::ACCESS | Errno::OPNOTSUPP) => Ok(Replaced::NotCaptured),
            Err(errno) => Err(vfs_error(errno)),
        }
    }

    /// Sets the old file aside first. Linux's SMB client unlinks a target that it cannot rename over, and then fails.
    fn replace_in_two_steps(
        &self,
        from: EntryRef<'_>,
        to: EntryRef<'_>,
        staging: &StagingFolder,
        guard: &GuardRef,
    ) -> VfsResult<Replaced> {
        let displaced = self.displace(from, to, staging.epoch, guard)?;

        let mut replaced = Replaced::NotCaptured;
        if let [old] = &displaced[..] {
            let name = staging.fresh_name('c');
            let captured = (&staging.folder, name.as_bytes());
            if self.shared.fs_kind.rename_to_unused(&lease_only(guard), old.place(), captured).is_ok() {
                replaced = Replaced::Captured(name);
            }
        }

        displaced.into_iter().for_each(Aside::finish);
        Ok(replaced)
    }

    /// Sets the files at `to` aside, until `from` has got that name. Returns them, or puts them back after a failure.
    fn displace<'a>(
        &'a self,
        from: EntryRef<'_>,
        to: EntryRef<'a>,
        epoch: u64,
        guard: &GuardRef,
    ) -> VfsResult<Vec<Aside<'a>>> {
        let mut displaced = Vec::new();
        if let Err(error) = self.try_displace(from, to, &mut displaced, epoch, guard) {
            displaced.into_iter().rev().for_each(Aside::put_back);
            return Err(error);
        }
        Ok(displaced)
    }

    fn try_displace<'a>(
        &'a self,
        from: EntryRef<'_>,
        to: EntryRef<'a>,
        displaced: &mut Vec<Aside<'a>>,
        epoch: u64,
        guard: &GuardRef,
    ) -> VfsResult<()> {
        for _ in 0..TRIES {
            let goal = self.goal_of_replacement(from, to, guard)?;
            match self.set_aside(to, goal, epoch, guard) {
                Ok(old) => {
                    let found = self.shared.fs_kind.lstat(guard, old.place().0, old.place().1);
                    displaced.push(old);
                    if found?.is_some_and(|found| kind(&found) == FileKind::Directory) {
                        return Err(VfsError::IsDirectory);
                    }
                }
                Err(VfsError::NotFound) => {}
                Err(error) => return Err(error),
            }

            match self.shared.move_private(guard, from, to) {
                Err(VfsError::Exists) => {}
                moved => return moved,
            }
        }
        Err(VfsError::Io(std::io::Error::other("the name is taken as often as it is freed")))
    }
}

/// Removes the old file's `link` in staging, after the rename over `to` has failed with `error`.
fn undo_link(
    fs_kind: FsKind,
    link: EntryRef<'_>,
    to: EntryRef<'_>,
    error: VfsError,
    guard: &GuardRef,
) -> VfsResult<Replaced> {
    let guard = &lease_only(guard);
    let was_taken = was_taken_by_another(fs_kind, link, to, &error, guard).unwrap_or(false);

    // The target may have been open on this machine, so that NFS has renamed it.
    if !was_taken && fs_kind.is_remote() && !matches!(error, VfsError::Stopped(_)) {
        let _ = fs_kind.link(guard, link, to);
    }

    let _ = rustix::fs::unlinkat(link.0, link.1, AtFlags::empty());
    if was_taken { Ok(Replaced::Vanished) } else { Err(error) }
}

/// NFS reports a busy file if it could not rename an open target away (`nfs_rename` in Linux's `fs/nfs/dir.c`). If the
/// old file has lost its name then, another machine has renamed or removed it.
fn was_taken_by_another(
    fs_kind: FsKind,
    link: EntryRef<'_>,
    to: EntryRef<'_>,
    error: &VfsError,
    guard: &GuardRef,
) -> VfsResult<bool> {
    let VfsError::Io(error) = error else { return Ok(false) };
    if !fs_kind.is_nfs() || !matches!(Errno::from_io_error(error), Some(Errno::TXTBSY | Errno::BUSY)) {
        return Ok(false);
    }

    Ok(fs_kind.identity_at(guard, to)? != fs_kind.identity_at(guard, link)?)
}

#[cfg(test)]
mod tests {
    use std::os::fd::OwnedFd;

    use super::*;
    use crate::NoGuard;

    #[test]
    fn a_failed_replacement_restores_only_a_name_that_it_may_have_taken_itself() {
        let nfs = FsKind::Nfs { has_fresh_lookups: true };
        let cases =
            [(Errno::TXTBSY, "collected", false), (Errno::TXTBSY, "target", true), (Errno::IO, ".nfs0001", true)];

        for (errno, name_now, keeps_name) in cases {
            let path = tempfile::tempdir().unwrap();
            let folder = OwnedFd::from(std::fs::File::open(&path).unwrap());
            std::fs::write(path.path().join(name_now), "old").unwrap();
            std::fs::hard_link(path.path().join(name_now), path.path().join("link")).unwrap();

            let outcome =
                undo_link(nfs, (&folder, b"link"), (&folder, b"target"), vfs_error(errno), &NoGuard::shared());

            assert_eq!(path.path().join("target").exists(), keeps_name, "{name_now}");
            assert_eq!(outcome.is_err(), keeps_name, "{name_now}");
            assert!(!path.path().join("link").exists());
        }
    }
}
