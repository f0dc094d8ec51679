//! Notices whether any handle, node or program has changed a stored file since its client's `fsync`.

use flotilla_vfs::NoGuard;

use crate::session::file::StoredFile;

#[derive(Clone, Copy)]
pub(super) struct Synced {
    /// This node's count of changes. It also shows those within one tick of the storage's clock.
    changes: u64,
    /// The size and the modification time, if the storage has given them.
    seen: Option<(u64, (i64, u32))>,
}

impl StoredFile {
    pub async fn note_sync(&self) {
        let now = self.look().await;
        *self.synced.lock() = Some(now);
    }

    /// Returns `false` if the file was never synced.
    pub async fn has_changed_since_sync(&self) -> bool {
        let Some(then) = *self.synced.lock() else { return false };
        let now = self.look().await;
        if now.changes != then.changes {
            return true;
        }

        // On NFS, stat fails for a file that a collector has taken.
        let Some(((size, mtime), (old_size, old_mtime))) = now.seen.zip(then.seen) else { return false };

        // A time in whole seconds comes from a client's SETSTAT, and not from a write.
        size != old_size || (mtime != old_mtime && mtime.1 != 0)
    }

    async fn look(&self) -> Synced {
        let changes = self.inode.as_ref().map_or(0, |inode| inode.changes());
        // No guard, because this must also run after a cut.
        let found = self.file.fstat(&NoGuard::shared()).await.ok();
        Synced { changes, seen: found.map(|found| (found.size, found.mtime)) }
    }
}
