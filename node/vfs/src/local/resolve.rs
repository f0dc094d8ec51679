//! Resolves a client's path to an open parent folder and a final component.
//!
//! The kernel resolves paths under the root's descriptor. No path is checked first and opened later.

use std::os::fd::{AsFd, OwnedFd};
use std::sync::Arc;

use rustix::fs::{Mode, OFlags, ResolveFlags, Statx};
use rustix::io::Errno;

use crate::{FileKind, GuardRef, NameUse, VfsError, VfsResult};

use super::fs_kind::FsKind;
use super::place::EntryRef;
use super::root::OpenRoot;
use super::system::{attempt, guarded, kind, vfs_error};
use super::temporary_names::is_temporary;

/// The maximum number of symlinks that an upload follows at the final component.
pub(super) const UPLOAD_HOPS: usize = 8;
/// The maximum number of symlinks to follow at a path's final component, the same as the kernel's limit. Uploads use
/// [`UPLOAD_HOPS`] instead.
pub(super) const HOPS: usize = 40;
/// The kernel's bound on a path, its NUL included.
const PATH_MAX: usize = 4096;

/// The purpose for which a folder is opened. `Names` allows access to entries by name, and needs no read permission.
/// `Sync` also allows syncing the folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Access {
    Names,
    Sync,
}

/// A path's final component and its open parent folder. The entry need not exist.
pub(super) struct ResolvedPath {
    pub folder: Arc<OwnedFd>,
    pub name: Vec<u8>,
    pub fs_kind: FsKind,
    /// The path by which the folder was opened. It may contain symlinks, and `..` from a symlink's target.
    pub folder_path: Vec<u8>,
}

/// A [`ResolvedPath`] after following symlinks, with its metadata if the entry exists.
pub(super) struct FollowedPath {
    pub resolved: ResolvedPath,
    pub stat: Option<Statx>,
}

impl ResolvedPath {
    /// Opens the entry. Fails with [`VfsError::LinkLoop`] if it is a symlink.
    pub fn open(&self, flags: OFlags, mode: Mode, guard: &GuardRef) -> VfsResult<OwnedFd> {
        let flags = flags | OFlags::NOFOLLOW | OFlags::NOCTTY | OFlags::NONBLOCK;
        self.fs_kind.open(guard, &self.folder, &self.name, flags, mode)?.map_err(vfs_error)
    }

    /// Opens an entry of any kind with `O_PATH`, for metadata operations.
    pub fn open_path(&self, guard: &GuardRef) -> VfsResult<OwnedFd> {
        open_path_at(self.fs_kind, (&self.folder, &self.name), guard)
    }

    fn duplicate(&self) -> ResolvedPath {
        ResolvedPath {
            folder: self.folder.clone(),
            name: self.name.clone(),
            fs_kind: self.fs_kind,
            folder_path: self.folder_path.clone(),
        }
    }

    pub fn lstat(&self, guard: &GuardRef) -> VfsResult<Option<Statx>> {
        self.fs_kind.lstat(guard, &self.folder, &self.name)
    }

    pub fn stat(&self, guard: &GuardRef) -> VfsResult<Statx> {
        self.lstat(guard)?.ok_or(VfsError::NotFound)
    }

    pub fn place(&self) -> (&OwnedFd, &[u8]) {
        (&self.folder, &self.name)
    }
}

/// Checks that a path is relative, canonical and free of NUL, as front ends must ensure. It never repairs a path.
pub(super) fn check_path(path: &[u8]) -> VfsResult<()> {
    if path.len() >= PATH_MAX {
        return Err(VfsError::NameTooLong);
    }
    if path.contains(&0) {
        return Err(VfsError::Invalid("a name contains NUL"));
    }
    if !path.is_empty() && path.split(|&byte| byte == b'/').any(|part| matches!(part, b"" | b"." | b"..")) {
        return Err(VfsError::Invalid("a path is not canonical"));
    }
    Ok(())
}

/// Opens a name in a folder with `O_PATH`, for metadata operations. Does not follow a symlink.
pub(super) fn open_path_at(fs_kind: FsKind, (folder, name): EntryRef<'_>, guard: &GuardRef) -> VfsResult<OwnedFd> {
    fs_kind.open(guard, folder, name, OFlags::PATH | OFlags::NOFOLLOW, Mode::empty())?.map_err(vfs_error)
}

pub(super) fn split(path: &[u8]) -> (&[u8], &[u8]) {
    match path.iter().rposition(|&byte| byte == b'/') {
        Some(at) => (&path[..at], &path[at + 1..]),
        None => (&[], path),
    }
}

impl OpenRoot {
    /// Opens a folder. Follows symlinks in all components, but never out of the root.
    pub(super) fn folder(&self, path: &[u8], access: Access, guard: &GuardRef) -> VfsResult<Arc<OwnedFd>> {
        if path.is_empty() {
            return Ok(self.folder.clone());
        }
        let kind = match access {
            Access::Names => OFlags::PATH,
            Access::Sync => OFlags::RDONLY,
        };
        let folder = self.open_in_root(path, kind | OFlags::DIRECTORY, guard)?;
        self.refuse_internal_dir(&folder, guard)?;
        Ok(Arc::new(folder))
    }

    /// Opens a path with `openat2` under the root. The caller must check that the result is outside `.flotilla`.
    pub(super) fn open_in_root(&self, path: &[u8], flags: OFlags, guard: &GuardRef) -> VfsResult<OwnedFd> {
        if path.len() >= PATH_MAX {
            return Err(VfsError::NameTooLong);
        }
        match self.open_cached(path, flags, guard) {
            Err(VfsError::NotFound) if !self.shared.fs_kind.has_fresh_lookups() => {
                self.open_revalidated(path, flags, guard)
            }
            found => found,
        }
    }

    pub(super) fn open_cached(&self, path: &[u8], flags: OFlags, guard: &GuardRef) -> VfsResult<OwnedFd> {
        let resolve = ResolveFlags::IN_ROOT | ResolveFlags::NO_MAGICLINKS | ResolveFlags::NO_XDEV;
        let flags = flags | OFlags::CLOEXEC;
        guarded(guard, || rustix::fs::openat2(self.folder.as_fd(), path, flags, Mode::empty(), resolve))
    }

    /// Retries an open that found nothing on a network share, because another node may have created the path. Bypasses
    /// the kernel's cache for each component that seems missing, and stops at the first that really is.
    fn open_revalidated(&self, path: &[u8], flags: OFlags, guard: &GuardRef) -> VfsResult<OwnedFd> {
        let ends = path.iter().enumerate().filter(|(_, byte)| **byte == b'/').map(|(at, _)| at);
        let ends: Vec<usize> = ends.chain([path.len()]).collect();
        let open = |end: usize| self.open_cached(&path[..end], OFlags::PATH, guard);
        let known = ends.partition_point(|end| !matches!(open(*end), Err(VfsError::NotFound)));
        let mut above = known.checked_sub(1).map(|last| ends[last]);
        for end in &ends[known..] {
            let folder = above.map(open).transpose()?;
            let start = above.map_or(0, |above| above + 1);
            self.shared.fs_kind.revalidate(guard, folder.as_ref().unwrap_or(&self.folder), &path[start..*end])?;
            above = Some(*end);
        }
        self.open_cached(path, flags, guard)
    }

    /// Resolves a path to its parent folder and final component. Fails with [`VfsError::Denied`] for the root itself.
    pub(super) fn resolve(&self, path: &[u8], access: Access, guard: &GuardRef) -> VfsResult<ResolvedPath> {
        check_path(path)?;
        self.resolve_raw(path, access, guard)
    }

    /// Like [`Self::resolve`], but reuses the folder of `other` if both paths name the same one.
    pub(super) fn resolve_beside(
        &self,
        other: &ResolvedPath,
        path: &[u8],
        access: Access,
        guard: &GuardRef,
    ) -> VfsResult<ResolvedPath> {
        check_path(path)?;
        if split(path).0 != other.folder_path {
            return self.resolve_raw(path, access, guard);
        }

        self.resolve_with(path, |_| Ok(Arc::clone(&other.folder)), guard)
    }

    fn resolve_raw(&self, path: &[u8], access: Access, guard: &GuardRef) -> VfsResult<ResolvedPath> {
        self.resolve_with(path, |folder| self.folder(folder, access, guard), guard)
    }

    fn resolve_with(
        &self,
        path: &[u8],
        open_folder: impl FnOnce(&[u8]) -> VfsResult<Arc<OwnedFd>>,
        guard: &GuardRef,
    ) -> VfsResult<ResolvedPath> {
        let (folder_path, name) = split(path);
        if name.is_empty() || is_temporary(self.shared.fs_kind, name) {
            return Err(VfsError::Denied);
        }
        let folder = open_folder(folder_path);
        let folder = folder.map_err(|error| self.mask_missing(folder_path, name, error, guard))?;
        self.refuse_internal_name(&folder, name, guard)?;
        self.authorize(&folder, name, NameUse::Operate, guard)?;
        Ok(ResolvedPath {
            folder,
            name: name.to_vec(),
            fs_kind: self.shared.fs_kind,
            folder_path: folder_path.to_vec(),
        })
    }

    /// Turns "not found" and "not a directory" into "permission denied" if the user may not use the folder. Otherwise a
    /// user could probe through symlinks which names exist in forbidden folders.
    pub(super) fn mask_missing(&self, folder: &[u8], name: &[u8], error: VfsError, guard: &GuardRef) -> VfsError {
        if !matches!(error, VfsError::NotFound | VfsError::NotDirectory) {
            return error;
        }
        let authorized = guard.may_use(name, NameUse::Operate, &mut || self.real_path(folder, guard));
        let authorized =
            authorized.and_then(|()| match self.open_in_root(folder, OFlags::PATH | OFlags::NOFOLLOW, guard) {
                // A dangling symlink is authorized at its target.
                Ok(_) => self.follow(folder, Access::Names, HOPS, guard).map(drop),
                Err(_) => Ok(()),
            });
        match authorized {
            Err(refused @ (VfsError::NotAllowed(_) | VfsError::Stopped(_))) => refused,
            _ => error,
        }
    }

    /// Authorizes the use of a name in an open folder.
    pub(super) fn authorize(&self, folder: &OwnedFd, name: &[u8], how: NameUse, guard: &GuardRef) -> VfsResult<()> {
        guard.may_use(name, how, &mut || self.path_below(folder, guard))
    }

    /// Authorizes an operation on the folder itself, by the permissions of its parent.
    pub(super) fn authorize_folder(&self, folder: &OwnedFd, guard: &GuardRef) -> VfsResult<()> {
        guard.may_use(b"", NameUse::Operate, &mut || Ok(split(&self.path_below(folder, guard)?).0.to_vec()))
    }

    /// Resolves a path to its parent folder and final component, following up to `hops` symlinks at the final
    /// component.
    pub(super) fn follow(&self, path: &[u8], access: Access, hops: usize, guard: &GuardRef) -> VfsResult<FollowedPath> {
        let mut resolved = self.resolve(path, access, guard)?;
        for _ in 0..=hops {
            let stat = resolved.lstat(guard)?;
            if stat.as_ref().is_none_or(|stat| kind(stat) != FileKind::Symlink) {
                return Ok(FollowedPath { resolved, stat });
            }
            resolved = self.hop(&resolved, access, guard)?;
        }
        Err(VfsError::LinkLoop)
    }

    /// Follows the symlink at `resolved` by one step. Returns a copy of `resolved` if that entry is no longer a
    /// symlink.
    pub(super) fn hop(&self, resolved: &ResolvedPath, access: Access, guard: &GuardRef) -> VfsResult<ResolvedPath> {
        let target = match attempt(guard, || rustix::fs::readlinkat(&resolved.folder, &resolved.name[..], Vec::new()))?
        {
            Ok(target) => target,
            Err(Errno::INVAL) => return Ok(resolved.duplicate()),
            Err(errno) => return Err(vfs_error(errno)),
        };
        let next = link_target(&resolved.folder_path, target.as_bytes())?;
        self.resolve_raw(&next, access, guard)
    }
}

/// Joins a symlink's target to its folder's path. `..` is left for the kernel, because it means the real parent and not
/// the lexical one.
fn link_target(folder_path: &[u8], target: &[u8]) -> VfsResult<Vec<u8>> {
    let mut path =
        if target.starts_with(b"/") || folder_path.is_empty() { Vec::new() } else { [folder_path, b"/"].concat() };
    path.extend_from_slice(target);
    let start = path.iter().position(|&byte| byte != b'/').unwrap_or(path.len());
    path.drain(..start);
    // A link to `x/`, `..` or the root names a folder, and has no usable final component.
    match split(&path).1 {
        b"" | b"." | b".." => Err(VfsError::IsDirectory),
        _ => Ok(path),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn only_canonical_relative_paths_are_taken() {
        for good in [&b""[..], b"a", b"a/b", b"...", b"a/...", b"-x", b"\xff/ y "] {
            assert!(check_path(good).is_ok(), "{good:?}");
        }
        for bad in [&b"/"[..], b"/a", b"a/", b"a//b", b".", b"..", b"a/../b", b"a/.", b"a\0b"] {
            assert!(check_path(bad).is_err(), "{bad:?}");
        }
        assert!(matches!(check_path(&[b'a'; 4096]), Err(VfsError::NameTooLong)));
    }

    #[test]
    fn link_targets_join_to_the_folder_of_the_link() {
        assert_eq!(link_target(b"a/b", b"../c").unwrap(), b"a/b/../c");
        assert_eq!(link_target(b"a", b"//etc/x").unwrap(), b"etc/x");
        assert_eq!(link_target(b"", b"x").unwrap(), b"x");
        assert!(matches!(link_target(b"a", b".."), Err(VfsError::IsDirectory)));
        assert!(matches!(link_target(b"a", b"/"), Err(VfsError::IsDirectory)));
    }
}
