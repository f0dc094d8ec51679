//! Moves a finished upload to its destination. A file that it replaces is retained in the staging folder, where it is
//! measured to free its quota (protocol rules 8.3 and 8.6).

use std::os::fd::OwnedFd;
use std::sync::Arc;

use rustix::fs::{RenameFlags, Statx};
use rustix::io::Errno;

use crate::{Durability, FileKind, GuardRef, NameUse, VfsError, VfsResult};

use super::attributes::copy_attributes;
use super::capture::LocalCapture;
use super::exchange::{UndoOutcome, undo};
use super::fs_kind::fstat_fresh;
use super::real_path::join;
use super::replace::Replaced;
use super::resolve::open_path_at;
use super::stage::Target;
use super::staged::{Stage, StagedFile};
use super::staging::SpareName;
use super::system::{attempt, identity, kind, lease_only, stat_of, vfs_error};

/// The maximum number of attempts to move an upload to its destination. A retry happens only if another session changes
/// the destination between two system calls.
const TRIES: usize = 64;
/// The maximum number of attempts to publish into a folder that somebody removes again and again.
const FOLDER_TRIES: usize = 8;

/// The outcome of one attempt to publish.
enum PublishOutcome {
    /// The upload is at its destination. If it replaced a file, holds that file's new name in the staging folder.
    Done(Option<String>),
    /// The upload is published, but any file that it replaced could not be retained for measuring, and frees no quota.
    NotCaptured,
    /// The file was published, and another session has already replaced or removed it.
    Superseded,
    /// Another session changed the entry at the destination, so the attempt must be repeated.
    Retry,
}

impl StagedFile {
    pub(super) fn publish_now(&self, durability: Durability, guard: &GuardRef) -> VfsResult<Option<LocalCapture>> {
        let _turn = self.lock_publish();
        let file = self.descriptor()?;
        if self.stage() != Stage::Staged {
            return Err(VfsError::Invalid("the upload is published"));
        }

        self.in_destination(guard, |target| self.publish_at(&file, target, durability, guard))
    }

    /// Runs `place`, which moves a file into the destination's folder. Makes that folder again if it was removed.
    pub(super) fn in_destination<T>(&self, guard: &GuardRef, place: impl Fn(&Target) -> VfsResult<T>) -> VfsResult<T> {
        self.follow_moved_folder(guard)?;
        for _ in 0..FOLDER_TRIES {
            match place(&self.target()) {
                Err(VfsError::NotFound) if self.stage() == Stage::Staged => {}
                placed => return placed,
            }

            match self.target().with_folders_restored(guard) {
                Err(VfsError::NotFound) => {}
                restored => self.set_target(restored?),
            }
        }
        Err(VfsError::NotFound)
    }

    fn publish_at(
        &self,
        file: &OwnedFd,
        target: &Target,
        durability: Durability,
        guard: &GuardRef,
    ) -> VfsResult<Option<LocalCapture>> {
        // Where no move can replace a file by mistake, a name that was free needs a look only if it is taken by now.
        let seems_free = target.was_free
            && (self.root.shared.features().capability.no_replace || self.root.shared.features().moves_by_link);
        for tried in 0..TRIES {
            let found = if seems_free && tried == 0 { None } else { self.open_target(target, guard)? };
            let captured = match self.try_name(file, target, found, durability, guard)? {
                PublishOutcome::Retry => continue,
                PublishOutcome::Superseded | PublishOutcome::Done(None) => None,
                PublishOutcome::Done(name) => Some(name),
                PublishOutcome::NotCaptured => Some(None),
            };
            let settled = self.root.shared.sync_if_durable(&target.folder, durability, guard);
            return match captured {
                Some(name) => self.capture(name, target).after_sync(settled, durability).map(Some),
                None => settled.map(|()| None),
            };
        }
        Err(VfsError::Io(std::io::Error::other("the name changes as often as it is looked at")))
    }

    /// Moves an upload that needs no sync to a destination that does not exist yet. Returns `None` if
    /// [`Self::publish_now`] is needed, for example because the destination exists or the upload is locked.
    pub(super) fn publish_without_waiting(&self, guard: &GuardRef) -> Option<VfsResult<()>> {
        let _turn = self.try_lock_publish()?;
        let shared = &self.root.shared;
        if !shared.features().capability.no_replace || self.stage() != Stage::Staged {
            return None;
        }
        if let Err(error) = self.descriptor() {
            return Some(Err(error));
        }
        if !self.note_folder_path(guard).unwrap_or(false) {
            return None;
        }
        match self.take_free_name(&self.target(), guard) {
            Ok(PublishOutcome::Done(None)) => Some(Ok(())),
            Ok(_) | Err(VfsError::NotFound) => None,
            Err(error) => Some(Err(error)),
        }
    }

    /// Lets the upload follow its folder within the root. If the folder has left the root, the upload takes the folder
    /// that has the old path now, and makes it if needed.
    fn follow_moved_folder(&self, guard: &GuardRef) -> VfsResult<()> {
        if !self.note_folder_path(guard)? {
            self.set_target(self.target().with_folders_restored(guard)?);
        }
        Ok(())
    }

    /// Updates the destination's path, for the upload's event. A removed folder keeps the path that it had. Returns
    /// `false` if the folder may have left the root.
    fn note_folder_path(&self, guard: &GuardRef) -> VfsResult<bool> {
        let mut target = self.target();
        let folder = match target.root.path_below(&target.folder, guard) {
            Err(VfsError::NotFound) => return Ok(false),
            found => found?,
        };

        let is_root = folder.is_empty();
        let path = join(folder.clone(), &target.name);
        // The recorded folders are those of the old path.
        if path != target.path && !folder.ends_with(b" (deleted)") {
            target.path = path;
            target.folders = Arc::default();
            self.set_target(target);
        }

        // The kernel does not notice another machine's rename, so only a new lookup shows where the folder is.
        Ok(is_root || !self.staging.fs_kind.is_remote())
    }

    fn capture(&self, name: Option<String>, target: &Target) -> LocalCapture {
        LocalCapture::new(self.staging.clone(), name, vec![target.folder.clone()])
    }

    pub(super) fn stat_target(&self, target: &Target, guard: &GuardRef) -> VfsResult<Option<Statx>> {
        self.staging.fs_kind.lstat(guard, &target.folder, &target.name)
    }

    /// Opens what has the destination's name, with `O_PATH` and current attributes.
    fn open_target(&self, target: &Target, guard: &GuardRef) -> VfsResult<Option<(OwnedFd, FileKind)>> {
        let fs_kind = self.staging.fs_kind;
        let found = open_path_at(fs_kind, target.place(), guard).and_then(|old| {
            let stat = if fs_kind.has_fresh_lookups() { stat_of(guard, &old)? } else { fstat_fresh(guard, &old)? };
            Ok((old, kind(&stat)))
        });

        match found {
            Err(VfsError::NotFound) => Ok(None),
            found => found.map(Some),
        }
    }

    fn try_name(
        &self,
        file: &OwnedFd,
        target: &Target,
        found: Option<(OwnedFd, FileKind)>,
        durability: Durability,
        guard: &GuardRef,
    ) -> VfsResult<PublishOutcome> {
        match found {
            None => {
                if self.staging.fs_kind.needs_sync(durability) {
                    self.sync_changes(file, guard)?;
                }
                self.take_free_name(target, guard)
            }
            Some((old, old_kind)) => {
                target.authorize_replace(old_kind, guard)?;
                if self.inherit_from(old, file, guard)? {
                    self.note_change();
                }
                self.sync_changes(file, guard)?;
                self.replace(target, guard)
            }
        }
    }

    fn take_free_name(&self, target: &Target, guard: &GuardRef) -> VfsResult<PublishOutcome> {
        match self.place_new(target, guard) {
            Ok(()) => {
                self.set_published(true);
                Ok(PublishOutcome::Done(None))
            }
            Err(VfsError::Exists) => Ok(PublishOutcome::Retry),
            Err(VfsError::NotFound) => Err(self.why_missing(guard)),
            Err(VfsError::Unsupported(_)) => match self.rename_over(target, guard)? {
                // The name was free, so its folder is gone.
                PublishOutcome::Retry => Err(VfsError::NotFound),
                outcome => Ok(outcome),
            },
            Err(error) => Err(error),
        }
    }

    /// NFS renames an open file instead of unlinking it, which costs two requests. So an upload that is about to be
    /// closed keeps its staged name until then.
    fn place_new(&self, target: &Target, guard: &GuardRef) -> VfsResult<()> {
        let shared = &self.root.shared;
        let staged = (&self.staging.folder, self.name.as_bytes());
        let links_on_nfs =
            shared.fs_kind.is_nfs() && shared.features().moves_by_link && !shared.features().capability.no_replace;
        if !links_on_nfs || self.stays_open() {
            return shared.place_new(guard, staged, target.place());
        }

        let file = self.descriptor()?;
        shared.fs_kind.link_from_staging(guard, staged, target.place())?;
        file.spare_name.get_or_init(|| SpareName { staging: Arc::clone(&self.staging), name: self.name.clone() });
        Ok(())
    }

    /// Returns the error for an upload whose move failed with ENOENT. It is `Fenced` if the temporary file was removed,
    /// as happens when the node's lease ends. Otherwise the destination folder is gone, and it is `NotFound`.
    fn why_missing(&self, guard: &GuardRef) -> VfsError {
        match self.staging.lstat(&self.name, guard) {
            Ok(Some(_)) => VfsError::NotFound,
            Ok(None) => VfsError::Fenced,
            Err(error) => error,
        }
    }

    /// Copies owner, ACL and mode to the upload from the file that it will replace. Returns whether any of them
    /// changed. A renamed upload keeps its own.
    pub(super) fn inherit_attributes(&self, file: &OwnedFd, target: &Target, guard: &GuardRef) -> VfsResult<bool> {
        match self.open_target(target, guard)? {
            Some((old, _)) => self.inherit_from(old, file, guard),
            None => Ok(false),
        }
    }

    /// This closes `old`, because NFS would keep a name for an open file that is replaced.
    fn inherit_from(&self, old: OwnedFd, file: &OwnedFd, guard: &GuardRef) -> VfsResult<bool> {
        if self.is_renamed() {
            return Ok(false);
        }

        match copy_attributes(self.staging.fs_kind, &old, file, self.chosen(), guard) {
            // On NFS, even the opened file vanishes when another node replaces it.
            Err(VfsError::NotFound) => Ok(false),
            copied => copied,
        }
    }

    fn replace(&self, target: &Target, guard: &GuardRef) -> VfsResult<PublishOutcome> {
        if self.root.shared.features().capability.exchange {
            self.exchange(target, guard)
        } else {
            self.rename_over(target, guard)
        }
    }

    fn exchange(&self, target: &Target, guard: &GuardRef) -> VfsResult<PublishOutcome> {
        let (held, name) = ((&self.staging.folder, self.name.as_bytes()), target.place());
        let exchanged =
            attempt(guard, || rustix::fs::renameat_with(held.0, held.1, name.0, name.1, RenameFlags::EXCHANGE))?;
        // A captured folder must be restored even if the session is cut.
        let guard = &lease_only(guard);
        match exchanged {
            Ok(()) => self.set_published(true),
            // The exchange succeeded but its reply was lost. A second exchange would undo it.
            Err(_) if self.is_at_target(target, guard) => self.set_published(true),
            Err(Errno::NOENT) => return self.again_unless_fenced(guard),
            Err(errno) => return Err(vfs_error(errno)),
        }
        let came_back = match self.staging.lstat(&self.name, guard) {
            Ok(Some(found)) => found,
            Ok(None) => return Ok(PublishOutcome::NotCaptured),
            Err(after) => return Err(self.capture(Some(self.name.clone()), target).into_error(after)),
        };
        if kind(&came_back) != FileKind::Directory {
            return Ok(PublishOutcome::Done(Some(self.name.clone())));
        }
        match undo(&self.root.shared, held, name, self.own, guard)? {
            UndoOutcome::Gone => Ok(PublishOutcome::Superseded),
            UndoOutcome::BackInStaging => {
                self.set_published(false);
                Err(VfsError::IsDirectory)
            }
        }
    }

    fn is_at_target(&self, target: &Target, guard: &GuardRef) -> bool {
        let fs_kind = self.staging.fs_kind;
        let is_own = |found: Option<Statx>| found.is_some_and(|found| identity(&found) == self.own);
        fs_kind.is_remote() && fs_kind.lstat(guard, &target.folder, &target.name).is_ok_and(is_own)
    }

    fn again_unless_fenced(&self, guard: &GuardRef) -> VfsResult<PublishOutcome> {
        match self.why_missing(guard) {
            VfsError::NotFound => Ok(PublishOutcome::Retry),
            error => Err(error),
        }
    }

    /// Replaces a file where `RENAME_EXCHANGE` is unavailable.
    fn rename_over(&self, target: &Target, guard: &GuardRef) -> VfsResult<PublishOutcome> {
        let staged = (&self.staging.folder, self.name.as_bytes());
        let outcome = match target.root.replace_file(staged, Some(self.own), target.place(), &self.staging, guard) {
            Ok(Replaced::Captured(name)) => PublishOutcome::Done(Some(name)),
            Ok(Replaced::NotCaptured) => PublishOutcome::NotCaptured,
            Ok(Replaced::Vanished) | Err(VfsError::NotFound) => return self.again_unless_fenced(guard),
            Err(error) => return Err(error),
        };

        self.set_published(true);
        Ok(outcome)
    }
}

impl Target {
    /// Fails unless the upload may replace an entry of this kind.
    pub(super) fn authorize_replace(&self, old: FileKind, guard: &GuardRef) -> VfsResult<()> {
        match old {
            FileKind::Directory => Err(VfsError::IsDirectory),
            FileKind::Other => Err(VfsError::SpecialFile),
            FileKind::File | FileKind::Symlink => {
                self.root.authorize(&self.folder, &self.name, NameUse::Replace(old), guard)
            }
        }
    }
}
