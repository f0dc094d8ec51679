//! A handle on a file that is read and written in place, without staging.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use flotilla_cluster::ActiveTransfer;
use flotilla_macros::async_impl;
use flotilla_vfs::{File, FileStat, SetStat};
use parking_lot::Mutex;
use tokio::sync::OwnedSemaphorePermit;

use super::Transfer;
use super::stored::{Position, StoredFile};
use super::upload_state::UploadState;
use crate::files::{FileError, OpenFile, SentFile};
use crate::ledger::open_inodes::InodeHandle;
use crate::session::Work;
use crate::session::mount::{Mount, ReadOnly};

pub(crate) struct InPlaceFile {
    mount: Mount,
    pub stored: Arc<StoredFile>,
    /// The file as it was at the OPEN.
    pub opened: FileStat,
    number: u64,
    read: bool,
    append: bool,
    state: UploadState,
    closed: AtomicBool,
    transfer: Transfer,
    handle: Mutex<Option<OwnedSemaphorePermit>>,
}

impl InPlaceFile {
    /// Creates a file handle and registers it with the session. `append` is `None` for a read-only handle. Otherwise it
    /// selects whether writes append to the file.
    pub fn open(
        mount: Mount,
        (file, opened): ((ReadOnly<dyn File>, InodeHandle), FileStat),
        transfer: Transfer,
        read: bool,
        append: Option<bool>,
        handle: OwnedSemaphorePermit,
    ) -> Arc<Self> {
        let number = mount.session.next_handle();
        let open = Arc::new(InPlaceFile {
            mount: mount.clone(),
            stored: StoredFile::new(&mount, file, transfer.path().clone(), append.is_some()),
            opened,
            number,
            read,
            append: append == Some(true),
            state: UploadState::default(),
            closed: AtomicBool::new(false),
            transfer,
            handle: Mutex::new(Some(handle)),
        });
        open.stored.is_unreported.store(open.transfer.has_changed(), Ordering::Release);
        mount.session.note_open(number, open.clone());
        open
    }

    /// Ends an unused handle without a report, so that another can take its place and its file. Returns `None` if it is
    /// closed already.
    pub fn hand_over(&self) -> Option<(Transfer, OwnedSemaphorePermit)> {
        if self.closed.swap(true, Ordering::AcqRel) {
            return None;
        }

        self.mount.session.note_closed(self.number);
        Some((self.transfer.for_draft(), self.handle.lock().take()?))
    }

    async fn write_charged(&self, offset: u64, data: Bytes) -> Result<(), FileError> {
        self.stored.writable_inode()?;
        self.state.check()?;
        if !data.is_empty() {
            self.transfer.note_change();
        }
        self.mount.session.charge_transfer(crate::Direction::Upload, data.len()).await?;
        let work = self.mount.begin().await?;
        let change = self.mount.begin_change(&work).await?;
        let len = data.len();
        let position = if self.append { Position::End } else { Position::At(offset) };
        self.stored.write(&self.mount, &change, position, data).await?;
        self.transfer.note_written(&self.mount, len);
        Ok(())
    }

    async fn resize(&self, work: &Work, size: u64) -> Result<(), FileError> {
        self.stored.writable_inode()?;
        self.state.check()?;
        self.mount.check_size(size)?;
        let change = self.mount.begin_change(work).await?;
        let old_size = self.stored.file.fstat(&work.guard).await.ok().map(|found| found.size);
        self.stored.resize(&self.mount, &change, size).await?;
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
        if !self.stored.is_writable() {
            return Ok(());
        }
        let work = self.mount.begin().await?;
        let durability = self.mount.config().durability;
        self.stored.file.flush(durability, &work.guard).await.map_err(|error| self.mount.failure(error))?;

        // Beginning a change also does what `before_answer` does.
        self.stored.check_stored(&self.mount, &self.mount.begin_change(&work).await?).await
    }

    async fn end(&self, outcome: Result<(), FileError>) -> Result<(), FileError> {
        self.stored.release(&self.mount).await;
        self.mount.session.note_closed(self.number);

        // A rename has already reported the arrival of any other file.
        let is_unreported = self.stored.is_unreported.load(Ordering::Acquire);
        let path = if is_unreported { self.stored.path() } else { self.transfer.path().clone() };
        let is_failed_writer = self.stored.is_writable() && outcome.is_err() && !self.transfer.has_read();
        let written = (self.transfer.has_changed() || is_failed_writer).then_some((&self.stored.file, &path));
        self.transfer.end(&self.mount, written, self.state.status(&outcome), outcome).await
    }
}

#[async_impl]
impl OpenFile for InPlaceFile {
    fn active(&self) -> Option<ActiveTransfer> {
        Some(self.transfer.active(&self.mount, self.stored.is_writable()))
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
        let read = self.stored.file.read_now(offset, len, out)?;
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
            .stored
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

    /// A write that overtook a refused one would leave zeros in the file.
    fn needs_ordered_writes(&self) -> bool {
        true
    }

    async fn stat(&self) -> Result<FileStat, FileError> {
        let work = self.mount.begin().await?;
        self.stored.file.fstat(&work.guard).await.map_err(|error| self.mount.failure(error))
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
            let done = self.stored.file.writable(&change).set_stat(others, &work.guard).await;
            done.map_err(|error| self.mount.failure(error))?;

            if self.stored.is_writable() {
                self.stored.check_named(&self.mount, &change).await?;
            }
            if others.times.is_some()
                && let Ok(touched) = self.stored.file.fstat(&work.guard).await
            {
                self.mount.note_written_version(&touched);
            }
        }
        self.mount.log_attributes(self.transfer.path(), wanted);
        Ok(())
    }

    async fn sync(&self) -> Result<(), FileError> {
        let work = self.mount.begin().await?;
        self.state.note(self.stored.file.sync(&work.guard).await.map_err(|error| self.mount.failure(error)))
    }

    async fn close(&self) -> Result<(), FileError> {
        let _job = self.mount.session.connection().job();
        if self.closed.swap(true, Ordering::AcqRel) {
            return Err(FileError::Invalid("file is closed already".into()));
        }
        let outcome = self.finish().await;
        self.end(outcome).await
    }

    async fn close_unreported(&self) -> Option<Box<dyn SentFile>> {
        if self.stored.is_writable() || self.closed.swap(true, Ordering::AcqRel) {
            return None;
        }

        self.stored.release(&self.mount).await;
        self.mount.session.note_closed(self.number);
        Some(Box::new(self.transfer.unreported(&self.mount)))
    }

    fn frees_room(&self) -> bool {
        self.stored.is_removed()
    }

    fn note_interruption(&self, reason: &str) {
        self.transfer.note_interruption(reason);
    }

    async fn abandon(&self) {
        let _job = self.mount.session.connection().job();
        if !self.closed.swap(true, Ordering::AcqRel) {
            let reason = self.state.check().err().unwrap_or_else(|| self.transfer.interruption(&self.mount, ""));
            if self.stored.has_changed() {
                self.transfer.note_partial_file();
            }
            let _ = self.end(Err(reason)).await;
        }
    }
}
