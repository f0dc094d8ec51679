//! Renames a file from one root into another on the same mount. It stays the same file, so open writers lose nothing.

use crate::{CapturedFile, Durability, FileKind, GuardRef, InodeName, NameUse, VfsError, VfsResult};

use super::capture::LocalCapture;
use super::rename::Rename;
use super::resolve::{Access, ResolvedPath};
use super::root::{LocalRoot, OpenRoot};
use super::system::{inode_name, kind, lease_only, stat_of};

/// The new name in [`LocalRoot::rename_into`].
pub struct RenameTarget {
    pub path: Vec<u8>,
    /// Whether a file at the path is replaced. Otherwise the name must be free.
    pub replaces: bool,
    /// The epoch of this node's lease.
    pub epoch: u64,
    /// The guard for the target's root.
    pub guard: GuardRef,
}

impl LocalRoot {
    /// Returns whether `rename(2)` can move files between the two roots.
    /// It cannot between two bind mounts of one file system. systemd makes one for each path in `ReadWritePaths=`.
    pub fn shares_mount_with(&self, other: &LocalRoot) -> bool {
        self.shared.mount == other.shared.mount
    }

    /// Renames `file` from the path `from` into `other`, and syncs both folders. Returns the replaced file, if any.
    ///
    /// Fails with [`VfsError::CrossDevice`] if the file must be copied instead. That includes a file with hard links,
    /// because they would join the two roots.
    pub async fn rename_into(
        &self,
        (from, file): (&[u8], InodeName),
        other: &LocalRoot,
        to: RenameTarget,
        guard: &GuardRef,
    ) -> VfsResult<Option<Box<dyn CapturedFile>>> {
        let (source, target, from, guard) = (self.current.clone(), other.current.clone(), from.to_vec(), guard.clone());
        let rename = move || source.get(&guard)?.rename_into((&from, file), &*target.get(&to.guard)?, &to, &guard);
        let captured = self.shared.io.run_blocking(rename).await?;
        Ok(captured.map(|captured| Box::new(captured) as Box<dyn CapturedFile>))
    }
}

impl OpenRoot {
    fn rename_into(
        &self,
        (from, file): (&[u8], InodeName),
        other: &OpenRoot,
        target: &RenameTarget,
        guard: &GuardRef,
    ) -> VfsResult<Option<LocalCapture>> {
        let from = self.resolve(from, Access::Sync, guard)?;
        let to = other.resolve(&target.path, Access::Sync, &target.guard)?;

        let source = from.stat(guard)?;
        if inode_name(&source) != file || kind(&source) != FileKind::File {
            return Err(VfsError::NotFound);
        }
        if source.stx_nlink != 1 {
            return Err(VfsError::CrossDevice);
        }
        guard.may_move(file)?;
        other.authorize(&to.folder, &to.name, NameUse::Move(FileKind::File), &target.guard)?;

        let rename = Rename {
            source_root: self,
            from: &from,
            source,
            target_root: other,
            to: &to,
            epoch: target.epoch,
            guard: &target.guard,
        };
        let replaced = if target.replaces {
            rename.over_target(Durability::Close)?
        } else {
            rename.to_free_name()?;
            other.sync_rename(&from, &to, Durability::Close, &target.guard).map_err(VfsError::made)?;
            None
        };
        if let Err(error) = other.adopt(&to, file, &lease_only(guard)) {
            tracing::debug!(%error, "a renamed file keeps its owner");
        }
        Ok(replaced)
    }

    /// Gives a file that has arrived the owner of this root's new files.
    fn adopt(&self, arrived: &ResolvedPath, file: InodeName, guard: &GuardRef) -> VfsResult<()> {
        let opened = arrived.open_path(guard)?;
        if inode_name(&stat_of(guard, &opened)?) == file { self.ownership.chown(&opened, guard) } else { Ok(()) }
    }
}
