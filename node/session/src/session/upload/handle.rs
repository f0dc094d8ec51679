//! A handle on an upload. The first CLOSE or `fsync` of a writable handle gives the file its final name. Handles that
//! are still open then access the stored file directly.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use flotilla_cluster::ActiveTransfer;
use flotilla_macros::async_impl;
use flotilla_vfs::{FileStat, SetStat, UploadGuard};
use parking_lot::Mutex;
use tokio::sync::{Mutex as AsyncMutex, OwnedSemaphorePermit};

use super::draft::UNLINKED;
use super::{Turn, Upload};
use crate::files::{FileError, OpenFile, OpenFlags};
use crate::session::file::Transfer;
use crate::session::mount::Mount;

pub(crate) struct UploadHandle {
    mount: Mount,
    pub upload: Arc<Upload>,
    number: u64,
    flags: OpenFlags,
    closed: AtomicBool,
    transfer: Transfer,
    /// The last new size that the client gave a stored file. It is reported at CLOSE, when it takes effect.
    truncated_to: Mutex<Option<u64>>,
    pub turn: AsyncMutex<Turn>,
    /// The offset at which a WRITE goes on with an append, for a handle that appends without the flag.
    pub append_offset: Mutex<Option<u64>>,
    /// The end of the furthest WRITE, including the refused ones.
    attempted_size: AtomicU64,
    _handle: OwnedSemaphorePermit,
}

impl UploadHandle {
    /// Creates a handle on a new or already open upload, and registers it with the session.
    pub fn open(
        mount: Mount,
        upload: Arc<Upload>,
        transfer: Transfer,
        flags: OpenFlags,
        handle: OwnedSemaphorePermit,
    ) -> Arc<Self> {
        let (number, transfer) =
            (mount.session.next_handle(), transfer.editing(upload.is_version.load(Ordering::Acquire)));
        let open = Arc::new(UploadHandle {
            mount: mount.clone(),
            upload,
            number,
            flags,
            closed: AtomicBool::new(false),
            transfer,
            truncated_to: Mutex::default(),
            turn: AsyncMutex::default(),
            append_offset: Mutex::default(),
            attempted_size: AtomicU64::new(0),
            _handle: handle,
        });
        mount.session.note_open(number, open.clone());
        open
    }

    fn demand(&self, held: bool, what: &str) -> Result<(), FileError> {
        if held { Ok(()) } else { Err(FileError::Invalid(format!("file is not open for {what}"))) }
    }

    fn target_path(&self) -> crate::VPath {
        crate::VPath::from_storage(self.upload.target().1)
    }

    /// Fails the whole upload with its first WRITE, because the client may have sent more behind it.
    async fn await_turn(&self, offset: u64) -> Result<(), FileError> {
        let mut turn = self.turn.lock().await;
        if !matches!(*turn, Turn::Undecided { .. }) {
            return Ok(());
        }

        self.upload.state.check()?;
        let taken = turn.before_write(&self.mount, &self.target_path(), offset).await;
        self.upload.end_on_error(&self.mount, self.upload.state.note(taken)).await
    }

    /// Returns whether a WRITE appends. One that leaves the order of an append turns the handle into an edit.
    async fn appends(&self, offset: u64, len: usize) -> Result<bool, FileError> {
        let Some(expected) = *self.append_offset.lock() else { return Ok(self.flags.append) };
        if len == 0 {
            return Ok(true);
        }

        let appends = offset == expected && self.upload.began_as_append();
        *self.append_offset.lock() = appends.then_some(expected + len as u64);
        if !appends && self.upload.is_pending_append() {
            let stored = Box::pin(self.upload.store_append_in_place(&self.mount, &self.mount.begin().await?)).await;
            self.upload.end_on_error(&self.mount, self.upload.state.note(stored)).await?;
        }
        Ok(appends)
    }

    /// Keeps a client that checks only the size from taking the old file for its refused replacement.
    fn withhold_equal_size(&self) {
        let attempted_size = self.attempted_size.load(Ordering::Acquire);
        if !self.upload.is_stored() && self.upload.old_version().is_some_and(|old| old.size == attempted_size) {
            self.mount.resumes().withhold_size(&self.upload.noted_target());
        }
    }

    async fn finish(&self) -> Result<(), FileError> {
        if !self.flags.write {
            return self.mount.session.check();
        }

        self.turn.lock().await.take(&self.mount, &self.target_path()).await?;

        // A CLOSE may also fence an ended lease, or keep the old file for a job.
        let mut work = self.mount.begin().await?;
        work.guard = UploadGuard::around(&work.guard, self.mount.root.retry_time());

        let _publishing = self.mount.session.publishing.read().await;
        self.mount.follow_root(&work, &self.upload).await?;
        self.upload.close(&self.mount, &work).await?;
        if self.upload.staged().is_published()
            && let Some(rewritten) = self.mount.store_late_attributes(&work, &self.upload).await
        {
            self.transfer.rewritten_as.get_or_init(|| rewritten);
        }
        Ok(())
    }

    async fn publish_and_stay_open(&self) -> Result<(), FileError> {
        self.upload.state.check()?;
        if !self.upload.is_stored() {
            // If publishing fails, these bytes can still be kept.
            self.upload.sync(&self.mount, &self.mount.begin().await?).await?;

            let marked = self.upload.staged().mark_writer(&self.mount.session.lease_guard()).await;
            marked.map_err(|error| self.mount.failure(error))?;
        }

        self.upload.is_durable.store(true, Ordering::Release);
        self.finish().await?;
        if let Some(stored) = self.upload.stored.get() {
            stored.is_unreported.store(self.upload.has_new_content.load(Ordering::Acquire), Ordering::Release);
            self.upload.end_outdated_checksum().await;
            stored.note_sync().await;
            self.transfer.note_partial_file();
        }
        Ok(())
    }

    async fn end(&self, outcome: Result<(), FileError>) -> Result<(), FileError> {
        self.mount.session.note_closed(self.number);
        self.upload.remove_handle(&self.mount).await;

        let mut path = self.target_path();
        if self.flags.write && outcome.is_ok() {
            self.mount.forget_stat(&path);
        }
        if let Some(stored) = self.upload.stored.get().filter(|_| self.flags.write) {
            path = stored.path();
            let is_left_to_writer = self.is_bystander() && self.upload.has_new_content.load(Ordering::Acquire);
            stored.is_unreported.store(is_left_to_writer, Ordering::Release);
        }

        let file = self.upload.file();
        let written = self.is_upload(outcome.is_ok()).then_some((&file, &path));
        if self.upload.is_stored() && !self.upload.staged().is_published() {
            if !self.upload.has_made_old_version() {
                self.transfer.note_edit();
            }
            self.transfer.note_partial_file();
        }
        let truncated_to = self.truncated_to.lock().filter(|_| outcome.is_ok());
        let reported = match truncated_to {
            Some(size) => self.mount.report_truncation(&path, Vec::new(), size).await,
            None => Ok(()),
        };
        // A hook that has accepted the file is called again if publishing fails.
        if self.flags.write && self.upload.is_reviewed() && matches!(outcome, Ok(()) | Err(FileError::RefusedByHook)) {
            self.transfer.skip_hook();
        }
        if let Some(published) = self.upload.hooks_file.get() {
            self.transfer.rewritten_as.get_or_init(|| published.clone());
        }
        self.upload.end_outdated_checksum().await;
        if let Some(digest) = self.upload.checksum().filter(|_| self.upload.staged().is_published()) {
            self.transfer.checksum.get_or_init(|| digest);
        }
        if self.upload.is_written_from_start() {
            self.transfer.forget_resume();
        }
        let ended = self.transfer.end(&self.mount, written, self.upload.state.status(&outcome), outcome).await;

        // The client may remove or replace the file next, and a second link would cost it the credit.
        self.upload.staged().close_published().await;

        self.turn.lock().await.end().await;
        ended.and(reported)
    }

    /// Returns what the history adds if the client leaves without CLOSE. A logout and a cut often look alike.
    fn unclosed_remark(&self) -> &'static str {
        if !self.flags.write {
            ""
        } else if self.upload.is_stored() {
            ": the client logged out or was cut off, and the file has what arrived"
        } else if self.mount.upload_place().direct_obstacle().is_some() {
            ": the client logged out or was cut off. It must close its files, because upload_mode direct cannot work here"
        } else {
            ": the client logged out or was cut off. If it never closes its files, set the user's upload_mode to direct"
        }
    }

    /// Returns whether the handle's end is reported as an upload. Of several handles, the one whose CLOSE stores new
    /// content reports it.
    fn is_upload(&self, is_ok: bool) -> bool {
        match (self.flags.write, is_ok) {
            (false, _) => false,
            (true, true) => !self.is_bystander() && self.upload.take_new_content(),
            (true, false) => self.transfer.has_changed() || !self.transfer.has_read(),
        }
    }

    /// Returns whether only other handles have written. This one's CLOSE then does not say that the file is complete,
    /// as when `touch` over sshfs meets a running upload.
    fn is_bystander(&self) -> bool {
        !self.transfer.has_changed() && self.upload.is_written_by_handle.load(Ordering::Acquire)
    }
}

#[async_impl]
impl OpenFile for UploadHandle {
    fn active(&self) -> Option<ActiveTransfer> {
        Some(self.transfer.active(&self.mount, self.flags.write))
    }

    fn read_now(&self, offset: u64, len: usize, out: &mut Vec<u8>) -> Option<Result<usize, FileError>> {
        if let Err(failure) = self.demand(self.flags.read, "reading").and_then(|()| self.mount.session.check()) {
            return Some(Err(failure));
        }
        if self.mount.session.has_transfer_quota {
            return None;
        }
        let read = self.upload.file().read_now(offset, len, out)?;
        Some(read.map_err(|error| self.transfer.read_failed(self.mount.failure(error))))
    }

    fn note_read(&self, offset: u64, bytes: usize) {
        self.transfer.note_read(&self.mount, offset, bytes);
    }

    async fn read(&self, offset: u64, len: usize) -> Result<Bytes, FileError> {
        self.demand(self.flags.read, "reading")?;
        let work = self.mount.begin().await?;
        let read = self.upload.file().read(offset, len, &work.guard).await;
        let data = read.map_err(|error| self.transfer.read_failed(self.mount.failure(error)))?;
        self.transfer.charge_read(&self.mount, offset, data.len()).await?;
        Ok(data)
    }

    async fn write(&self, offset: u64, data: Bytes) -> Result<(), FileError> {
        self.demand(self.flags.write, "writing")?;
        let len = data.len();
        self.transfer.note_change();
        self.upload.is_written_by_handle.store(true, Ordering::Release);
        self.attempted_size.fetch_max(offset.saturating_add(len as u64), Ordering::AcqRel);
        self.await_turn(offset).await?;
        if self.upload.state.check().is_ok() {
            let charged =
                self.upload.state.note(self.mount.session.charge_transfer(crate::Direction::Upload, len).await);
            if let Err(FileError::QuotaExceeded(text) | FileError::Unavailable(text)) = &charged {
                let _work = self.mount.begin().await?;
                self.upload.fail(&self.mount, text).await;
            }
            charged?;
        }
        let appends = self.appends(offset, len).await?;
        let written = self.upload.write(&self.mount, offset, data, appends).await;
        if written.is_err() {
            // Some clients send no CLOSE after a refused WRITE, and would hold up all other appends.
            self.turn.lock().await.end().await;
        }
        written?;
        self.transfer.note_written(&self.mount, len);
        Ok(())
    }

    fn needs_ordered_writes(&self) -> bool {
        let is_undecided = self.turn.try_lock().is_ok_and(|turn| matches!(*turn, Turn::Undecided { .. }));
        // In a stored file, a write that overtook a refused one would leave zeros.
        is_undecided || self.upload.is_over_stored_file() || self.upload.began_as_append() || self.upload.is_stored()
    }

    async fn stat(&self) -> Result<FileStat, FileError> {
        let work = self.mount.begin().await?;
        self.upload.stat(&self.mount, &work).await
    }

    async fn set_stat(&self, wanted: SetStat) -> Result<(), FileError> {
        let wanted = self.mount.session.effective_attributes(wanted);
        self.demand(self.flags.write, "writing")?;
        let work = self.mount.begin().await?;
        self.mount.authorize_attributes(&self.transfer, &wanted)?;
        let resizes_stored_file = wanted.size.is_some()
            && (self.transfer.is_edit()
                || self.upload.is_overlay.load(Ordering::Acquire)
                || self.upload.began_as_append())
            && !self.upload.has_made_old_version()
            && self.upload.stat(&self.mount, &work).await.ok().map(|found| found.size) != wanted.size;
        self.upload.set_stat(&self.mount, &work, wanted).await?;
        if wanted.size.is_some() {
            self.turn.lock().await.note_resize();
        }
        if resizes_stored_file {
            self.transfer.note_change();
            *self.append_offset.lock() = None;
            *self.truncated_to.lock() = wanted.size;
        }
        // A version that is emptied replaces its base as a whole.
        if wanted.size == Some(0)
            && self.upload.is_version.load(Ordering::Acquire)
            && !self.upload.is_stored()
            && !self.upload.is_unlinked()
        {
            self.upload.note_replacement(&self.mount).await?;
        }
        self.mount.log_attributes(self.transfer.path(), wanted);
        Ok(())
    }

    async fn sync(&self) -> Result<(), FileError> {
        if !self.flags.write || !self.mount.edits_in_place() {
            return self.upload.sync(&self.mount, &self.mount.begin().await?).await;
        }

        let _job = self.mount.session.connection().job();
        let published = self.upload.state.note(self.publish_and_stay_open().await);
        self.upload.end_on_error(&self.mount, published).await
    }

    async fn close(&self) -> Result<(), FileError> {
        // Start the job before the handle shows as closed, so that the session's end waits for the staged file to be
        // unlinked.
        let _job = self.mount.session.connection().job();
        if self.closed.swap(true, Ordering::AcqRel) {
            return Err(FileError::Invalid("file is closed already".into()));
        }
        // After an error, end an unpublished upload, because its handle is gone. A published one is not affected.
        let finished = match Box::pin(self.upload.yield_to_later_save(&self.mount)).await {
            Ok(()) => self.finish().await,
            failed => failed,
        };
        let outcome = self.upload.end_on_error(&self.mount, finished).await;
        if outcome.is_ok() && self.flags.write && self.upload.is_unlinked() {
            // The client has what it asked for, but the history must show no arrival.
            let _ = self.end(Err(FileError::UploadFailed(UNLINKED.into()))).await;
            return Ok(());
        }
        if outcome.is_err() && self.flags.write {
            self.withhold_equal_size();
        }
        self.end(outcome).await
    }

    fn checksum(&self) -> Option<[u8; 32]> {
        self.upload.checksum()
    }

    async fn reject(&self, reason: &str) {
        let _job = self.mount.session.connection().job();
        self.upload.end_failed(&self.mount, reason).await;
        self.abandon().await;
    }

    fn frees_room(&self) -> bool {
        self.upload.is_removed()
    }

    fn note_interruption(&self, reason: &str) {
        self.transfer.note_interruption(reason);
    }

    async fn abandon(&self) {
        let _job = self.mount.session.connection().job();
        if !self.closed.swap(true, Ordering::AcqRel) {
            let failure = self.upload.state.check().err().filter(|_| self.flags.write);
            let reason = failure.unwrap_or_else(|| self.transfer.interruption(&self.mount, self.unclosed_remark()));
            if self.flags.write {
                self.upload.abandon(&self.mount).await;
            }
            if self.upload.is_stored() && self.transfer.has_changed() {
                self.transfer.note_partial_file();
            }
            let _ = self.end(Err(reason)).await;
        }
    }
}
