//! Writes a draft into a stored file that it must not replace (protocol rules 11.9 and 11.10).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use flotilla_model::Permission;
use flotilla_model::command::NoteStep;
use flotilla_vfs::{FileKind, OpenHow, SetStat};

use super::{IfTaken, Phase, Upload};
use crate::files::FileError;
use crate::files::path::VPath;
use crate::session::file::{Position, StoredFile};
use crate::session::mount::{Change, Mount};

impl Upload {
    /// Returns whether the draft can go into a file that has appeared at its name.
    pub(super) fn can_join_arrival(&self, mount: &Mount) -> bool {
        let size = self.size.load(Ordering::Acquire);
        let loses_nothing = match self.if_taken() {
            IfTaken::Append => self.written().prefix_len == size,
            IfTaken::Yield => size == 0,
            IfTaken::Replace | IfTaken::Fail => false,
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
        let Some(arrival) = self.at_name(mount, change).await? else { return Ok(()) };
        if arrival.kind != FileKind::File {
            return Err(FileError::Exists);
        }

        mount.check_size(arrival.size.saturating_add(self.size.load(Ordering::Acquire)))?;

        // The handles were authorized only for bytes of their own.
        let path = VPath::from_storage(self.target().1);
        let rights = mount.authorize(change, &path.parent(), &[Permission::Overwrite])?;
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
        let has_new_content = self.size.load(Ordering::Acquire) > 0;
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
        let mut offset = 0;
        while offset < size {
            // Others may append between two pieces, so a piece ends where one of the client's writes ended.
            let end = self.written().piece_end(offset).min(size);
            let read = self.staged.read(offset, (end - offset) as usize, &change.guard).await;
            let position = if self.if_taken() == IfTaken::Append { Position::End } else { Position::At(offset) };
            stored.write(mount, change, position, read.map_err(|error| mount.failure(error))?).await?;
            offset = end;
        }

        let attributes = *self.attributes.lock();
        if attributes == SetStat::default() {
            return Ok(());
        }
        stored.file.writable(change).set_stat(attributes, &change.guard).await.map_err(|error| mount.failure(error))
    }
}
