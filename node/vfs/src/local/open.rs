//! Opens a regular file in place, or creates one with EXCL.

use std::os::fd::OwnedFd;

use rustix::fs::{Mode, OFlags};

use crate::{FileKind, GuardRef, InodeName, OpenHow, VfsError, VfsResult};

use super::attributes::fix_mode;
use super::file::LocalFile;
use super::inherit::NewMode;
use super::real_path::join;
use super::resolve::{Access, HOPS, ResolvedPath};
use super::root::OpenRoot;
use super::system::{inode_name, kind, stat_of};
use super::writers::mark_writer_at;

impl OpenRoot {
    pub(super) fn open(&self, path: &[u8], how: OpenHow, guard: &GuardRef) -> VfsResult<LocalFile> {
        let opened =
            if how.exclusive { self.make_exclusive(path, how, guard) } else { self.open_existing(path, how, guard) };
        opened.map(|file| file.appending(how.append))
    }

    /// Creates a file that is written in place (protocol rule 8.4). Its first sync also syncs its folder.
    fn make_exclusive(&self, path: &[u8], how: OpenHow, guard: &GuardRef) -> VfsResult<LocalFile> {
        let resolved = self.resolve(path, Access::Sync, guard)?;
        let mode = self.shared.new_mode(&resolved.folder, how.mode, guard)?;
        let flags = flags(how) | OFlags::CREATE | OFlags::EXCL;
        let file = resolved.open(flags, Mode::from_raw_mode(mode.bits), guard)?;
        // Do not unlink on failure, because the name may refer to another file by now.
        let inode = self.init_new_file(&file, mode, guard).map_err(VfsError::made)?;
        if !mark_writer_at(&resolved, &file, guard).map_err(VfsError::made)? {
            return Err(VfsError::NotFound.made());
        }
        Ok(LocalFile::new(self.shared.clone(), file, inode, Some(resolved.folder)))
    }

    fn init_new_file(&self, file: &OwnedFd, mode: NewMode, guard: &GuardRef) -> VfsResult<InodeName> {
        fix_mode(file, mode, guard)?;
        self.ownership.chown(file, guard)?;
        Ok(inode_name(&stat_of(guard, file)?))
    }

    /// Opens an existing file. A handle for writing also holds the parent folder and syncs it with the file, because
    /// the node that created the file may never sync that folder.
    fn open_existing(&self, path: &[u8], how: OpenHow, guard: &GuardRef) -> VfsResult<LocalFile> {
        let mut access = if how.write || how.append { Access::Sync } else { Access::Names };
        let mut opened = self.open_followed(path, how, access, guard);

        // We cannot have created a file in an unreadable folder, so it needs no sync.
        if access == Access::Sync && matches!(opened, Err(VfsError::Denied)) {
            access = Access::Names;
            opened = self.open_followed(path, how, access, guard);
        }
        let (file, resolved) = opened?;

        let stat = stat_of(guard, &file)?;
        match kind(&stat) {
            FileKind::File => {}
            FileKind::Directory => return Err(VfsError::IsDirectory),
            _ => return Err(VfsError::SpecialFile),
        }

        let real_path = match self.path_below(&resolved.folder, guard) {
            Ok(folder) => Some(join(folder, &resolved.name)),
            Err(error @ VfsError::Stopped(_)) => return Err(error),
            // The folder has just left the root, or its path is too long.
            Err(_) => None,
        };
        let named_in = (access == Access::Sync).then_some(resolved.folder);
        Ok(LocalFile::new(self.shared.clone(), file, inode_name(&stat), named_in).found_at(real_path))
    }

    /// Opens a file and returns it with its folder and name. Symlinks are followed one at a time, so that each target is
    /// authorized before it is opened.
    fn open_followed(
        &self,
        path: &[u8],
        how: OpenHow,
        access: Access,
        guard: &GuardRef,
    ) -> VfsResult<(OwnedFd, ResolvedPath)> {
        if path.is_empty() {
            return Err(VfsError::IsDirectory);
        }
        let mut resolved = self.resolve(path, access, guard)?;
        for _ in 0..=HOPS {
            match resolved.open(flags(how), Mode::empty(), guard) {
                Err(VfsError::LinkLoop) => resolved = self.hop(&resolved, access, guard)?,
                // The file has lost its name meanwhile, so the name is opened again.
                Ok(file) if (how.write || how.append) && !mark_writer_at(&resolved, &file, guard)? => {}
                other => return Ok((other?, resolved)),
            }
        }
        Err(VfsError::LinkLoop)
    }
}

fn flags(how: OpenHow) -> OFlags {
    let access = match (how.read, how.write || how.append) {
        (_, false) => OFlags::RDONLY,
        (false, true) => OFlags::WRONLY,
        (true, true) => OFlags::RDWR,
    };
    if how.append { access | OFlags::APPEND } else { access }
}
