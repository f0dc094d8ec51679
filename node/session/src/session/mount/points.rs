//! Mount points and their parents. Clients see them as folders, whatever the home has at their names.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::time::{SystemTime, UNIX_EPOCH};

use flotilla_vfs::{DirEntry, FileKind, FileStat, InodeName, VfsError};

use super::{Mount, NEW_FOLDER_MODE};
use crate::files::FileError;
use crate::files::path::VPath;
use crate::session::Session;

/// Returns the attributes of a mount point. No storage is asked, so one that hangs cannot block a listing of the home.
/// The time is the present, so that a polling client always looks inside.
pub(crate) fn mount_point_stat(path: &VPath) -> FileStat {
    let now = (SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs().cast_signed()), 0);
    // SCP takes two nested folders with one inode for a loop.
    let inode = InodeName { inode: BuildHasherDefault::<DefaultHasher>::default().hash_one(path), birth_ns: 0 };
    let (kind, mode) = (FileKind::Directory, 0o040_755);
    FileStat { kind, size: 0, mode, uid: 0, gid: 0, atime: now, mtime: now, ctime: now, links: 1, inode }
}

/// Returns the entry of `folder` that is the mount point `at` or one of its parents.
fn entry_towards<'a>(folder: &VPath, at: &'a str) -> Option<&'a [u8]> {
    let rest = at.as_bytes().strip_prefix(b"/")?.strip_prefix(folder.as_bytes())?;
    let rest = if folder.is_root() { rest } else { rest.strip_prefix(b"/")? };
    rest.split(|byte| *byte == b'/').next()
}

impl Session {
    /// Returns whether a client's path is a mount point or one of its parents, other than `/`.
    pub fn leads_to_mount(&self, path: &VPath) -> bool {
        let (Ok(user), parent) = (self.user_record(), path.parent()) else { return false };
        user.rules.mounts.iter().any(|mount| entry_towards(&parent, &mount.virtual_path) == Some(path.name()))
    }

    /// Returns the entries that mounts add to the listing of a client's folder.
    pub(crate) fn mount_entries(&self, folder: &VPath) -> Result<Vec<DirEntry>, FileError> {
        let user = self.user_record()?;
        let names = user.rules.mounts.iter().filter_map(|mount| entry_towards(folder, &mount.virtual_path));
        let entry = |name: &[u8]| DirEntry { name: name.to_vec(), stat: mount_point_stat(&folder.join(name)) };
        Ok(BTreeSet::from_iter(names).into_iter().map(entry).collect())
    }
}

impl Mount {
    /// Creates the parent of a mount point in the home, so that it can hold files. This needs no `create_dirs`, because
    /// the client sees the folder already.
    pub(super) async fn make_virtual_parent(&self, parent: &VPath) -> Result<(), FileError> {
        if !flotilla_model::rights::allow_changes(&self.session.user_record()?.permissions) {
            return Ok(());
        }
        let (work, durability, mut folder) = (self.begin().await?, self.config().durability, VPath::root());
        let change = self.begin_change(&work).await?;
        for name in parent.as_bytes().split(|byte| *byte == b'/') {
            folder = folder.join(name);
            match self.stored_at(&work, &folder, false).await? {
                Some(found) if found.kind == FileKind::Directory => {}
                Some(_) => break,
                None => match change.root().make_dir(folder.as_bytes(), NEW_FOLDER_MODE, durability, &work.guard).await
                {
                    Ok(()) | Err(VfsError::Exists) => {}
                    Err(error) => return Err(self.failure(error)),
                },
            }
        }
        Ok(())
    }
}
