//! A stored file that is open, and its edits.
//!
//! Growth is charged to the quota before it is written. Shrinking a file frees no quota until a scan recounts the
//! account (protocol rule 6.3).

mod growth;
mod synced;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use flotilla_model::Loss;
use flotilla_vfs::{File, NoGuard, SetStat, VfsError};
use parking_lot::Mutex;

use crate::files::FileError;
use crate::files::path::VPath;
use crate::ledger::open_inodes::{InodeHandle, OpenInode};
use crate::session::ChannelId;
use crate::session::mount::{Change, Mount, ReadOnly};
use growth::Growth;
use synced::Synced;

/// Where a write goes.
#[derive(Clone, Copy)]
pub(crate) enum Position {
    At(u64),
    End,
}

pub(crate) struct StoredFile {
    pub file: ReadOnly<dyn File>,
    pub channel: ChannelId,
    /// The file's path, unless another session has renamed it.
    path: Mutex<VPath>,
    /// Whether the file holds an upload whose event is still to come, as after `fsync` or an exclusive creation.
    pub is_unreported: AtomicBool,
    /// Whether the file's handles began on a draft.
    pub was_draft: AtomicBool,
    /// Set if the file is open for writing.
    inode: Option<Arc<OpenInode>>,
    /// Registers the inode as open on this node, until [`Self::release`].
    inode_handle: Mutex<Option<InodeHandle>>,
    has_changed: AtomicBool,
    is_removed: AtomicBool,
    /// Whether the job itself has removed the file. Programs go on using such a temporary file.
    pub is_removed_by_job: AtomicBool,
    /// The file as it was at the client's last `fsync`.
    synced: Mutex<Option<Synced>>,
}

impl StoredFile {
    pub fn new(
        mount: &Mount,
        (file, inode_handle): (ReadOnly<dyn File>, InodeHandle),
        path: VPath,
        is_writable: bool,
    ) -> Arc<Self> {
        let stored = Arc::new(StoredFile {
            file,
            channel: mount.channel,
            path: Mutex::new(path),
            is_unreported: AtomicBool::new(false),
            was_draft: AtomicBool::new(false),
            inode: is_writable.then(|| Arc::clone(inode_handle.inode())),
            inode_handle: Mutex::new(Some(inode_handle)),
            has_changed: AtomicBool::new(false),
            is_removed: AtomicBool::new(false),
            is_removed_by_job: AtomicBool::new(false),
            synced: Mutex::default(),
        });
        mount.add_open_stored(&stored);
        stored
    }

    pub fn path(&self) -> VPath {
        self.path.lock().clone()
    }

    pub fn set_path(&self, path: VPath) {
        *self.path.lock() = path;
    }

    pub fn is_open(&self) -> bool {
        self.inode_handle.lock().is_some()
    }

    pub fn is_writable(&self) -> bool {
        self.inode.is_some()
    }

    pub fn writable_inode(&self) -> Result<&OpenInode, FileError> {
        self.inode.as_deref().ok_or_else(|| FileError::Invalid("file is not open for writing".into()))
    }

    pub async fn write(
        &self,
        mount: &Mount,
        change: &Change<'_>,
        position: Position,
        data: Bytes,
    ) -> Result<(), FileError> {
        let inode = self.writable_inode()?;
        let file = self.file.writable(change);
        let length = data.len() as u64;

        if length > 0 {
            // A download of a replaced file may still run, and must not get the bytes of a refused write.
            self.check_named(mount, change).await?;
            if let Position::At(offset) = position {
                mount.keep_before_edit(change, &self.path(), offset, Loss::Edit).await?;
            }
            inode.count_change();
        }

        let writing = change.account.begin_in_place_write();
        let growth = match position {
            Position::End => Some(Growth::of_append(mount, change, file, inode, length).await?),
            Position::At(offset) => {
                let end = end_of(offset, length)?;
                mount.check_size(end)?;
                Growth::of_write(mount, change, file, inode, end).await?
            }
        };

        self.has_changed.store(true, Ordering::Release);
        let written = match position {
            Position::At(offset) => file.write(offset, data, &change.guard).await,
            Position::End => file.append(data, &change.guard).await,
        };
        if let Some(growth) = growth {
            growth.commit();
        }
        drop(writing);

        if let Err(error) = written {
            change.account.mark();
            return Err(mount.failure(error));
        }
        self.check_named(mount, change).await
    }

    pub async fn resize(&self, mount: &Mount, change: &Change<'_>, size: u64) -> Result<(), FileError> {
        mount.keep_before_edit(change, &self.path(), size, Loss::Content).await?;
        self.has_changed.store(true, Ordering::Release);
        resize(mount, change, self.file.writable(change), self.writable_inode()?, size).await?;
        self.check_named(mount, change).await
    }

    /// Fails if another job has removed or replaced the file, because a change is then in no file.
    pub async fn check_named(&self, mount: &Mount, change: &Change<'_>) -> Result<(), FileError> {
        if self.is_removed_by_job.load(Ordering::Acquire) {
            return Ok(());
        }
        if !self.file.writable(change).has_lost_its_name(&change.guard).await.map_err(|error| mount.failure(error))? {
            return Ok(());
        }

        // On NFS, a file that has a temporary name may have its own name too.
        match mount.stored_at(change, &self.path(), true).await? {
            Some(named) if named.inode == self.file.inode() => Ok(()),
            _ => Err(VfsError::Stale.into()),
        }
    }

    /// Like [`Self::check_named`], for a CLOSE. A handle that has stored nothing has nothing to lose.
    pub async fn check_stored(&self, mount: &Mount, change: &Change<'_>) -> Result<(), FileError> {
        let has_stored = self.has_changed() || self.is_unreported.load(Ordering::Acquire);
        if has_stored { self.check_named(mount, change).await } else { Ok(()) }
    }

    pub fn has_changed(&self) -> bool {
        self.has_changed.load(Ordering::Acquire)
    }

    /// Unregisters the inode, once no handle uses the file any more.
    pub async fn release(&self, mount: &Mount) {
        let Some(inode_handle) = self.inode_handle.lock().take() else { return };
        let is_removed = release_inode(mount, &self.file, inode_handle, self.has_changed()).await;
        self.is_removed.store(is_removed, Ordering::Release);

        // A synchronous hook runs before the file is closed. If it locks the file, it would wait for the mark.
        if mount.config().has_sync_upload_hook() && self.is_writable() {
            self.file.unmark_writer().await;
        }
    }

    /// Returns whether this node removed the file before [`Self::release`].
    pub fn is_removed(&self) -> bool {
        self.is_removed.load(Ordering::Acquire)
    }
}

pub(crate) fn end_of(offset: u64, len: u64) -> Result<u64, FileError> {
    let end = offset.checked_add(len).filter(|end| i64::try_from(*end).is_ok());
    end.ok_or_else(|| FileError::Invalid("offset beyond any file".into()))
}

/// Resizes a file in place. Growth is charged to the quota first. Shrinking frees no quota at once, but flags the
/// account for a usage scan.
pub(crate) async fn resize(
    mount: &Mount,
    change: &Change<'_>,
    file: &dyn File,
    inode: &OpenInode,
    size: u64,
) -> Result<(), FileError> {
    inode.count_change();
    let _writing = change.account.begin_in_place_write();
    let growth = Growth::up_to(mount, change, file, inode, size).await?;
    let _moving = if growth.may_shrink() { change.account.begin_shrink() } else { change.account.begin_rename() };
    let wanted = SetStat { size: Some(size), ..SetStat::default() };
    let done = file.set_stat(wanted, &change.guard).await;
    growth.commit();
    if done.is_err() {
        change.account.mark();
    }
    done.map_err(|error| mount.failure(error))
}

/// Unregisters an open inode, and returns whether this node removed the file while it was open.
///
/// If the file was `changed` here and another node removed it, the account is flagged for a usage scan. The other node
/// has freed no quota for bytes written after the removal.
pub(crate) async fn release_inode(
    mount: &Mount,
    file: &ReadOnly<impl File + ?Sized>,
    inode_handle: InodeHandle,
    changed: bool,
) -> bool {
    if changed && !inode_handle.is_removed() {
        // No guard, because this must also run after a cut. On NFS, stat fails for a removed file.
        let links = file.fstat(&NoGuard::shared()).await.map_or(0, |stat| stat.links);
        if links == 0
            && let Ok(account) = mount.account()
        {
            account.mark();
        }
    }
    inode_handle.is_removed()
}
