//! An upload that is written to a temporary file in a staging folder. After the file is moved to its destination, the
//! same handle can still read and write it.

use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use rustix::fs::AtFlags;
use rustix::io::Errno;

use crate::{
    CapturedFile, Durability, File, FileStat, GuardRef, InodeName, ReviewOutcome, SetStat, StagedUpload, Verdict,
    VfsError, VfsResult,
};

use super::append::Appender;
use super::attributes::ExplicitAttributes;
use super::current_root::missing;
use super::descriptor::Descriptor;
use super::file::{Reader, write_all, write_in_place};
use super::fs_kind::fstat_fresh;
use super::root::OpenRoot;
use super::set_stat::set_file;
use super::stage::Target;
use super::staging::StagingFolder;
use super::system::{Identity, file_stat, guarded, stat_of, vfs_error};
use super::writers::{has_lost_its_name, mark_writer, unmark_writer};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    Staged,
    Published,
    Discarded,
    Fenced,
}

struct State {
    stage: Stage,
    /// The open file. It is `None` once the upload was discarded, fenced or closed.
    descriptor: Option<Arc<Descriptor>>,
    chosen: ExplicitAttributes,
    /// Whether the client has renamed the upload. It then takes no attributes from a file that it replaces.
    is_renamed: bool,
    /// Whether a handle may use the file after it is published.
    stays_open: bool,
    target: Target,
}

pub(super) struct StagedFile {
    pub root: Arc<OpenRoot>,
    pub staging: Arc<StagingFolder>,
    pub name: String,
    pub own: Identity,
    state: Mutex<State>,
    reader: Reader,
    appender: Appender,
    /// The number of finished changes, from 1.
    changes: AtomicU64,
    /// The number of changes that a successful sync has covered.
    synced: AtomicU64,
    /// Held while the upload is published, retargeted or discarded.
    publish_lock: Mutex<()>,
    /// Held during a write to a local file. The kernel runs one at a time anyway, and further threads would spin there.
    write_lock: tokio::sync::Mutex<()>,
}

impl StagedFile {
    pub fn new(
        root: Arc<OpenRoot>,
        staging: Arc<StagingFolder>,
        name: String,
        own: Identity,
        file: OwnedFd,
        target: Target,
    ) -> Self {
        let descriptor = Some(Descriptor::new(file, &root.shared.io));
        let chosen = ExplicitAttributes::default();
        let state = State { stage: Stage::Staged, descriptor, chosen, is_renamed: false, stays_open: false, target };
        Self {
            root,
            staging,
            name,
            own,
            state: Mutex::new(state),
            reader: Reader::default(),
            appender: Appender::default(),
            changes: AtomicU64::new(1),
            synced: AtomicU64::new(0),
            publish_lock: Mutex::new(()),
            write_lock: Default::default(),
        }
    }

    pub fn try_lock_publish(&self) -> Option<MutexGuard<'_, ()>> {
        self.publish_lock.try_lock()
    }

    pub fn lock_publish(&self) -> MutexGuard<'_, ()> {
        self.publish_lock.lock()
    }

    pub fn descriptor(&self) -> VfsResult<Arc<Descriptor>> {
        let state = self.state.lock();
        state.descriptor.clone().ok_or(match state.stage {
            Stage::Fenced => VfsError::Fenced,
            Stage::Published => VfsError::Invalid("the upload is closed"),
            _ => VfsError::Invalid("the upload was discarded"),
        })
    }

    pub fn stage(&self) -> Stage {
        self.state.lock().stage
    }

    pub fn target(&self) -> Target {
        self.state.lock().target.clone()
    }

    pub fn set_target(&self, target: Target) {
        self.state.lock().target = target;
    }

    pub fn chosen(&self) -> ExplicitAttributes {
        self.state.lock().chosen
    }

    pub fn is_renamed(&self) -> bool {
        self.state.lock().is_renamed
    }

    pub fn stays_open(&self) -> bool {
        self.state.lock().stays_open
    }

    /// Records that the file may have changed. Call it after the change.
    pub fn note_change(&self) {
        self.changes.fetch_add(1, Ordering::AcqRel);
    }

    /// Syncs the unpublished file, unless nothing has changed since its last sync.
    pub fn sync_changes(&self, file: &OwnedFd, guard: &GuardRef) -> VfsResult<()> {
        let is_synced = self.synced.load(Ordering::Acquire) == self.changes.load(Ordering::Acquire);
        if is_synced { Ok(()) } else { self.sync_now(file, guard) }
    }

    fn sync_now(&self, file: &OwnedFd, guard: &GuardRef) -> VfsResult<()> {
        let changes = self.changes.load(Ordering::Acquire);
        guarded(guard, || rustix::fs::fsync(file)).map_err(VfsError::on_open_file)?;
        self.synced.fetch_max(changes, Ordering::AcqRel);
        Ok(())
    }

    /// Records whether the upload is at its destination. `false` means that the move was undone and the file is back in
    /// its staging folder.
    pub fn set_published(&self, is_published: bool) {
        let mut state = self.state.lock();
        state.stage = if is_published { Stage::Published } else { Stage::Staged };
        if is_published {
            self.staging.forget(&self.name);
        }
    }

    /// Closes an unpublished upload because the node's lease has ended. Calls that already hold the descriptor run to
    /// completion.
    pub fn close_as_fenced(&self) {
        let mut state = self.state.lock();
        if state.stage == Stage::Staged {
            state.stage = Stage::Fenced;
            let last = state.descriptor.take();
            drop(state);
            if let Some(last) = last {
                last.close();
            }
        }
    }

    fn discard_now(&self) -> VfsResult<()> {
        let _turn = self.lock_publish();
        let last = {
            let mut state = self.state.lock();
            if matches!(state.stage, Stage::Published | Stage::Discarded) {
                return Ok(());
            }
            state.descriptor.take()
        };
        // Close before unlinking, because NFS retains a name for an open file.
        if let Some(last) = last {
            last.close();
        }
        match rustix::fs::unlinkat(&self.staging.folder, &self.name, AtFlags::empty()) {
            Ok(()) | Err(Errno::NOENT | Errno::STALE) => {}
            Err(errno) => return Err(vfs_error(errno)),
        }
        self.staging.forget(&self.name);
        let mut state = self.state.lock();
        if state.stage == Stage::Staged {
            state.stage = Stage::Discarded;
        }
        Ok(())
    }

    fn retarget_now(&self, path: &[u8], guard: &GuardRef) -> VfsResult<()> {
        let _turn = self.lock_publish();
        let file = self.descriptor()?;
        if self.stage() != Stage::Staged {
            return Err(VfsError::Invalid("the upload is published"));
        }

        let old = self.target();
        let new = old.root.look_up(guard)?.ok_or_else(missing)?.target(path, guard)?;

        let follows_root = !Arc::ptr_eq(&old.root, &new.root) && old.path == path;
        if !follows_root {
            // As in rename(2), the file keeps the attributes that it has under its old name.
            if !old.was_free && self.inherit_attributes(&file, &old, guard)? {
                self.note_change();
            }
            self.state.lock().is_renamed = true;
        }

        self.set_target(new);
        Ok(())
    }

    fn set_stat_now(&self, file: &OwnedFd, wanted: SetStat, guard: &GuardRef) -> VfsResult<()> {
        let done = set_file(file, wanted, guard);
        self.note_change();
        done.map_err(VfsError::on_open_file)?;
        let mut state = self.state.lock();
        state.chosen.mode |= wanted.mode.is_some();
        state.chosen.owner |= wanted.owner.is_some();
        Ok(())
    }

    fn owned_args(self: &Arc<Self>, guard: &GuardRef) -> (Arc<Self>, GuardRef) {
        (self.clone(), guard.clone())
    }
}

impl Drop for StagedFile {
    fn drop(&mut self) {
        self.staging.forget(&self.name);
    }
}

/// A session's handle to an upload. It implements [`StagedUpload`] for a shared [`StagedFile`].
pub(super) struct Upload(pub Arc<StagedFile>);

#[async_trait]
impl File for Upload {
    fn inode(&self) -> InodeName {
        self.0.own.inode
    }

    fn read_now(&self, offset: u64, len: usize, out: &mut Vec<u8>) -> Option<VfsResult<usize>> {
        match self.0.descriptor() {
            Ok(file) => self.0.reader.read_now(self.0.staging.fs_kind, &file, offset, len, out),
            Err(error) => Some(Err(error)),
        }
    }

    async fn read(&self, offset: u64, len: usize, guard: &GuardRef) -> VfsResult<Bytes> {
        self.0.reader.read(&self.0.root.shared, self.0.descriptor()?, offset, len, guard).await
    }

    async fn write(&self, offset: u64, data: Bytes, guard: &GuardRef) -> VfsResult<()> {
        let _turn = if self.0.staging.fs_kind.is_remote() { None } else { Some(self.0.write_lock.lock().await) };
        let (file, (staged, guard)) = (self.0.descriptor()?, self.0.owned_args(guard));
        let write = move || {
            let written = match staged.stage() {
                Stage::Published => write_in_place(staged.staging.fs_kind, &file, offset, &data, &guard),
                _ => write_all(&file, offset, &data, &guard),
            };
            staged.note_change();
            written.map_err(VfsError::on_open_file)
        };
        self.0.root.shared.io.run(write).await
    }

    async fn append(&self, data: Bytes, guard: &GuardRef) -> VfsResult<()> {
        let file = self.0.descriptor()?;
        let (staged, guard) = self.0.owned_args(guard);
        let append = move || {
            let written = staged.appender.append(staged.staging.fs_kind, &file, &data, &guard);
            staged.note_change();
            written.map_err(VfsError::on_open_file)
        };
        self.0.root.shared.io.run(append).await
    }

    async fn has_lost_its_name(&self, guard: &GuardRef) -> VfsResult<bool> {
        let file = self.0.descriptor()?;
        let (staged, guard) = self.0.owned_args(guard);
        self.0.root.shared.io.run(move || has_lost_its_name(staged.staging.fs_kind, &file, &guard)).await
    }

    async fn unmark_writer(&self) {
        if self.0.stays_open()
            && let Ok(file) = self.0.descriptor()
        {
            self.0.root.shared.io.run(move || unmark_writer(&file)).await;
        }
    }

    async fn stat(&self, guard: &GuardRef) -> VfsResult<FileStat> {
        let file = self.0.descriptor()?;
        let guard = guard.clone();

        // The reply to the link has just brought the attributes of an upload that is about to be closed.
        let is_just_linked = file.spare_name.get().is_some();
        let look = move || if is_just_linked { stat_of(&guard, &**file) } else { fstat_fresh(&guard, &**file) };

        let found = self.0.root.shared.io.run(look).await.map_err(VfsError::on_open_file)?;
        Ok(file_stat(&found))
    }

    async fn set_stat(&self, wanted: SetStat, guard: &GuardRef) -> VfsResult<()> {
        let file = self.0.descriptor()?;
        let (staged, guard) = self.0.owned_args(guard);
        match wanted.size {
            None => self.0.root.shared.io.run(move || staged.set_stat_now(&file, wanted, &guard)).await,
            Some(_) => self.0.root.shared.io.run_blocking(move || staged.set_stat_now(&file, wanted, &guard)).await,
        }
    }

    async fn sync(&self, guard: &GuardRef) -> VfsResult<()> {
        let (file, (staged, guard)) = (self.0.descriptor()?, self.0.owned_args(guard));
        self.0.root.shared.io.run_blocking(move || staged.sync_now(&file, &guard)).await
    }

    async fn flush(&self, durability: Durability, guard: &GuardRef) -> VfsResult<()> {
        if self.0.staging.fs_kind.needs_sync(durability) { self.sync(guard).await } else { Ok(()) }
    }
}

#[async_trait]
impl StagedUpload for Upload {
    fn target(&self) -> (InodeName, Vec<u8>) {
        let target = self.0.target();
        (target.folder_inode, target.path)
    }

    fn name(&self) -> &str {
        &self.0.name
    }

    async fn stat_target(&self, guard: &GuardRef) -> VfsResult<Option<FileStat>> {
        let (target, fs_kind, guard) = (self.0.target(), self.0.staging.fs_kind, guard.clone());
        let look = move || Ok(fs_kind.lstat(&guard, &target.folder, &target.name)?.as_ref().map(file_stat));
        self.0.root.shared.io.run(look).await
    }

    async fn may_replace(&self, old: &FileStat, guard: &GuardRef) -> VfsResult<bool> {
        let old = old.clone();
        let file = self.0.descriptor()?;
        let (staged, guard) = self.0.owned_args(guard);
        let check = move || staged.target().may_replace(&old, &file, &guard).inspect(|_| staged.note_change());
        self.0.root.shared.io.run(check).await
    }

    async fn lock_target(&self, guard: &GuardRef) -> VfsResult<Option<Arc<dyn File>>> {
        let (staged, guard) = self.0.owned_args(guard);
        let locked = self.0.root.shared.io.run_blocking(move || staged.target().lock_version(&guard)).await?;
        Ok(locked.map(|file| Arc::new(file) as Arc<dyn File>))
    }

    async fn is_root_replaced(&self, guard: &GuardRef) -> VfsResult<bool> {
        let (root, guard) = (self.0.target().root, guard.clone());
        let look = move || Ok(root.look_up(&guard)?.is_none_or(|found| !Arc::ptr_eq(&found, &root)));
        self.0.root.shared.io.run(look).await
    }

    fn keep_open(&self) {
        self.0.state.lock().stays_open = true;
    }

    async fn mark_writer(&self, guard: &GuardRef) -> VfsResult<()> {
        let (file, guard) = (self.0.descriptor()?, guard.clone());
        self.keep_open();
        self.0.root.shared.io.run(move || mark_writer(&file, &guard)).await
    }

    async fn retarget(&self, path: &[u8], guard: &GuardRef) -> VfsResult<()> {
        let (staged, guard) = self.0.owned_args(guard);
        let path = path.to_vec();
        self.0.root.shared.io.run_blocking(move || staged.retarget_now(&path, &guard)).await
    }

    async fn hide_as(&self, name: &str, guard: &GuardRef) -> VfsResult<()> {
        let (staged, guard) = self.0.owned_args(guard);
        let name = name.as_bytes().to_vec();
        self.0.root.shared.io.run_blocking(move || staged.hide_as(&name, &guard)).await
    }

    async fn publish(&self, durability: Durability, guard: &GuardRef) -> VfsResult<Option<Box<dyn CapturedFile>>> {
        if !self.0.staging.fs_kind.needs_sync(durability) {
            let (staged, guard) = self.0.owned_args(guard);
            if let Some(published) = self.0.root.shared.io.run(move || staged.publish_without_waiting(&guard)).await {
                return published.map(|()| None);
            }
        }
        let (staged, guard) = self.0.owned_args(guard);
        let captured = self.0.root.shared.io.run_blocking(move || staged.publish_now(durability, &guard)).await?;
        Ok(captured.map(|captured| Box::new(captured) as Box<dyn CapturedFile>))
    }

    async fn begin_review(&self, guard: &GuardRef) -> VfsResult<Vec<u8>> {
        // The hook may lock the file, and no handle writes to it afterwards.
        self.unmark_writer().await;

        let (staged, guard) = self.0.owned_args(guard);
        self.0.root.shared.io.run_blocking(move || staged.begin_review(&guard)).await
    }

    async fn end_review(&self, verdict: Verdict, guard: &GuardRef) -> VfsResult<ReviewOutcome> {
        let (staged, guard) = self.0.owned_args(guard);
        self.0.root.shared.io.run_blocking(move || staged.end_review(verdict, &guard)).await
    }

    fn is_published(&self) -> bool {
        self.0.stage() == Stage::Published
    }

    async fn close_published(&self) {
        let last = self.0.state.lock().descriptor.take_if(|file| file.spare_name.get().is_some());
        if let Some(last) = last {
            self.0.root.shared.io.run_blocking(move || last.close()).await;
        }
    }

    async fn discard(&self) -> VfsResult<()> {
        let staged = self.0.clone();
        self.0.root.shared.io.run_blocking(move || staged.discard_now()).await
    }
}
