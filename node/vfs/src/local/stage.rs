//! Begins an upload: resolves its destination and creates its temporary file in this node's staging folder (protocol
//! rule 8.2).

use std::os::fd::OwnedFd;
use std::sync::Arc;

use rustix::fs::{AtFlags, Mode, OFlags, Statx};

use crate::{FileKind, GuardRef, InodeName, VfsError, VfsResult};

use super::attributes::fix_mode;
use super::owner::Ownership;
use super::real_path::join;
use super::resolve::{Access, ResolvedPath, UPLOAD_HOPS};
use super::root::OpenRoot;
use super::staged::StagedFile;
use super::staging::StagingFolder;
use super::system::{identity, inode_name, kind, stat_of};

/// The destination of an upload. It holds the folder open, so the upload follows if the folder is moved.
#[derive(Clone)]
pub(super) struct Target {
    /// The root in which the destination was resolved.
    pub root: Arc<OpenRoot>,
    pub folder: Arc<OwnedFd>,
    pub folder_inode: InodeName,
    pub name: Vec<u8>,
    /// The destination's canonical path below the root. It is not updated if a parent folder is moved.
    pub path: Vec<u8>,
    /// Whether the name was free when the upload began.
    pub was_free: bool,
}

impl Target {
    pub fn place(&self) -> (&OwnedFd, &[u8]) {
        (&self.folder, &self.name)
    }

    pub fn stage(self, mode: u32, epoch: u64, guard: &GuardRef) -> VfsResult<Arc<StagedFile>> {
        let root = Arc::clone(&self.root);
        let create_in = |staging: Arc<StagingFolder>| -> VfsResult<_> {
            let name = staging.fresh_name('u');
            let created = create(&staging, &name, root.shared.new_mode(mode), &root.ownership, guard)?;
            Ok((staging, name, created))
        };
        // Only a failure is worth the look whether another program has removed the folder.
        let first_try = root.known_staging(epoch)?.and_then(|staging| create_in(staging).ok());
        let (staging, name, (file, stat)) = first_try.map_or_else(|| create_in(root.staging(epoch, guard)?), Ok)?;
        let staged = Arc::new(StagedFile::new(root, staging.clone(), name.clone(), identity(&stat), file, self));
        staging.add(&name, &staged);
        Ok(staged)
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

    /// Like [`Self::target`], without another look at a name that was just found free.
    pub(super) fn free_target(self: &Arc<Self>, path: &[u8], guard: &GuardRef) -> VfsResult<Target> {
        self.target_at(self.resolve(path, Access::Sync, guard)?, true, guard)
    }

    fn target_at(self: &Arc<Self>, at: ResolvedPath, was_free: bool, guard: &GuardRef) -> VfsResult<Target> {
        let folder_inode = inode_name(&stat_of(guard, &at.folder)?);
        let path = join(self.path_below(&at.folder, guard)?, &at.name);
        Ok(Target { root: Arc::clone(self), folder: at.folder, folder_inode, name: at.name, path, was_free })
    }
}

fn create(
    staging: &StagingFolder,
    name: &str,
    mode: u32,
    ownership: &Ownership,
    guard: &GuardRef,
) -> VfsResult<(OwnedFd, Statx)> {
    let flags = OFlags::RDWR | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let file =
        super::system::guarded(guard, || rustix::fs::openat(&staging.folder, name, flags, Mode::from_raw_mode(mode)))
            .map_err(|error| match error {
            VfsError::NotFound => staging.missing_error(guard),
            other => other,
        })?;
    match fix_mode(&file, mode, guard).and_then(|stat| ownership.chown(&file, guard).map(|()| stat)) {
        Ok(stat) => Ok((file, stat)),
        Err(error) => {
            let _ = rustix::fs::unlinkat(&staging.folder, name, AtFlags::empty());
            Err(error)
        }
    }
}
