//! Assigns the files and folders that a session creates to its user's uid and gid.

use std::os::fd::OwnedFd;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::fs::{AtFlags, Gid, Uid};
use rustix::io::Errno;

use crate::{FileKind, GuardRef, Owner, VfsError, VfsResult};

use super::fs_kind::FsKind;
use super::place::EntryRef;
use super::resolve::open_path_at;
use super::system::{attempt, kind, stat_of, vfs_error};

/// The mask of CAP_CHOWN, CAP_DAC_OVERRIDE and CAP_FOWNER (`linux/capability.h`). They let the process change a file's
/// owner, and then still write it and set its mode and times.
const REQUIRED_CAPS: u64 = 1 << 0 | 1 << 1 | 1 << 3;

/// Whether the process has all capabilities in [`REQUIRED_CAPS`].
static CAN_CHOWN: LazyLock<bool> =
    LazyLock::new(|| std::fs::read_to_string("/proc/self/status").is_ok_and(|status| has_required_caps(&status)));

fn has_required_caps(status: &str) -> bool {
    let effective = status.lines().find_map(|line| line.strip_prefix("CapEff:"));
    effective
        .and_then(|held| u64::from_str_radix(held.trim(), 16).ok())
        .is_some_and(|held| held & REQUIRED_CAPS == REQUIRED_CAPS)
}

/// The uid and gid to assign to new files and folders under one root folder.
#[derive(Default)]
pub(super) struct Ownership {
    owner: Owner,
    /// Whether the warning about a failed change of owner was logged.
    has_warned: AtomicBool,
}

impl Ownership {
    pub fn new(owner: Owner) -> Self {
        Self { owner, has_warned: AtomicBool::new(false) }
    }

    /// Returns the same ownership, for a root that is opened again.
    pub fn renewed(&self) -> Self {
        Self::new(self.owner)
    }

    fn ids(&self) -> Option<(Option<Uid>, Option<Gid>)> {
        let Owner { uid, gid } = self.owner;
        if uid.is_none() && gid.is_none() {
            return None;
        }
        if !*CAN_CHOWN {
            self.warn_once("a capability is missing");
            return None;
        }
        Some((uid.map(Uid::from_raw), gid.map(Gid::from_raw)))
    }

    /// Sets the owner of a new file or folder. A lack of permission is only logged.
    ///
    /// A user's configured gid thus takes precedence over the group that the folder gives.
    pub fn chown(&self, made: &OwnedFd, guard: &GuardRef) -> VfsResult<()> {
        let Some((uid, gid)) = self.ids() else { return Ok(()) };
        match attempt(guard, || rustix::fs::chownat(made, c"", uid, gid, AtFlags::EMPTY_PATH))? {
            Ok(()) => Ok(()),
            Err(errno @ (Errno::PERM | Errno::ACCESS | Errno::INVAL | Errno::OPNOTSUPP | Errno::ROFS)) => {
                self.warn_once(&errno.to_string());
                Ok(())
            }
            Err(errno) => Err(vfs_error(errno)),
        }
    }

    /// Sets the owner of the newly created folder or symlink at `place`. `made` is the file type that was created.
    ///
    /// Does nothing if the entry has another type or does not belong to this process's uid, because another program has
    /// then replaced it.
    pub fn chown_at(&self, fs_kind: FsKind, place: EntryRef<'_>, made: FileKind, guard: &GuardRef) -> VfsResult<()> {
        if self.ids().is_none() {
            return Ok(());
        }
        let found = match open_path_at(fs_kind, place, guard) {
            Ok(found) => found,
            // It was removed concurrently.
            Err(VfsError::NotFound) => return Ok(()),
            Err(error) => return Err(error),
        };
        let stat = stat_of(guard, &found)?;
        if kind(&stat) != made || stat.stx_uid != rustix::process::geteuid().as_raw() {
            return Ok(());
        }
        self.chown(&found, guard)
    }

    fn warn_once(&self, why: &str) {
        if !self.has_warned.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                uid = self.owner.uid,
                gid = self.owner.gid,
                why,
                "files stay the process's own: giving them to the user's uid and gid needs CAP_CHOWN, CAP_DAC_OVERRIDE and \
                 CAP_FOWNER (docs/operate.md, Under systemd)"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ownership_needs_three_capabilities() {
        for (effective, may) in [("000001ffffffffff", true), ("000000000000000b", true), ("0000000000000001", false)] {
            assert_eq!(has_required_caps(&format!("Name:\tx\nCapPrm:\tb\nCapEff:\t{effective}\n")), may, "{effective}");
        }
        for unreadable in ["", "CapPrm:\t000001ffffffffff\n", "CapEff:\tall\n"] {
            assert!(!has_required_caps(unreadable));
        }
    }
}
