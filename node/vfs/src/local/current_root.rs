//! Keeps a root at the directory that has its path now, although other programs and users rename or replace that
//! directory (protocol rule 8.7).

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::fs::AtFlags;

use crate::{GuardRef, VfsError, VfsResult};

use super::open_root::{find_root, root_at};
use super::root::OpenRoot;
use super::system::{attempt, identity, stat_of, statx_mask};

/// How long a share's cached lookup of a root is trusted. A fresh one costs a round trip for each component.
pub(super) const REVALIDATE_AFTER: Duration = Duration::from_secs(1);
/// The time that a job gets between renaming a root's directory away and making the new one.
/// After that time the node makes the directory itself. So a job should use `mkdir -p`, or `install -d` if the
/// directory needs another owner or mode.
const ROTATION_TIME: Duration = Duration::from_secs(1);

/// The latest directory that was found at a root's path.
pub(super) struct CurrentRoot {
    open: Mutex<Arc<OpenRoot>>,
    missing_since: Mutex<Option<Instant>>,
}

impl CurrentRoot {
    pub fn new(open: OpenRoot) -> Self {
        CurrentRoot { open: Mutex::new(Arc::new(open)), missing_since: Mutex::default() }
    }

    /// Returns the directory that has the root's path now.
    pub fn get(&self, guard: &GuardRef) -> VfsResult<Arc<OpenRoot>> {
        let known = Arc::clone(&self.open.lock());
        let Some(found) = known.look_up(guard)? else {
            self.missing_since.lock().get_or_insert_with(Instant::now);
            return Err(missing());
        };
        *self.missing_since.lock() = None;
        if !Arc::ptr_eq(&known, &found) {
            *self.open.lock() = Arc::clone(&found);
        }
        Ok(found)
    }

    pub fn stays_missing(&self) -> bool {
        self.missing_since.lock().is_some_and(|since| since.elapsed() >= ROTATION_TIME)
    }
}

/// Returns the error for a root without a directory. It is not "not found", because a synchronizing client would delete
/// its copies.
pub(super) fn missing() -> VfsError {
    VfsError::StorageRefused("the directory of this home or folder was removed or renamed: try again".into())
}

impl OpenRoot {
    /// Returns this root if its directory still has its path, or else the directory that is there now. Creates nothing.
    pub(super) fn look_up(self: &Arc<Self>, guard: &GuardRef) -> VfsResult<Option<Arc<OpenRoot>>> {
        // No lookup leads to the storage's top folder, so none renews its group and its ACL.
        if self.path.is_empty() && self.shared.fs_kind.has_fresh_lookups() {
            self.shared.fs_kind.refresh(guard, &self.folder)?;
        }

        if self.path.is_empty() || self.is_cached_at_path(guard)? {
            return Ok(Some(Arc::clone(self)));
        }
        let began = Instant::now();
        let folder = match find_root(&self.shared, &self.path, guard) {
            Ok(Some(folder)) => folder,
            Ok(None) | Err(VfsError::NotFound | VfsError::NotDirectory) => return Ok(None),
            Err(error) => return Err(error),
        };
        if identity(&stat_of(guard, &folder)?) == self.identity {
            *self.revalidated_at.lock() = began;
            return Ok(Some(Arc::clone(self)));
        }
        let found = root_at(&self.shared, &self.path, self.account, self.ownership.renewed(), Arc::new(folder), guard)?;
        Ok(Some(Arc::new(found)))
    }

    fn is_cached_at_path(&self, guard: &GuardRef) -> VfsResult<bool> {
        if self.shared.fs_kind.is_remote() && self.revalidated_at.lock().elapsed() >= REVALIDATE_AFTER {
            return Ok(false);
        }
        let how = AtFlags::SYMLINK_NOFOLLOW | AtFlags::NO_AUTOMOUNT | AtFlags::STATX_DONT_SYNC;
        let found = attempt(guard, || rustix::fs::statx(&self.shared.folder, &self.path, how, statx_mask()))?;
        Ok(found.is_ok_and(|stat| identity(&stat) == self.identity))
    }
}
