//! Resolves a client's path to an open parent folder and a final component.
//!
//! The kernel resolves paths under the root's descriptor. No path is checked first and opened later.

use std::os::fd::{AsFd, OwnedFd};
use std::sync::Arc;

use rustix::fs::{Mode, OFlags, ResolveFlags, Statx};
use rustix::io::Errno;

use crate::{FileKind, GuardRef, Use, VfsError, VfsResult};

use super::keeper::Keeper;
use super::place::Place;
use super::root::OpenRoot;
use super::system::{attempt, fact, guarded, kind};

/// The maximum number of symlinks that an upload follows at the final component.
pub(super) const UPLOAD_HOPS: usize = 8;
/// The maximum number of symlinks that other operations follow at the final component, as in the kernel.
pub(super) const HOPS: usize = 40;
/// The kernel's bound on a path, its NUL included.
const PATH_MAX: usize = 4096;

/// The access with which a folder is opened. `Names` needs no read permission, but its descriptor cannot be synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Access {
    Names,
    Sync,
}

/// A path's final component and its open parent folder. The entry need not exist.
pub(super) struct Spot {
    pub folder: Arc<OwnedFd>,
    pub name: Vec<u8>,
    pub keeper: Keeper,
    /// The path by which the folder was opened. It may contain symlinks, and `..` from a symlink's target.
    folder_path: Vec<u8>,
}

/// A [`Spot`] after following symlinks, with its metadata if the entry exists.
pub(super) struct Found {
    pub spot: Spot,
    pub stat: Option<Statx>,
}

impl Spot {
    /// Opens the entry. Fails with [`VfsError::LinkLoop`] if it is a symlink.
    pub fn open(&self, flags: OFlags, mode: Mode, guard: &GuardRef) -> VfsResult<OwnedFd> {
        let flags = flags | OFlags::NOFOLLOW | OFlags::NOCTTY | OFlags::NONBLOCK;
        self.keeper.open(guard, &self.folder, &self.name, flags, mode)?.map_err(fact)
    }

    /// Opens an entry of any kind with `O_PATH`, for metadata operations.
    pub fn open_path(&self, guard: &GuardRef) -> VfsResult<OwnedFd> {
        open_path_at(self.keeper, (&self.folder, &self.name), guard)
    }

    fn again(&self) -> Spot {
        Spot {
            folder: self.folder.clone(),
            name: self.name.clone(),
            keeper: self.keeper,
            folder_path: self.folder_path.clone(),
        }
    }

    pub fn look(&self, guard: &GuardRef) -> VfsResult<Option<Statx>> {
        self.keeper.look(guard, &self.folder, &self.name)
    }

    pub fn stat(&self, guard: &GuardRef) -> VfsResult<Statx> {
        self.look(guard)?.ok_or(VfsError::NotFound)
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
pub(super) fn open_path_at(keeper: Keeper, (folder, name): Place<'_>, guard: &GuardRef) -> VfsResult<OwnedFd> {
    keeper.open(guard, folder, name, OFlags::PATH | OFlags::NOFOLLOW, Mode::empty())?.map_err(fact)
}

fn split(path: &[u8]) -> (&[u8], &[u8]) {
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
        self.refuse_ours(&folder, guard)?;
        Ok(Arc::new(folder))
    }

    /// Opens a path with `openat2` under the root. The caller must check that the result is outside `.flotilla`.
    pub(super) fn open_in_root(&self, path: &[u8], flags: OFlags, guard: &GuardRef) -> VfsResult<OwnedFd> {
        if path.len() >= PATH_MAX {
            return Err(VfsError::NameTooLong);
        }
        match self.open_as_remembered(path, flags, guard) {
            Err(VfsError::NotFound) if self.shared.keeper.is_remote() => self.open_anew(path, flags, guard),
            found => found,
        }
    }

    pub(super) fn open_as_remembered(&self, path: &[u8], flags: OFlags, guard: &GuardRef) -> VfsResult<OwnedFd> {
        let resolve = ResolveFlags::IN_ROOT | ResolveFlags::NO_MAGICLINKS | ResolveFlags::NO_XDEV;
        let flags = flags | OFlags::CLOEXEC;
        guarded(guard, || rustix::fs::openat2(self.folder.as_fd(), path, flags, Mode::empty(), resolve))
    }

    /// Retries a failed open on a share, because another node may have created the path. Revalidates each component
    /// after the cached ones, up to the first that is really missing.
    fn open_anew(&self, path: &[u8], flags: OFlags, guard: &GuardRef) -> VfsResult<OwnedFd> {
        let ends = path.iter().enumerate().filter(|(_, byte)| **byte == b'/').map(|(at, _)| at);
        let ends: Vec<usize> = ends.chain([path.len()]).collect();
        let open = |end: usize| self.open_as_remembered(&path[..end], OFlags::PATH, guard);
        let known = ends.partition_point(|end| !matches!(open(*end), Err(VfsError::NotFound)));
        let mut above = known.checked_sub(1).map(|last| ends[last]);
        for end in &ends[known..] {
            let folder = above.map(open).transpose()?;
            let start = above.map_or(0, |above| above + 1);
            self.shared.keeper.ask(guard, folder.as_ref().unwrap_or(&self.folder), &path[start..*end])?;
            above = Some(*end);
        }
        self.open_as_remembered(path, flags, guard)
    }

    /// Resolves a path to its parent folder and final component. Fails with [`VfsError::Denied`] for the root itself.
    pub(super) fn spot(&self, path: &[u8], access: Access, guard: &GuardRef) -> VfsResult<Spot> {
        check_path(path)?;
        self.spot_of_raw(path, access, guard)
    }

    fn spot_of_raw(&self, path: &[u8], access: Access, guard: &GuardRef) -> VfsResult<Spot> {
        let (folder_path, name) = split(path);
        if name.is_empty() {
            return Err(VfsError::Denied);
        }
        let folder = self.folder(folder_path, access, guard);
        let folder = folder.map_err(|error| self.missing(folder_path, name, error, guard))?;
        self.refuse_our_name(&folder, name, guard)?;
        self.judge(&folder, name, Use::Operate, guard)?;
        Ok(Spot { folder, name: name.to_vec(), keeper: self.shared.keeper, folder_path: folder_path.to_vec() })
    }

    /// Replaces "not found" and "not a directory" with the guard's refusal if the user may not use the folder.
    /// Otherwise symlinks would reveal which names exist in forbidden folders.
    pub(super) fn missing(&self, folder: &[u8], name: &[u8], error: VfsError, guard: &GuardRef) -> VfsError {
        if !matches!(error, VfsError::NotFound | VfsError::NotDirectory) {
            return error;
        }
        let judged = guard.may_use(name, Use::Operate, &mut || self.real_path(folder, guard));
        let judged = judged.and_then(|()| match self.open_in_root(folder, OFlags::PATH | OFlags::NOFOLLOW, guard) {
            // A dangling symlink is authorized at its target.
            Ok(_) => self.follow(folder, Access::Names, HOPS, guard).map(drop),
            Err(_) => Ok(()),
        });
        match judged {
            Err(refused @ (VfsError::NotAllowed(_) | VfsError::Stopped(_))) => refused,
            _ => error,
        }
    }

    /// Authorizes the use of a name in an open folder.
    pub(super) fn judge(&self, folder: &OwnedFd, name: &[u8], how: Use, guard: &GuardRef) -> VfsResult<()> {
        guard.may_use(name, how, &mut || self.path_below(folder, guard))
    }

    /// Authorizes an operation on the folder itself, by the permissions of its parent.
    pub(super) fn judge_itself(&self, folder: &OwnedFd, guard: &GuardRef) -> VfsResult<()> {
        guard.may_use(b"", Use::Operate, &mut || Ok(split(&self.path_below(folder, guard)?).0.to_vec()))
    }

    /// Like [`Self::spot`], but follows symlinks at the final component.
    pub(super) fn follow(&self, path: &[u8], access: Access, hops: usize, guard: &GuardRef) -> VfsResult<Found> {
        let mut spot = self.spot(path, access, guard)?;
        for _ in 0..=hops {
            let stat = spot.look(guard)?;
            if stat.as_ref().is_none_or(|stat| kind(stat) != FileKind::Symlink) {
                return Ok(Found { spot, stat });
            }
            spot = self.hop(&spot, access, guard)?;
        }
        Err(VfsError::LinkLoop)
    }

    /// Follows one symlink. Returns the same location if it is no longer a symlink.
    pub(super) fn hop(&self, spot: &Spot, access: Access, guard: &GuardRef) -> VfsResult<Spot> {
        let target = match attempt(guard, || rustix::fs::readlinkat(&spot.folder, &spot.name[..], Vec::new()))? {
            Ok(target) => target,
            Err(Errno::INVAL) => return Ok(spot.again()),
            Err(errno) => return Err(fact(errno)),
        };
        let next = link_target(&spot.folder_path, target.as_bytes())?;
        self.spot_of_raw(&next, access, guard)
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
