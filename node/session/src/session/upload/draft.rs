//! An upload, shared by all its handles.
//!
//! The data goes to a staging file, and quota is reserved for the largest size reached. The first CLOSE or `fsync`
//! publishes the file under its final name (protocol rules 8.2 and 8.3).

mod append;
mod checkpoint_timer;
mod checksum;
mod end;
mod merge;
mod name;
mod note;
mod overlay;
mod publish;
mod publish_guard;
mod replacement;
mod review;
mod storage_fault;

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use flotilla_model::{UploadTag, UploadTarget};
use flotilla_vfs::{File, FileStat, InodeName, SetStat, StagedUpload};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Mutex as AsyncMutex, RwLock};
use tokio_util::sync::CancellationToken;

use super::quota::{PublishTarget, UploadQuota};
use super::written::WrittenRanges;
use crate::files::FileError;
use crate::files::path::VPath;
use crate::session::Work;
use crate::session::file::{Position, StoredFile, UploadState, end_of};
use crate::session::mount::{Change, Mount, ReadOnly};
use crate::session::resume::target_of;
pub(crate) use checkpoint_timer::CheckpointTimer;
pub(crate) use name::IfTaken;
use note::NoteState;
pub(crate) use publish_guard::PublishGuard;

const AFTER_REVIEW: FileError = FileError::Unsupported("changing an upload that another handle has closed");
pub(crate) const NO_EDITS: FileError = FileError::Unsupported("changing a stored file: upload it whole");
pub(super) const UNLINKED: &str = "its own session removed it before CLOSE";
const COPY_CHUNK_BYTES: u64 = 1 << 20;

enum Phase {
    Staged,
    /// The draft was published or merged into a stored file. Further writes go in place.
    Stored(Arc<StoredFile>),
    /// The upload will never be published. [`UploadState`] holds the reason.
    Discarded,
}

pub(crate) struct Upload {
    staged: ReadOnly<dyn StagedUpload>,
    room: UploadQuota,
    written: Mutex<WrittenRanges>,
    /// Whether the Raft log records this upload as resumable. The lock is held while a change to that record is
    /// submitted.
    note: AsyncMutex<NoteState>,
    /// Whether the upload has a note that outlives its part and a failure. That note keeps a resume from appending to
    /// another file at the name (protocol rule 11.7).
    pub guards_name: AtomicBool,
    /// Whether the upload is synced whatever the configured durability, as for `fsync` or before its source is removed.
    pub is_durable: AtomicBool,
    /// Whether the upload copies a version for a job, so that the user's rules do not apply to its name.
    pub is_kept_version: AtomicBool,
    naming: Mutex<name::Naming>,
    /// Whether the upload began as an overlay, so that its note counts as failed.
    pub(super) is_overlay: AtomicBool,
    /// The file under an overlay, while the result may still need its bytes.
    under: Mutex<Option<Arc<StoredFile>>>,
    /// Set if the upload adds to a file that was stored at its OPEN.
    base: Mutex<Option<append::Base>>,
    /// The mode, owner and times that the client has set.
    attributes: Mutex<SetStat>,
    /// Set for an upload by HTTP, before it has a note.
    pub tag: OnceLock<UploadTag>,
    checksum: checksum::Checksum,
    /// The minimum file size for CLOSE to succeed, or 0 for no minimum. With a minimum, the written data must also have
    /// no gaps. Used if an OPEN without TRUNC has found an unfinished upload.
    pub min_size: AtomicU64,
    /// Whether the client may be trying to resume an earlier upload whose data is gone. A hole at the start of the file
    /// then fails the CLOSE.
    ///
    /// True if the client opened an unused name without TRUNC, and has neither queried nor set the size.
    pub may_resume_blindly: AtomicBool,
    /// Like `may_resume_blindly`, where a note shows a cut. Any hole then fails the CLOSE, even if the size was set.
    pub follows_cut: AtomicBool,
    /// Cancelled once the upload is published, discarded, or set aside for resuming.
    unstaged: CancellationToken,
    /// Whether the upload is staged, published or discarded. Writes take the lock shared. Resizing, publishing and
    /// discarding take it exclusively.
    phase: RwLock<Phase>,
    /// The size that the staging file has reached, in bytes.
    size: AtomicU64,
    /// The number of leading bytes that are known to be synced. They are kept if the storage fails.
    synced_length: AtomicU64,
    /// Held shared by each write and sync of the staging file, until its outcome is recorded in `state`.
    storage_calls: RwLock<()>,
    /// Whether the upload began with the content of a stored file.
    pub(super) is_version: AtomicBool,
    /// Whether quota is reserved ahead for the size that the client announced at OPEN.
    is_reserved_ahead: AtomicBool,
    /// Serializes appends, so that each starts where the previous one ended.
    appending: AsyncMutex<()>,
    pub(super) state: UploadState,
    review: OnceLock<review::Review>,
    /// Whether the upload has content that neither the stored file had, nor an `upload` event has reported.
    pub(super) has_new_content: AtomicBool,
    /// Whether a WRITE has come through one of the handles.
    pub(super) is_written_by_handle: AtomicBool,
    /// The number of open handles, initially one.
    handles: AtomicUsize,
    /// The file of [`Phase::Stored`], for readers that take no lock.
    pub(super) stored: OnceLock<Arc<StoredFile>>,
    /// The file that a synchronous hook has published in the draft's place.
    pub(super) hooks_file: OnceLock<FileStat>,
}

impl Upload {
    /// Creates an upload with one handle. `announced` is the size that the client gave at OPEN, for which quota is
    /// already reserved.
    pub fn new(staged: ReadOnly<dyn StagedUpload>, room: UploadQuota, announced: u64) -> Arc<Self> {
        let (size, note) = room.resumed().map_or((0, NoteState::NotYet), |length| (length, NoteState::Confirmed));
        Arc::new(Upload {
            staged,
            room,
            written: Mutex::new(WrittenRanges::new(size)),
            note: AsyncMutex::new(note),
            guards_name: AtomicBool::new(false),
            is_durable: AtomicBool::new(false),
            is_kept_version: AtomicBool::new(false),
            naming: Mutex::default(),
            is_overlay: AtomicBool::new(false),
            under: Mutex::default(),
            base: Mutex::default(),
            attributes: Mutex::default(),
            tag: OnceLock::new(),
            checksum: Default::default(),
            min_size: AtomicU64::new(0),
            may_resume_blindly: AtomicBool::new(false),
            follows_cut: AtomicBool::new(false),
            unstaged: CancellationToken::new(),
            phase: RwLock::new(Phase::Staged),
            size: AtomicU64::new(size),
            synced_length: AtomicU64::new(size),
            storage_calls: RwLock::new(()),
            is_version: AtomicBool::new(false),
            is_reserved_ahead: AtomicBool::new(announced > 0),
            appending: AsyncMutex::new(()),
            state: UploadState::default(),
            review: OnceLock::new(),
            has_new_content: AtomicBool::new(true),
            is_written_by_handle: AtomicBool::new(false),
            handles: AtomicUsize::new(1),
            stored: OnceLock::new(),
            hooks_file: OnceLock::new(),
        })
    }

    /// Records that the upload starts with the content of the stored file `base`.
    pub fn inherit(&self, base: &FileStat) {
        self.size.store(base.size, Ordering::Release);
        self.is_version.store(base.size > 0, Ordering::Release);
        self.set_old_version(Some(base.clone()));
        *self.written() = WrittenRanges::new(0);
        self.has_new_content.store(false, Ordering::Release);
    }

    pub fn note_new_content(&self) {
        self.has_new_content.store(true, Ordering::Release);
    }

    /// Returns whether the upload has new content, which the caller must then report.
    pub fn take_new_content(&self) -> bool {
        self.has_new_content.swap(false, Ordering::AcqRel)
    }

    /// Returns the target's parent inode and its path relative to the root.
    pub fn target(&self) -> (InodeName, Vec<u8>) {
        self.staged.target()
    }

    pub fn noted_target(&self) -> UploadTarget {
        let (folder, path) = self.target();
        target_of(folder, &VPath::from_storage(path))
    }

    fn written(&self) -> MutexGuard<'_, WrittenRanges> {
        self.written.lock()
    }

    pub fn staged(&self) -> &ReadOnly<dyn StagedUpload> {
        &self.staged
    }

    /// Returns the file that the handles read: the draft, or the stored file that it has become.
    pub fn file(&self) -> ReadOnly<dyn File> {
        self.stored.get().map_or_else(|| self.staged.as_file(), |stored| stored.file.clone())
    }

    pub fn is_stored(&self) -> bool {
        self.stored.get().is_some()
    }

    pub async fn write(&self, mount: &Mount, offset: u64, data: Bytes, append: bool) -> Result<(), FileError> {
        self.state.check()?;
        let work = self.state.note(mount.begin().await)?;
        #[cfg(feature = "planted-bugs")]
        if flotilla_model::planted::is("publish-at-first-write") && matches!(*self.phase.read().await, Phase::Staged) {
            let _ = self.close(mount, &work).await;
        }
        if !append {
            self.note_write_at(offset);
        }

        let written = if let Err(failure) = self.check_publishable(mount, &work).await {
            Err(failure)
        } else if append {
            self.append(mount, &work, data).await
        } else {
            self.write_at(mount, &work, offset, data).await
        };
        match self.state.note(written) {
            Err(failure) if !matches!(failure, FileError::UploadFailed(_) | FileError::SessionOver(_)) => {
                self.end_failed(mount, &failure.to_string()).await;
                Err(failure)
            }
            other => other,
        }
    }

    pub async fn write_at(&self, mount: &Mount, work: &Work, offset: u64, data: Bytes) -> Result<(), FileError> {
        let end = end_of(offset, data.len() as u64)?;
        mount.check_size(end.saturating_add(self.base_length()))?;
        // An empty write does not extend the file, so it must not be charged for its offset.
        if data.is_empty() {
            return self.state.check();
        }
        // An overlay has no gaps, because they would stand for the old bytes.
        if self.is_over_stored_file() && offset > self.size.load(Ordering::Acquire) {
            Box::pin(self.become_edit(mount, work)).await?;
        }
        // A client that starts again may send other content, which no later resume may join to the old part.
        if offset == 0 && self.min_size.load(Ordering::Acquire) > 1 {
            self.give_up_part(mount).await?;
        }

        self.checksum.add(offset, &data);
        let change = mount.begin_change(work).await?;
        let phase = loop {
            let phase = self.phase.read().await;
            if !self.holds_old_room(end) {
                break phase;
            }
            drop(phase);
            let _no_write_runs = self.phase.write().await;
            self.give_back_old_room().await;
        };
        self.note_new_content();
        match &*phase {
            Phase::Discarded => self.state.check(),
            Phase::Staged => {
                self.charge_to(mount, work, end).await?;
                self.note_outcome(mount, self.staged.writable(&change).write(offset, data, &work.guard)).await?;
                self.size.fetch_max(end, Ordering::AcqRel);
                self.written().add(offset, end);
                self.attributes.lock().times = None;
                Ok(())
            }
            Phase::Stored(_) if self.review.get().is_some() => Err(AFTER_REVIEW),
            Phase::Stored(stored) => stored.write(mount, &change, Position::At(offset), data).await,
        }
    }

    /// Copies the first `length` bytes of `file` into the upload. Fails with `NotFound` if `file` is shorter.
    pub async fn copy_from(&self, mount: &Mount, work: &Work, file: &dyn File, length: u64) -> Result<(), FileError> {
        for offset in (0..length).step_by(COPY_CHUNK_BYTES as usize) {
            let wanted = (length - offset).min(COPY_CHUNK_BYTES) as usize;
            let data = file.read(offset, wanted, &work.guard).await.map_err(|error| mount.failure(error))?;
            self.write_at(
                mount,
                work,
                offset,
                Some(data).filter(|data| data.len() == wanted).ok_or(FileError::NotFound)?,
            )
            .await?;
        }
        Ok(())
    }

    /// Fills the upload with the content and the times of `file`, whose attributes are `seen`.
    pub async fn copy_with_times(
        &self,
        mount: &Mount,
        work: &Work,
        file: &dyn File,
        seen: &FileStat,
    ) -> Result<(), FileError> {
        // A store needs the times before the data, and a file system after it.
        let times = SetStat { times: Some((seen.atime.0, seen.mtime.0)), ..SetStat::default() };
        self.set_stat(mount, work, times).await?;
        self.copy_from(mount, work, file, seen.size).await?;
        self.set_stat(mount, work, times).await
    }

    async fn append(&self, mount: &Mount, work: &Work, data: Bytes) -> Result<(), FileError> {
        let _one_at_a_time = self.appending.lock().await;
        if let Some(stored) = self.stored.get().filter(|_| mount.edits_in_place() && !data.is_empty()) {
            self.note_new_content();
            return stored.write(mount, &mount.begin_change(work).await?, Position::End, data).await;
        }

        let end = self.file().fstat(&work.guard).await.map_err(|error| mount.failure(error))?.size;
        let length = data.len() as u64;
        self.write_at(mount, work, end, data).await?;
        self.written().note_append(end + length);
        Ok(())
    }

    /// Returns whether growing to `end` would use quota that was reserved under an outdated limit (protocol rule 4.4).
    fn holds_old_room(&self, end: u64) -> bool {
        let grows_ahead = self.is_reserved_ahead.load(Ordering::Acquire) && end > self.size.load(Ordering::Acquire);
        grows_ahead && self.room.charge.is_outdated()
    }

    /// Releases the unused quota that was reserved for the size announced at OPEN, so that later writes request it
    /// under the current limits. No write may be running.
    async fn give_back_old_room(&self) {
        if self.is_reserved_ahead.swap(false, Ordering::AcqRel) {
            self.room.lower_to(self.size.load(Ordering::Acquire)).await;
        }
    }

    async fn charge_to(&self, mount: &Mount, work: &Work, size: u64) -> Result<(), FileError> {
        let may_borrow = !self.is_unlinked() && self.if_taken() != IfTaken::Append;
        let place = if may_borrow { PublishTarget::Staged(&self.staged) } else { PublishTarget::Nothing };
        self.room.raise_to(mount, work, size, place).await?;
        // After a loan, the quota cannot hold both a part and the old file.
        if self.room.has_borrowed() { self.give_up_part(mount).await } else { Ok(()) }
    }

    /// Sets the file's attributes. Resizing a staged file reserves or releases exactly the difference in quota, since
    /// no other session sees the file.
    pub async fn set_stat(&self, mount: &Mount, work: &Work, wanted: SetStat) -> Result<(), FileError> {
        let done = self.change(mount, work, wanted).await;
        if let Err(failure @ (FileError::QuotaExceeded(_) | FileError::Unavailable(_))) = &done {
            // An upload that is refused quota must release its reservation, because others may be waiting for it.
            self.fail(mount, &failure.to_string()).await;
        }
        done
    }

    async fn change(&self, mount: &Mount, work: &Work, mut wanted: SetStat) -> Result<(), FileError> {
        if let Some(size) = wanted.size {
            self.state.check()?;
            mount.check_size(size)?;
            if self.is_pending_append() {
                self.end_on_error(mount, Box::pin(self.prepare_append_resize(mount, work, size)).await).await?;
                // An append that is still pending has exactly this size.
                wanted.size.take_if(|_| self.is_pending_append());
            }
            if self.is_over_stored_file() {
                self.end_on_error(mount, Box::pin(self.prepare_resize(mount, work, size)).await).await?;
            }
        }

        let change = mount.begin_change(work).await?;
        let phase = self.phase.write().await;
        // Set the size in a separate call, so that an error leaves no doubt whether the size changed.
        if let Some(size) = wanted.size {
            match &*phase {
                Phase::Discarded => return self.state.check(),
                Phase::Staged => self.resize_staged(mount, &change, size).await?,
                Phase::Stored(_) if self.review.get().is_some() => return Err(AFTER_REVIEW),
                Phase::Stored(stored) => {
                    self.note_new_content();
                    stored.resize(mount, &change, size).await?;
                }
            }
        }
        let others = SetStat { size: None, ..wanted };
        if others == SetStat::default() {
            return Ok(());
        }
        self.file().writable(&change).set_stat(others, &work.guard).await.map_err(|error| mount.failure(error))?;

        if let Phase::Stored(stored) = &*phase {
            stored.check_named(mount, &change).await?;
        }

        let mut attributes = self.attributes.lock();
        attributes.mode = wanted.mode.or(attributes.mode);
        attributes.owner = wanted.owner.or(attributes.owner);
        attributes.times = wanted.times.or(attributes.times);
        Ok(())
    }

    async fn resize_staged(&self, mount: &Mount, change: &Change<'_>, size: u64) -> Result<(), FileError> {
        if size != self.size.load(Ordering::Acquire) {
            self.note_new_content();
        }
        let largest = size.max(self.size.load(Ordering::Acquire));
        if self.holds_old_room(largest) {
            self.give_back_old_room().await;
        }
        self.charge_to(mount, change, largest).await?;
        if size < largest {
            self.checksum.end();
            self.give_up_part(mount).await?;
        }
        self.min_size.fetch_min(size, Ordering::AcqRel);
        if size > self.size.load(Ordering::Acquire) {
            self.may_resume_blindly.store(false, Ordering::Release);
        }
        let _shrinks = self.room.resumed().filter(|stored| size < *stored).map(|_| change.account.begin_shrink());
        self.room.shrink_resumed(size);
        let wanted = SetStat { size: Some(size), ..SetStat::default() };
        let done = self.staged.writable(change).set_stat(wanted, &change.guard).await;
        let now = match &done {
            Ok(()) => size,
            Err(_) => self.staged.fstat(&change.guard).await.map_or(largest, |stat| stat.size),
        };
        self.size.store(now, Ordering::Release);
        self.room.lower_to(now).await;
        done.map_err(|error| mount.failure(error))?;

        if self.if_taken() == IfTaken::Append && size > 0 {
            // That size would cut off the record of another append that has made the file meanwhile.
            self.set_if_taken(IfTaken::Yield);
        } else if self.if_taken() != IfTaken::Fail && size <= self.written().prefix_len {
            // The client has now given the whole content, unless it has only made room.
            self.set_if_taken(IfTaken::Replace);
            self.set_lacks_old_bytes(false);
        }
        self.release_under(mount).await;
        Ok(())
    }

    pub async fn stat(&self, mount: &Mount, work: &Work) -> Result<FileStat, FileError> {
        if self.size.load(Ordering::Acquire) == 0 {
            self.may_resume_blindly.store(false, Ordering::Release);
            self.follows_cut.store(false, Ordering::Release);
        }
        let mut found = self.file().fstat(&work.guard).await.map_err(|error| mount.failure(error))?;
        found.size += self.base_length();
        if let Some(under) = self.stat_under(mount, work).await? {
            found.size = found.size.max(under.size);
        }
        if let Some(old) = self.old_version().filter(|_| self.lacks_old_bytes()) {
            found.size = found.size.max(old.size);
        }

        // A replacement gets the old file's mode when it is published.
        let inherits_mode = !self.is_stored() && self.attributes.lock().mode.is_none();
        if let Some(old) = self.source_of_attributes().filter(|_| inherits_mode) {
            found.mode = (found.mode & !0o777) | (old.mode & 0o777);
        }
        Ok(found)
    }

    /// Syncs the file. The lock keeps a concurrent CLOSE from succeeding if the sync reports lost data.
    pub async fn sync(&self, mount: &Mount, work: &Work) -> Result<(), FileError> {
        let _phase = self.phase.read().await;
        self.note_sync(mount, self.file().sync(&work.guard)).await
    }

    /// Adds a handle to an upload that was found by its path.
    ///
    /// Returns `false` if the upload was published or discarded meanwhile, so that the path no longer leads to it.
    pub async fn join(&self, mount: &Mount, writes: bool) -> Result<bool, FileError> {
        let phase = self.phase.write().await;
        if !matches!(*phase, Phase::Staged) {
            return Ok(false);
        }
        if self.lacks_old_bytes() {
            return Err(NO_EDITS);
        }

        // One of the handles will outlive the first CLOSE. A second writer may then write in place.
        self.staged.keep_open();
        if writes {
            self.staged.mark_writer(&mount.session.lease_guard()).await.map_err(|error| mount.failure(error))?;
        }

        self.handles.fetch_add(1, Ordering::AcqRel);
        Ok(true)
    }

    /// Records that one handle has closed. After the last handle, ends the upload's quota reservation and unregisters
    /// its inode.
    pub async fn remove_handle(&self, mount: &Mount) {
        if self.handles.fetch_sub(1, Ordering::AcqRel) == 1 {
            if self.is_unlinked() {
                self.fail(mount, UNLINKED).await;
            }
            self.room.charge.publish();
            self.room.charge.give_back();
            if let Some(stored) = self.stored.get() {
                stored.release(mount).await;
            }
        }
    }

    /// Returns whether the published file was removed before its last handle was closed.
    pub fn is_removed(&self) -> bool {
        self.stored.get().is_some_and(|stored| stored.is_removed())
    }
}
