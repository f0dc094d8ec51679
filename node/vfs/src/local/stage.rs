//! Begins an upload: resolves its destination and creates its temporary file in this node's staging folder (protocol
//! rule 8.2).

use std::os::fd::OwnedFd;
use std::sync::Arc;

use rustix::fs::{AtFlags, Gid, Mode, OFlags, Statx, Uid};

use crate::{FileKind, FileStat, GuardRef, InodeName, VfsError, VfsResult};

use super::attributes::fix_mode;
use super::inherit::{NewMode, may_give_group};
use super::place::EntryRef;
use super::real_path::join;
use super::removed_folder::{SeenFolder, see_folders};
use super::resolve::{Access, ResolvedPath, UPLOAD_HOPS};
use super::root::OpenRoot;
use super::staged::StagedFile;
use super::staging::StagingFolder;
use super::system::{MODE_BITS, attempt, guarded, identity, inode_name, kind, stat_of};
use super::temporary_names::new_upload_name;

/// The destination of an upload. It holds the folder open, so the upload follows if the folder is moved.
#[derive(Clone)]
pub(super) struct Target {
    /// The root in which the destination was resolved.
    pub root: Arc<OpenRoot>,
    pub folder: Arc<OwnedFd>,
    pub folder_inode: InodeName,
    pub name: Vec<u8>,
    /// The destination's canonical path below the root. It follows a moved folder only at publishing.
    pub path: Vec<u8>,
    /// Whether the name was free when the upload began.
    pub was_free: bool,
    /// Whether the folder may give new files its group.
    gives_group: bool,
    /// The folders between the root and the file, innermost first.
    pub folders: Arc<[SeenFolder]>,
}

impl Target {
    pub fn place(&self) -> (&OwnedFd, &[u8]) {
        (&self.folder, &self.name)
    }

    /// Returns whether `new` can replace `old` in the folder, and gives it the old owner and group if so.
    pub fn may_replace(&self, old: &FileStat, new: &OwnedFd, guard: &GuardRef) -> VfsResult<bool> {
        let draft = stat_of(guard, new)?;
        let has_same_owner = draft.stx_uid == old.uid && draft.stx_gid == old.gid;
        let chown = || rustix::fs::fchown(new, Some(Uid::from_raw(old.uid)), Some(Gid::from_raw(old.gid)));
        if !has_same_owner && attempt(guard, chown)?.is_err() {
            return Ok(false);
        }

        let check = || rustix::fs::accessat(&self.folder, ".", rustix::fs::Access::WRITE_OK, AtFlags::EACCESS);
        Ok(attempt(guard, check)? != Err(rustix::io::Errno::ACCESS))
    }

    pub fn stage(self, mode: u32, epoch: u64, guard: &GuardRef) -> VfsResult<Arc<StagedFile>> {
        let root = Arc::clone(&self.root);
        root.shared.probed_features()?;

        let mode = root.shared.new_mode(&self.folder, mode, guard)?;
        let create_in = |staging: Arc<StagingFolder>| -> VfsResult<_> {
            let name = staging.fresh_name('u');
            let created = self.create(&staging, &name, mode, guard)?;
            Ok((staging, name, created))
        };
        // Only a failure is worth the look whether another program has removed the folder.
        let first_try = root.known_staging(epoch)?.and_then(|staging| create_in(staging).ok());
        let (staging, name, (file, stat)) = first_try.map_or_else(|| create_in(root.staging(epoch, guard)?), Ok)?;
        let staged = Arc::new(StagedFile::new(root, staging.clone(), name.clone(), identity(&stat), file, self));
        staging.add(&name, &staged);
        Ok(staged)
    }

    fn create(
        &self,
        staging: &StagingFolder,
        name: &str,
        mode: NewMode,
        guard: &GuardRef,
    ) -> VfsResult<(OwnedFd, Statx)> {
        let staged = (&staging.folder, name.as_bytes());
        let created = if !self.gives_group && !mode.is_under_acl && !staging.gives_attributes {
            create_at(staged, mode, guard)
        } else if self.was_free {
            self.create_in_folder(staged, mode, guard)
        } else {
            self.create_replacement(staged, mode, guard)
        };

        let prepared = created.and_then(|file| {
            let stat = fix_mode(&file, mode, guard)?;
            self.root.ownership.chown(&file, guard)?;
            Ok((file, stat))
        });
        prepared.map_err(|error| {
            let _ = rustix::fs::unlinkat(&staging.folder, name, AtFlags::empty());
            if matches!(error, VfsError::NotFound) { staging.missing_error(guard) } else { error }
        })
    }

    /// Like [`Self::create_in_folder`], but nobody can open the file there, because the old one may be private.
    fn create_replacement(&self, staged: EntryRef<'_>, mode: NewMode, guard: &GuardRef) -> VfsResult<OwnedFd> {
        // The upload keeps this mode if the old file is gone by its end.
        let bits = if mode.is_under_acl { self.inherited_bits(mode, guard)? } else { mode.bits };

        let file = self.create_in_folder(staged, NewMode { bits: 0o600, ..mode }, guard)?;
        fix_mode(&file, NewMode { bits, is_under_acl: false }, guard)?;
        Ok(file)
    }

    /// Returns what the folder's default ACL leaves of `mode`, by trying it.
    fn inherited_bits(&self, mode: NewMode, guard: &GuardRef) -> VfsResult<u32> {
        let name = new_upload_name();
        let found = stat_of(guard, create_at((&self.folder, name.as_bytes()), mode, guard)?);

        let _ = rustix::fs::unlinkat(&self.folder, &name, AtFlags::empty());
        Ok(u32::from(found?.stx_mode) & MODE_BITS)
    }

    /// Creates the file in its destination folder, and moves it to `staged`. It then has what any file gets there. The
    /// service may lack the right to set that group itself.
    fn create_in_folder(&self, staged: EntryRef<'_>, mode: NewMode, guard: &GuardRef) -> VfsResult<OwnedFd> {
        let name = new_upload_name();
        let hidden = (&*self.folder, name.as_bytes());
        let file = create_at(hidden, mode, guard)?;

        if let Err(error) = self.root.shared.fs_kind.rename_to_unused(guard, hidden, staged) {
            drop(file);
            let _ = rustix::fs::unlinkat(&self.folder, &name, AtFlags::empty());
            return Err(error);
        }
        Ok(file)
    }
}

impl OpenRoot {
    /// Resolves an upload's destination, following symlinks. Fails if the destination exists and is not a regular file.
    pub(super) fn target(self: &Arc<Self>, path: &[u8], guard: &GuardRef) -> VfsResult<Target> {
        if path.is_empty() {
            return Err(VfsError::IsDirectory);
        }
        let found = self.follow(path, Access::Sync, UPLOAD_HOPS, guard)?;
        match found.stat.as_ref().map(kind) {
            None | Some(FileKind::File) => {}
            Some(FileKind::Directory) => return Err(VfsError::IsDirectory),
            Some(FileKind::Symlink | FileKind::Other) => return Err(VfsError::SpecialFile),
        }
        self.target_at(found.resolved, found.stat.is_none(), guard)
    }

    pub(super) fn target_at(self: &Arc<Self>, at: ResolvedPath, was_free: bool, guard: &GuardRef) -> VfsResult<Target> {
        let folder = stat_of(guard, &at.folder)?;
        let folder_inode = inode_name(&folder);
        let gives_group = may_give_group(at.fs_kind, &folder);
        let folder_path = self.path_below(&at.folder, guard)?;
        let folders = see_folders(at.fs_kind, &at.folder, &folder_path, guard)?.into();
        let path = join(folder_path, &at.name);
        Ok(Target {
            root: Arc::clone(self),
            folder: at.folder,
            folder_inode,
            name: at.name,
            path,
            was_free,
            gives_group,
            folders,
        })
    }
}

fn create_at((folder, name): EntryRef<'_>, mode: NewMode, guard: &GuardRef) -> VfsResult<OwnedFd> {
    let flags = OFlags::RDWR | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    guarded(guard, || rustix::fs::openat(folder, name, flags, Mode::from_raw_mode(mode.bits)))
}
