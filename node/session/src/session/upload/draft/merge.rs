//! Writes a draft into a stored file that it must not replace (protocol rules 11.9, 11.10 and 11.13).

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use flotilla_model::Permission;
use flotilla_model::command::NoteStep;
use flotilla_vfs::{File, FileKind, OpenHow, SetStat, VfsError};
use tokio::time::{Instant, sleep};

use super::{IfTaken, Phase, Upload};
use crate::files::FileError;
use crate::files::path::VPath;
use crate::session::file::{Position, StoredFile};
use crate::session::mount::{Change, Mount};

/// The longest wait for another append's copy. Many clients give a request up after 30 s.
const MAX_LOCK_WAIT: Duration = Duration::from_secs(20);
const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(5);

impl Upload {
    /// Returns whether the draft can go into a file that has appeared at its name.
    pub(super) fn can_join_arrival(&self, mount: &Mount) -> bool {
        let size = self.size.load(Ordering::Acquire);
        let loses_nothing = match self.if_taken() {
            IfTaken::Append => self.written().prefix_len == size,
            IfTaken::Yield => size == 0,
            IfTaken::Replace | IfTaken::ReplaceOld | IfTaken::Fail => false,
        };
        loses_nothing && mount.edits_in_place()
    }

    /// Appends the draft to the file that has its name. The draft stays as it is if that file has gone again.
    pub(super) async fn join_arrival(
        &self,
        mount: &Mount,
        change: &Change<'_>,
        phase: &mut Phase,
    ) -> Result<(), FileError> {
        let mut locked = self.lock_arrival(mount, change).await?;
        let arrival = self.at_name(mount, change).await?;
        self.check_base(arrival.as_ref())?;

        // A file that has appeared since the first try would get the record without its lock.
        if locked.is_none() && arrival.is_some() {
            locked = self.lock_arrival(mount, change).await?;
        }

        let Some(arrival) = arrival else { return Ok(()) };
        let path = VPath::from_storage(self.target().1);
        if arrival.kind == FileKind::Symlink && self.if_taken() == IfTaken::Append {
            let rights = mount.authorize(change, &path.parent(), &[Permission::Upload, Permission::Overwrite])?;
            return self.staged.retarget(path.as_bytes(), &rights.guard()).await.map_err(|error| mount.failure(error));
        }
        if arrival.kind != FileKind::File {
            return Err(FileError::Exists);
        }
        if locked.as_ref().is_some_and(|locked| locked.inode() != arrival.inode) {
            return Ok(());
        }

        mount.check_size(arrival.size.saturating_add(self.size.load(Ordering::Acquire)))?;

        // The handles were authorized only for bytes of their own.
        let needed = if self.has_made_old_version() { Permission::Upload } else { Permission::Overwrite };
        let rights = mount.authorize(change, &path.parent(), &[needed])?;
        let read = mount.authorize_resolved(change, &path.parent(), &[Permission::Download]).await.is_ok();
        let how = OpenHow { read, write: true, ..OpenHow::default() };
        let opened = match change.root().open(path.as_bytes(), how, &rights.guard()).await {
            Ok(file) if file.inode() == arrival.inode => mount.note_inode(change, file).await,
            Ok(_) => Err(FileError::NotFound),
            Err(error) => Err(mount.failure(error)),
        };

        match opened {
            Err(FileError::NotFound) => Ok(()),
            opened => self.merge(mount, change, StoredFile::new(mount, opened?, path, true), phase).await,
        }
    }

    /// Keeps the other appends away from the file at the name, so that no two records mix. Returns `None` if the file
    /// is missing, or if its storage has no locks.
    async fn lock_arrival(&self, mount: &Mount, change: &Change<'_>) -> Result<Option<Arc<dyn File>>, FileError> {
        let deadline = Instant::now() + MAX_LOCK_WAIT;
        loop {
            match self.staged.writable(change).lock_target(&change.guard).await {
                // The holder may be another machine, so there is no event to wait for.
                Err(VfsError::BeingWritten) if Instant::now() < deadline => sleep(LOCK_POLL_INTERVAL).await,
                locked => return locked.map_err(|error| mount.failure(error)),
            }
        }
    }

    /// Copies the draft into `stored` and discards it. The handles then edit `stored`.
    pub(super) async fn merge(
        &self,
        mount: &Mount,
        change: &Change<'_>,
        stored: Arc<StoredFile>,
        phase: &mut Phase,
    ) -> Result<(), FileError> {
        // The file's growth needs the quota that the draft holds.
        self.room.give_back(mount).await;
        if let Err(failure) = self.copy_into(mount, change, &stored).await {
            stored.release(mount).await;
            self.state.fail_with(&failure);
            *phase = self.unstage_failed(mount, &failure.to_string()).await;
            return Err(failure);
        }

        *self.under.lock() = None;
        let has_new_content = self.size.load(Ordering::Acquire) > 0 || self.has_made_old_version();
        self.has_new_content.store(has_new_content, Ordering::Release);
        stored.is_unreported.store(has_new_content, Ordering::Release);
        *phase = self.become_stored(mount, stored);

        if self.staged.discard().await.is_err() {
            change.account.mark();
        }
        self.end_guard(mount, NoteStep::Forget).await
    }

    async fn copy_into(&self, mount: &Mount, change: &Change<'_>, stored: &StoredFile) -> Result<(), FileError> {
        let size = self.size.load(Ordering::Acquire);
        let appends = self.if_taken() == IfTaken::Append;
        let old_size = stored.file.fstat(&change.guard).await.map_err(|error| mount.failure(error))?.size;

        let mut offset = 0;
        while offset < size {
            // Writers in place may append between two pieces, so a piece ends where one of the client's writes ended.
            let end = self.written().piece_end(offset).min(size);
            let position = if appends { Position::End } else { Position::At(offset) };
            let copied = match self.staged.read(offset, (end - offset) as usize, &change.guard).await {
                Ok(piece) => stored.write(mount, change, position, piece).await,
                Err(error) => Err(mount.failure(error)),
            };

            if let Err(failure) = copied {
                let written = if failure.is_storage_fault() { offset..=end } else { offset..=offset };
                if appends || old_size == 0 {
                    take_back(mount, change, stored, old_size, written).await;
                }
                return Err(failure);
            }
            offset = end;
        }

        let attributes = *self.attributes.lock();
        if attributes == SetStat::default() {
            return Ok(());
        }
        stored.file.writable(change).set_stat(attributes, &change.guard).await.map_err(|error| mount.failure(error))
    }
}

/// Cuts a half-copied record off the file again. The file stays as it is unless its growth is one of the lengths
/// `written`, because the rest would be another writer's.
async fn take_back(
    mount: &Mount,
    change: &Change<'_>,
    stored: &StoredFile,
    old_size: u64,
    written: RangeInclusive<u64>,
) {
    // The session's own guard would stop this cleanup if a forced end has caused the failure.
    let guard = mount.session.lease_guard();
    let Ok(found) = stored.file.fstat(&guard).await else { return };
    if found.size <= old_size || !written.contains(&(found.size - old_size)) {
        return;
    }

    let _shrinks = change.account.begin_shrink();
    let wanted = SetStat { size: Some(old_size), ..SetStat::default() };
    if let Err(error) = stored.file.writable(change).set_stat(wanted, &guard).await {
        tracing::error!(sender = "upload", %error, "half of an append stays in its file");
    }
}
