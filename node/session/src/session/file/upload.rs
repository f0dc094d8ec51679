//! An upload, shared by all its handles.
//!
//! The data goes to a staging file, and quota is reserved for the largest size reached. The first CLOSE publishes the
//! file under its final name (protocol rules 8.2 and 8.3).

mod checkpoint_timer;
mod checksum;
mod end;
mod note;
mod publish_guard;
mod replacement;
mod review;
mod storage_fault;

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use flotilla_model::command::NoteStep;
use flotilla_model::{UploadTag, UploadTarget};
use flotilla_vfs::{File, FileStat, InodeName, SetStat, StagedUpload};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Mutex as AsyncMutex, RwLock};
use tokio_util::sync::CancellationToken;

use super::in_place::{Growth, end_of, release_inode, resize};
use super::upload_quota::{PublishTarget, UploadQuota};
use super::upload_state::UploadState;
use super::written::WrittenRanges;
use crate::files::FileError;
use crate::files::path::VPath;
use crate::ledger::open_inodes::{InodeHandle, OpenInode};
use crate::rules::rights::RightsGuard;
use crate::session::Work;
use crate::session::mount::{Change, Mount, ReadOnly, target_of};
pub(crate) use checkpoint_timer::CheckpointTimer;
use note::NoteState;

const AFTER_REVIEW: FileError = FileError::Unsupported("changing an upload that another handle has closed");
const COPY_CHUNK_BYTES: u64 = 1 << 20;

enum Phase {
    Staged,
    /// The file is published, and further writes go in place.
    Published(Arc<OpenInode>),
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
    /// Whether the Raft log records that this upload replaces a stored file. That record stays even if the upload fails
    /// (protocol rule 11.7).
    pub replaces: AtomicBool,
    /// Whether the upload's source is removed afterwards. It is then synced whatever the configured durability.
    pub is_rename: AtomicBool,
    /// Whether publishing fails if the name is taken.
    pub is_exclusive: AtomicBool,
    /// Set for an upload by HTTP, before it has a note.
    pub tag: OnceLock<UploadTag>,
    checksum: checksum::Checksum,
    /// The minimum file size for CLOSE to succeed, or 0 for no minimum. With a minimum, the written data must also have
    /// no gaps. Used if an OPEN without TRUNC has found an unfinished upload.
    pub min_size: AtomicU64,
    /// Whether writes fail until the client has queried or set the size. Its offset may else be the old file's size,
    /// and curl ignores a refusal at CLOSE (protocol rule 11.9).
    pub must_ask_size: AtomicBool,
    /// Whether the client may be trying to resume an earlier upload whose data is gone. A hole at the start of the file
    /// then fails the CLOSE.
    ///
    /// True if the client opened an unused name without TRUNC, and has neither queried nor set the size.
    pub may_resume_blindly: AtomicBool,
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
    has_new_content: AtomicBool,
    /// The number of open handles, initially one.
    handles: AtomicUsize,
    /// Whether the file was changed after it was published.
    changed: AtomicBool,
    /// Whether the published file was removed while it was open. Set when the last handle closes.
    removed: AtomicBool,
    /// Registers the inode as open on this node, from publishing until the last handle closes.
    inode_handle: Mutex<Option<InodeHandle>>,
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
            replaces: AtomicBool::new(false),
            is_rename: AtomicBool::new(false),
            is_exclusive: AtomicBool::new(false),
            tag: OnceLock::new(),
            checksum: Default::default(),
            min_size: AtomicU64::new(0),
            must_ask_size: AtomicBool::new(false),
            may_resume_blindly: AtomicBool::new(false),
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
            handles: AtomicUsize::new(1),
            changed: AtomicBool::new(false),
            removed: AtomicBool::new(false),
            inode_handle: Mutex::default(),
        })
    }

    /// Records that the upload starts with the content of a stored file of `size` bytes.
    pub fn inherit(&self, size: u64) {
        self.size.store(size, Ordering::Release);
        self.is_version.store(size > 0, Ordering::Release);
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

    /// Returns the step that begins the upload's note. `keep_ms` is set if it replaces a file.
    fn first_note(&self, keep_ms: Option<u64>) -> NoteStep {
        match (self.noted_target(), keep_ms, self.tag.get()) {
            (target, keep_ms, Some(&tag)) => NoteStep::Tagged { target, keep_ms, tag },
            (target, Some(keep_ms), None) => NoteStep::Replace { target, keep_ms },
            (target, None, None) => NoteStep::Begin(target),
        }
    }

    fn written(&self) -> MutexGuard<'_, WrittenRanges> {
        self.written.lock()
    }

    pub fn staged(&self) -> &ReadOnly<dyn StagedUpload> {
        &self.staged
    }

    pub async fn write(&self, mount: &Mount, offset: u64, data: Bytes, append: bool) -> Result<(), FileError> {
        let work = self.state.note(mount.begin().await)?;
        #[cfg(feature = "planted-bugs")]
        if flotilla_model::planted::is("publish-at-first-write") && matches!(*self.phase.read().await, Phase::Staged) {
            let _ = self.close(mount, &work).await;
        }
        let written = if self.must_ask_size.load(Ordering::Acquire) {
            Err(FileError::CannotResume)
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
        mount.check_size(end)?;
        // An empty write does not extend the file, so it must not be charged for its offset.
        if data.is_empty() {
            return self.state.check();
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
                Ok(())
            }
            Phase::Published(_) if self.review.get().is_some() => Err(AFTER_REVIEW),
            Phase::Published(inode) => {
                let _writing = change.account.begin_in_place_write();
                self.changed.store(true, Ordering::Release);
                let growth = Growth::of_write(mount, work, self.staged.writable(&change), inode, end).await?;
                let written = self.staged.writable(&change).write(offset, data, &work.guard).await;
                if let Some(growth) = growth {
                    growth.commit();
                }
                if written.is_err() {
                    change.account.mark();
                }
                written.map_err(|error| mount.failure(error))
            }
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
        let end = self.staged.fstat(&work.guard).await.map_err(|error| mount.failure(error))?.size;
        self.write_at(mount, work, end, data).await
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
        self.room.raise_to(mount, work, size, PublishTarget::Staged(&self.staged)).await?;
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

    async fn change(&self, mount: &Mount, work: &Work, wanted: SetStat) -> Result<(), FileError> {
        let change = mount.begin_change(work).await?;
        let phase = self.phase.write().await;
        // Set the size in a separate call, so that an error leaves no doubt whether the size changed.
        if let Some(size) = wanted.size {
            mount.check_size(size)?;
            match &*phase {
                Phase::Discarded => return self.state.check(),
                Phase::Staged => self.resize_staged(mount, &change, size).await?,
                Phase::Published(_) if self.review.get().is_some() => return Err(AFTER_REVIEW),
                Phase::Published(inode) => {
                    self.changed.store(true, Ordering::Release);
                    self.note_new_content();
                    resize(mount, &change, self.staged.writable(&change), inode, size).await?;
                }
            }
        }
        let others = SetStat { size: None, ..wanted };
        if others == SetStat::default() {
            return Ok(());
        }
        self.staged.writable(&change).set_stat(others, &work.guard).await.map_err(|error| mount.failure(error))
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
        self.must_ask_size.store(false, Ordering::Release);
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
        done.map_err(|error| mount.failure(error))
    }

    pub async fn stat(&self, mount: &Mount, work: &Work) -> Result<FileStat, FileError> {
        self.must_ask_size.store(false, Ordering::Release);
        if self.size.load(Ordering::Acquire) == 0 {
            self.may_resume_blindly.store(false, Ordering::Release);
        }
        self.staged.fstat(&work.guard).await.map_err(|error| mount.failure(error))
    }

    /// Syncs the file at the client's request. The lock keeps a concurrent CLOSE from succeeding if the sync reports
    /// lost data.
    pub async fn sync(&self, mount: &Mount, work: &Work) -> Result<(), FileError> {
        let _phase = self.phase.read().await;
        self.note_sync(mount, self.staged.sync(&work.guard)).await
    }

    /// Adds a handle to an upload that was found by its path, and truncates the upload if `truncation` is set.
    ///
    /// Returns `false` if the upload was published or discarded meanwhile, so that the path no longer leads to it.
    pub async fn join(&self, mount: &Mount, truncation: Option<&Change<'_>>) -> Result<bool, FileError> {
        let phase = self.phase.write().await;
        if !matches!(*phase, Phase::Staged) {
            return Ok(false);
        }
        if let Some(change) = truncation {
            self.resize_staged(mount, change, 0).await?;
        }
        // One of the handles will outlive the first CLOSE, and may then write in place.
        self.staged.mark_writer(&mount.session.lease_guard()).await.map_err(|error| mount.failure(error))?;
        self.handles.fetch_add(1, Ordering::AcqRel);
        Ok(true)
    }

    /// Records that one handle has closed. After the last handle, ends the upload's quota reservation and unregisters
    /// its inode.
    pub async fn remove_handle(&self, mount: &Mount) {
        if self.handles.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.room.charge.publish();
            self.room.charge.give_back();
            let inode_handle = self.inode_handle.lock().take();
            if let Some(inode_handle) = inode_handle {
                let removed =
                    release_inode(mount, &self.staged, inode_handle, self.changed.load(Ordering::Acquire)).await;
                self.removed.store(removed, Ordering::Release);
            }
        }
    }

    /// Returns whether the published file was removed before its last handle was closed.
    pub fn is_removed(&self) -> bool {
        self.removed.load(Ordering::Acquire)
    }

    /// Renames the unpublished upload. Returns `false` if it was published or discarded meanwhile.
    pub async fn retarget(&self, mount: &Mount, rights: &Arc<RightsGuard>, to: &VPath) -> Result<bool, FileError> {
        let phase = self.phase.write().await;
        if !matches!(*phase, Phase::Staged) {
            return Ok(false);
        }
        if self.has_base() {
            return Err(FileError::Unsupported("renaming this file before its CLOSE"));
        }
        if self.room.borrows().await {
            return Err(FileError::QuotaExceeded("it replaces a file, and the quota has no room for both".into()));
        }
        self.give_up_part(mount).await?;
        self.staged.retarget(to.as_bytes(), &rights.guard()).await.map_err(|error| mount.failure(error))?;
        self.end_replacement(mount, NoteStep::Forget).await.map(|()| true)
    }
}
