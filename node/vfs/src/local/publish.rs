//! Moves an upload to its name and captures the file that it replaces (protocol rules 8.3 and 8.6).

use std::os::fd::OwnedFd;

use rustix::fs::{AtFlags, RenameFlags, Statx};
use rustix::io::Errno;

use crate::{Durability, FileKind, GuardRef, Use, VfsError, VfsResult};

use super::attributes::take_over;
use super::capture::CaughtFile;
use super::exchange::{Own, undo};
use super::resolve::open_path_at;
use super::stage::Target;
use super::staged::{Stage, StagedFile};
use super::system::{attempt, by_lease, fact, guarded, identity, kind};

/// The maximum number of attempts. Each retry needs another session to change the name between two system calls.
const TRIES: usize = 64;

/// The outcome of one attempt to publish.
enum Tried {
    /// The file is published. Holds the staging name of the replaced file, if any.
    Done(Option<String>),
    /// The file is published, but the replaced file could not be captured.
    Uncaught,
    /// The file was published, and another session has already replaced or removed it.
    Passed,
    /// The name changed concurrently.
    Again,
}

impl StagedFile {
    pub(super) fn publish_now(&self, durability: Durability, guard: &GuardRef) -> VfsResult<Option<CaughtFile>> {
        let _turn = self.take_turn();
        let file = self.descriptor()?;
        if self.stage() != Stage::Staged {
            return Err(VfsError::Invalid("the upload is published"));
        }
        let target = self.target();
        let mut is_synced = false;
        for _ in 0..TRIES {
            let caught = match self.try_name(&file, &target, durability, &mut is_synced, guard)? {
                Tried::Again => continue,
                Tried::Passed | Tried::Done(None) => None,
                Tried::Done(name) => Some(name),
                Tried::Uncaught => Some(None),
            };
            let settled = self.root.shared.settle_folder(&target.folder, durability, guard);
            return match caught {
                Some(name) => self.caught(name, &target).settled(settled, durability).map(Some),
                None => settled.map(|()| None),
            };
        }
        Err(VfsError::Io(std::io::Error::other("the name changes as often as it is looked at")))
    }

    /// Publishes to a free name without a sync, as a fast path for durability `none`. Returns `None` if the slow path
    /// is needed, for example because the name is taken or the upload is locked.
    pub(super) fn publish_without_waiting(&self, guard: &GuardRef) -> Option<VfsResult<()>> {
        let _turn = self.try_turn()?;
        let shared = &self.root.shared;
        if !shared.capability.no_replace || shared.keeper.is_remote() || self.stage() != Stage::Staged {
            return None;
        }
        if let Err(error) = self.descriptor() {
            return Some(Err(error));
        }
        let target = self.target();
        match self.look_at_target(&target, guard) {
            Ok(None) => {}
            Ok(Some(_)) => return None,
            Err(error) => return Some(Err(error)),
        }
        match self.take_free_name(&target, guard) {
            Ok(Tried::Done(None)) => Some(Ok(())),
            Ok(_) => None,
            Err(error) => Some(Err(error)),
        }
    }

    fn caught(&self, name: Option<String>, target: &Target) -> CaughtFile {
        CaughtFile::new(self.staging.clone(), name, vec![target.folder.clone()])
    }

    fn look_at_target(&self, target: &Target, guard: &GuardRef) -> VfsResult<Option<Statx>> {
        self.staging.keeper.look(guard, &target.folder, &target.name)
    }

    fn try_name(
        &self,
        file: &OwnedFd,
        target: &Target,
        durability: Durability,
        is_synced: &mut bool,
        guard: &GuardRef,
    ) -> VfsResult<Tried> {
        match self.look_at_target(target, guard)?.as_ref().map(kind) {
            None => {
                if self.staging.keeper.is_synced(durability) {
                    sync_once(file, is_synced, guard)?;
                }
                self.take_free_name(target, guard)
            }
            Some(FileKind::Directory) => Err(VfsError::IsDirectory),
            Some(FileKind::Other) => Err(VfsError::SpecialFile),
            Some(old @ (FileKind::File | FileKind::Symlink)) => {
                self.root.judge(&target.folder, &target.name, Use::Replace(old), guard)?;
                *is_synced &= !self.take_attributes(file, target, guard)?;
                sync_once(file, is_synced, guard)?;
                self.replace(target, guard)
            }
        }
    }

    fn take_free_name(&self, target: &Target, guard: &GuardRef) -> VfsResult<Tried> {
        let staged = (&self.staging.folder, self.name.as_bytes());
        match self.root.shared.place_new(guard, staged, target.place()) {
            Ok(()) => {
                self.set_published(true);
                Ok(Tried::Done(None))
            }
            Err(VfsError::Exists) => Ok(Tried::Again),
            Err(VfsError::NotFound) => Err(self.why_missing(guard)),
            Err(VfsError::Unsupported(_)) => self.rename_plainly(target, None, guard),
            Err(error) => Err(error),
        }
    }

    /// Interprets ENOENT from a move out of staging. Either a fence removed the file, or the target's folder is gone.
    fn why_missing(&self, guard: &GuardRef) -> VfsError {
        match self.staging.look(&self.name, guard) {
            Ok(Some(_)) => VfsError::NotFound,
            Ok(None) => VfsError::Fenced,
            Err(error) => error,
        }
    }

    /// Copies the attributes of the file at the target. Returns whether the upload changed.
    fn take_attributes(&self, file: &OwnedFd, target: &Target, guard: &GuardRef) -> VfsResult<bool> {
        match open_path_at(self.staging.keeper, target.place(), guard) {
            Ok(old) => take_over(&old, file, self.chosen(), guard),
            Err(VfsError::NotFound) => Ok(false),
            Err(error) => Err(error),
        }
    }

    fn replace(&self, target: &Target, guard: &GuardRef) -> VfsResult<Tried> {
        let capability = &self.root.shared.capability;
        if capability.exchange {
            self.exchange(target, guard)
        } else if capability.hard_links {
            self.link_and_rename(target, guard)
        } else {
            self.rename_plainly(target, None, guard)
        }
    }

    fn exchange(&self, target: &Target, guard: &GuardRef) -> VfsResult<Tried> {
        let (held, name) = ((&self.staging.folder, self.name.as_bytes()), target.place());
        let exchanged =
            attempt(guard, || rustix::fs::renameat_with(held.0, held.1, name.0, name.1, RenameFlags::EXCHANGE))?;
        // A captured folder must be restored even if the session is cut.
        let guard = &by_lease(guard);
        match exchanged {
            Ok(()) => self.set_published(true),
            // The exchange succeeded but its reply was lost. A second exchange would undo it.
            Err(_) if self.stands_at(target, guard) => self.set_published(true),
            Err(Errno::NOENT) => return self.again_unless_fenced(guard),
            Err(errno) => return Err(fact(errno)),
        }
        let came_back = match self.staging.look(&self.name, guard) {
            Ok(Some(found)) => found,
            Ok(None) => return Ok(Tried::Uncaught),
            Err(after) => return Err(self.caught(Some(self.name.clone()), target).taken(after)),
        };
        if kind(&came_back) != FileKind::Directory {
            return Ok(Tried::Done(Some(self.name.clone())));
        }
        match undo(&self.root.shared, held, name, self.own, guard)? {
            Own::Gone => Ok(Tried::Passed),
            Own::Back => {
                self.set_published(false);
                Err(VfsError::IsDirectory)
            }
        }
    }

    fn stands_at(&self, target: &Target, guard: &GuardRef) -> bool {
        let keeper = self.staging.keeper;
        let is_own = |found: Option<Statx>| found.is_some_and(|found| identity(&found) == self.own);
        keeper.is_remote() && keeper.look(guard, &target.folder, &target.name).is_ok_and(is_own)
    }

    fn again_unless_fenced(&self, guard: &GuardRef) -> VfsResult<Tried> {
        match self.why_missing(guard) {
            VfsError::NotFound => Ok(Tried::Again),
            error => Err(error),
        }
    }

    /// Replaces a file without an exchange, by linking it into staging and renaming over it. A file that takes the name
    /// in between is not credited, so usage can only be over-counted.
    fn link_and_rename(&self, target: &Target, guard: &GuardRef) -> VfsResult<Tried> {
        let (name, link) = (target.place(), self.staging.fresh_name('c'));
        let linked =
            attempt(guard, || rustix::fs::linkat(name.0, name.1, &self.staging.folder, &link, AtFlags::empty()))?;
        match linked {
            // The name is unique, so EEXIST means that the link was created and the reply was lost.
            Ok(()) | Err(Errno::EXIST) => self.rename_plainly(target, Some(link), guard),
            Err(Errno::NOENT | Errno::STALE) => self.again_unless_fenced(guard),
            // Too many links, or the system forbids links to others' files.
            Err(Errno::MLINK | Errno::PERM | Errno::ACCESS | Errno::OPNOTSUPP) => {
                self.rename_plainly(target, None, guard)
            }
            Err(errno) => Err(fact(errno)),
        }
    }

    fn rename_plainly(&self, target: &Target, link: Option<String>, guard: &GuardRef) -> VfsResult<Tried> {
        let (staged, name) = ((&self.staging.folder, self.name.as_bytes()), target.place());
        let call = || rustix::fs::renameat(staged.0, staged.1, name.0, name.1);
        let renamed = self.staging.keeper.rename(guard, staged, name, call);
        if renamed.is_err() {
            self.unlink_again(link.as_deref());
        }
        match renamed {
            Ok(()) => {
                self.set_published(true);
                Ok(link.map_or(Tried::Uncaught, |link| Tried::Done(Some(link))))
            }
            Err(VfsError::NotFound) => Err(self.why_missing(guard)),
            Err(error) => Err(error),
        }
    }

    /// Removes the staging link after a failed rename. Cleanup needs no guard, and the fence removes any leftover.
    fn unlink_again(&self, link: Option<&str>) {
        if let Some(link) = link {
            let _ = rustix::fs::unlinkat(&self.staging.folder, link, AtFlags::empty());
        }
    }
}

/// Syncs the file unless an earlier attempt has done so.
fn sync_once(file: &OwnedFd, is_synced: &mut bool, guard: &GuardRef) -> VfsResult<()> {
    if !*is_synced {
        guarded(guard, || rustix::fs::fsync(file))?;
        *is_synced = true;
    }
    Ok(())
}
