//! Files that are read and written in place, without staging.
//!
//! Growth is charged to the quota before it is written. Shrinking a file frees no quota until a scan recounts the
//! account (protocol rule 6.3).

mod growth;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use flotilla_cluster::ActiveTransfer;
use flotilla_macros::async_impl;
use flotilla_vfs::{File, FileStat, NoGuard, SetStat};
use parking_lot::Mutex;
use tokio::sync::OwnedSemaphorePermit;

pub(super) use growth::Growth;

use super::Transfer;
use super::upload_state::UploadState;
use crate::files::{FileError, OpenFile};
use crate::ledger::open_inodes::{InodeHandle, OpenInode};
use crate::session::Work;
use crate::session::mount::{Change, Mount, ReadOnly};

/// The write state of an in-place handle.
struct Writer {
    inode: Arc<OpenInode>,
    append: bool,
}

impl Writer {
    /// Reserves quota for the bytes by which a write will extend the file. Call it before the write.
    async fn charge(
        &self,
        mount: &Mount,
        work: &Work,
        file: &dyn File,
        offset: u64,
        len: u64,
    ) -> Result<Option<Growth<'_>>, FileError> {
        if self.append {
            return Growth::of_append(mount, work, file, &self.inode, len).await.map(Some);
        }
        let end = end_of(offset, len)?;
        mount.check_size(end)?;
        Growth::of_write(mount, work, file, &self.inode, end).await
    }
}

pub(super) fn end_of(offset: u64, len: u64) -> Result<u64, FileError> {
    let end = offset.checked_add(len).filter(|end| i64::try_from(*end).is_ok());
    end.ok_or_else(|| FileError::Invalid("offset beyond any file".into()))
}

/// A handle on a file that is accessed in place.
pub(crate) struct InPlaceFile {
    mount: Mount,
    file: ReadOnly<dyn File>,
    number: u64,
    read: bool,
    /// `None` if the handle is read-only.
    writer: Option<Writer>,
    state: UploadState,
    changed: AtomicBool,
    closed: AtomicBool,
    /// Whether the file was removed while it was open. Set when the handle closes.
    removed: AtomicBool,
    /// Registers the inode as open on this node until the handle closes.
    inode_handle: Mutex<Option<InodeHandle>>,
    transfer: Transfer,
    _handle: OwnedSemaphorePermit,
}

impl InPlaceFile {
    /// Creates a file handle and registers it with the session. `append` is `None` for a read-only handle. Otherwise it
    /// selects whether writes append to the file.
    pub fn open(
        mount: Mount,
        (file, inode_handle): (ReadOnly<dyn File>, InodeHandle),
        transfer: Transfer,
        read: bool,
        append: Option<bool>,
        handle: OwnedSemaphorePermit,
    ) -> Arc<dyn OpenFile> {
        let writer = append.map(|append| Writer { inode: Arc::clone(inode_handle.inode()), append });
        let number = mount.session.next_handle();
        let open: Arc<dyn OpenFile> = Arc::new(InPlaceFile {
            mount: mount.clone(),
            file,
            number,
            read,
            writer,
            state: UploadState::default(),
            changed: AtomicBool::new(false),
            closed: AtomicBool::new(false),
            removed: AtomicBool::new(false),
            inode_handle: Mutex::new(Some(inode_handle)),
            transfer,
            _handle: handle,
        });
        mount.session.note_open(number, Arc::clone(&open));
        open
    }

    fn writer(&self) -> Result<&Writer, FileError> {
        self.writer.as_ref().ok_or_else(|| FileError::Invalid("file is not open for writing".into()))
    }

    async fn write_charged(&self, offset: u64, data: Bytes) -> Result<(), FileError> {
        let writer = self.writer()?;
        if !data.is_empty() {
            self.transfer.note_change();
        }
        self.mount.session.charge_transfer(crate::Direction::Upload, data.len()).await?;
        let work = self.mount.begin().await?;
        let change = self.mount.begin_change(&work).await?;
        let len = data.len();
        let writing = change.account.begin_in_place_write();
        let growth = writer.charge(&self.mount, &work, self.file.writable(&change), offset, len as u64).await?;
        self.changed.store(true, Ordering::Release);
        let written = self.file.writable(&change).write(offset, data, &work.guard).await;
        if let Some(growth) = growth {
            growth.commit();
        }
        drop(writing);
        if written.is_err() {
            change.account.mark();
        }
        written.map_err(|error| self.mount.failure(error))?;
        self.transfer.note_written(&self.mount, len);
        Ok(())
    }

    async fn resize(&self, work: &Work, size: u64) -> Result<(), FileError> {
        let writer = self.writer()?;
        self.mount.check_size(size)?;
        let change = self.mount.begin_change(work).await?;
        let old_size = self.file.fstat(&work.guard).await.ok().map(|found| found.size);
        self.changed.store(true, Ordering::Release);
        resize(&self.mount, &change, self.file.writable(&change), &writer.inode, size).await?;
        drop(change);
        if old_size == Some(size) {
            return Ok(());
        }
        self.transfer.note_change();
        // The size of a file that this handle has created is only a part of its upload.
        if self.transfer.is_edit() {
            self.mount.report_truncation(self.transfer.path(), self.transfer.link_target(), size).await
        } else {
            Ok(())
        }
    }

    async fn finish(&self) -> Result<(), FileError> {
        self.state.check()?;
        self.mount.session.check()?;
        if self.writer.is_none() {
            return Ok(());
        }
        let work = self.mount.begin().await?;
        let durability = self.mount.config().durability;
        self.file.flush(durability, &work.guard).await.map_err(|error| self.mount.failure(error))?;
        self.mount.before_answer(&work).await
    }

    async fn end(&self, outcome: Result<(), FileError>) -> Result<(), FileError> {
        let inode_handle = self.inode_handle.lock().take();
        if let Some(inode_handle) = inode_handle {
            let removed =
                release_inode(&self.mount, &self.file, inode_handle, self.changed.load(Ordering::Acquire)).await;
            self.removed.store(removed, Ordering::Release);
        }
        self.mount.session.note_closed(self.number);
        let is_failed_writer = self.writer.is_some() && outcome.is_err() && !self.transfer.has_read();
        let written = (self.transfer.has_changed() || is_failed_writer).then(|| (&self.file, self.transfer.path()));
        self.transfer.end(&self.mount, written, self.state.status(&outcome), outcome).await
    }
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

#[async_impl]
impl OpenFile for InPlaceFile {
    fn active(&self) -> Option<ActiveTransfer> {
        Some(self.transfer.active(&self.mount, self.writer.is_some()))
    }

    fn read_now(&self, offset: u64, len: usize, out: &mut Vec<u8>) -> Option<Result<usize, FileError>> {
        if !self.read {
            return Some(Err(FileError::Invalid("file is not open for reading".into())));
        }
        if let Err(over) = self.mount.session.check() {
            return Some(Err(over));
        }
        if self.mount.session.has_transfer_quota {
            return None;
        }
        let read = self.file.read_now(offset, len, out)?;
        Some(read.map_err(|error| self.transfer.read_failed(self.mount.failure(error))))
    }

    fn note_read(&self, offset: u64, bytes: usize) {
        self.transfer.note_read(&self.mount, offset, bytes);
    }

    async fn read(&self, offset: u64, len: usize) -> Result<Bytes, FileError> {
        if !self.read {
            return Err(FileError::Invalid("file is not open for reading".into()));
        }
        let work = self.mount.begin().await?;
        let data = self
            .file
            .read(offset, len, &work.guard)
            .await
            .map_err(|error| self.transfer.read_failed(self.mount.failure(error)))?;
        self.transfer.charge_read(&self.mount, offset, data.len()).await?;
        Ok(data)
    }

    async fn write(&self, offset: u64, data: Bytes) -> Result<(), FileError> {
        self.state.note(self.write_charged(offset, data).await)
    }

    async fn stat(&self) -> Result<FileStat, FileError> {
        let work = self.mount.begin().await?;
        self.file.fstat(&work.guard).await.map_err(|error| self.mount.failure(error))
    }

    async fn set_stat(&self, wanted: SetStat) -> Result<(), FileError> {
        let wanted = self.mount.session.effective_attributes(wanted);
        let work = self.mount.begin().await?;
        self.mount.authorize_attributes(&self.transfer, &wanted)?;
        if let Some(size) = wanted.size {
            self.resize(&work, size).await?;
        }
        let others = SetStat { size: None, ..wanted };
        if others != SetStat::default() {
            let change = self.mount.begin_change(&work).await?;
            let done = self.file.writable(&change).set_stat(others, &work.guard).await;
            done.map_err(|error| self.mount.failure(error))?;
        }
        self.mount.log_attributes(self.transfer.path(), wanted);
        Ok(())
    }

    async fn sync(&self) -> Result<(), FileError> {
        let work = self.mount.begin().await?;
        self.state.note(self.file.sync(&work.guard).await.map_err(|error| self.mount.failure(error)))
    }

    async fn close(&self) -> Result<(), FileError> {
        let _job = self.mount.session.connection().job();
        if self.closed.swap(true, Ordering::AcqRel) {
            return Err(FileError::Invalid("file is closed already".into()));
        }
        let outcome = self.finish().await;
        self.end(outcome).await
    }

    fn frees_room(&self) -> bool {
        self.removed.load(Ordering::Acquire)
    }

    fn note_interruption(&self, reason: &str) {
        self.transfer.note_interruption(reason);
    }

    async fn abandon(&self) {
        let _job = self.mount.session.connection().job();
        if !self.closed.swap(true, Ordering::AcqRel) {
            let reason = self.state.check().err().unwrap_or_else(|| self.transfer.interruption(&self.mount));
            let _ = self.end(Err(reason)).await;
        }
    }
}
