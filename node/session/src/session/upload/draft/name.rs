//! How an open draft holds its name: what it may replace there, and its renaming and removal (protocol rule 11.9).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use flotilla_model::Permission;
use flotilla_model::command::NoteStep;
use flotilla_vfs::{FileKind, FileStat};

use super::{Phase, Upload};
use crate::files::FileError;
use crate::files::path::VPath;
use crate::rules::rights::{RightsGuard, allows};
use crate::session::Work;
use crate::session::mount::Mount;

/// What publishing does if a file has the draft's name.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum IfTaken {
    #[default]
    Replace,
    /// Only the unchanged old version is replaced. The client may be appending, and has then asked to replace nothing.
    ReplaceOld,
    Fail,
    /// The file stays as it is. Publishing fails unless the draft is empty.
    Yield,
    Append,
}

impl IfTaken {
    pub(super) fn replaces(self) -> bool {
        matches!(self, IfTaken::Replace | IfTaken::ReplaceOld)
    }
}

#[derive(Default)]
pub(super) struct Naming {
    if_taken: IfTaken,
    /// The stored file that the draft is meant to replace.
    old_version: Option<FileStat>,
    /// Whether the draft is an edit of `old_version`, and so may replace no other file.
    is_edit: bool,
    /// Whether `old_version` is the empty file that the upload's own exclusive OPEN has made.
    has_made_old_version: bool,
    /// Whether the job has opened the name with TRUNC again.
    has_later_save: bool,
    is_unlinked: bool,
    is_renamed: bool,
    /// Whether the client has written at offset 0. It then sends a whole file, even if it has opened a part.
    is_written_from_start: bool,
    /// Whether the draft stands for `old_version` without having its bytes. That ends when the client sets a size.
    lacks_old_bytes: bool,
}

impl Upload {
    pub fn if_taken(&self) -> IfTaken {
        self.naming.lock().if_taken
    }

    pub fn set_if_taken(&self, if_taken: IfTaken) {
        self.naming.lock().if_taken = if_taken;
    }

    pub fn old_version(&self) -> Option<FileStat> {
        self.naming.lock().old_version.clone()
    }

    pub fn set_old_version(&self, old_version: Option<FileStat>) {
        self.naming.lock().old_version = old_version;
    }

    pub fn note_made_old_version(&self) {
        self.naming.lock().has_made_old_version = true;
    }

    pub fn has_made_old_version(&self) -> bool {
        let naming = self.naming.lock();
        naming.has_made_old_version && !naming.is_renamed
    }

    pub fn note_edit(&self) {
        self.naming.lock().is_edit = true;
    }

    /// Returns the stored file whose attributes the draft gets when it is published. A renamed draft keeps its own.
    pub(super) fn source_of_attributes(&self) -> Option<FileStat> {
        let naming = self.naming.lock();
        naming.old_version.clone().filter(|_| !naming.is_renamed)
    }

    pub fn is_unlinked(&self) -> bool {
        self.naming.lock().is_unlinked
    }

    pub fn lacks_old_bytes(&self) -> bool {
        self.naming.lock().lacks_old_bytes
    }

    pub fn set_lacks_old_bytes(&self, lacks_old_bytes: bool) {
        self.naming.lock().lacks_old_bytes = lacks_old_bytes;
    }

    /// Records a write that is no append. Its bytes belong at `offset`, so the draft can be appended to no other file.
    pub(super) fn note_write_at(&self, offset: u64) {
        let mut naming = self.naming.lock();
        naming.is_written_from_start |= offset == 0;
        if naming.if_taken == IfTaken::Append {
            naming.if_taken = IfTaken::Yield;
        }
    }

    pub fn is_written_from_start(&self) -> bool {
        self.naming.lock().is_written_from_start
    }

    fn resumes_at_free_name(&self) -> bool {
        let naming = self.naming.lock();
        let has_part = self.min_size.load(Ordering::Acquire) > 0;
        has_part && naming.if_taken == IfTaken::Yield && !naming.is_written_from_start
    }

    /// Returns what has the draft's name now.
    pub(super) async fn at_name(&self, mount: &Mount, work: &Work) -> Result<Option<FileStat>, FileError> {
        self.staged.in_the_way(&work.guard).await.map_err(|error| mount.failure(error))
    }

    /// Fails if CLOSE is already sure to refuse a version, an append or a resume, because curl and paramiko ignore its
    /// answer.
    pub(super) async fn check_publishable(&self, mount: &Mount, work: &Work) -> Result<(), FileError> {
        let is_resume = self.resumes_at_free_name();
        let is_edit = self.naming.lock().is_edit;
        let needs_same_file = is_resume || is_edit || matches!(self.if_taken(), IfTaken::Append | IfTaken::ReplaceOld);
        if !needs_same_file || self.unstaged.is_cancelled() || self.is_unlinked() {
            return Ok(());
        }

        if self.needs_base() {
            return self.check_base(self.at_name(mount, work).await?.as_ref());
        }
        if self.has_made_old_version() {
            return self.check_same_file(mount, work).await;
        }

        // CLOSE can then append the draft to a file that has appeared.
        let folder = VPath::from_storage(self.target().1).parent();
        let may_join = !is_resume && self.if_taken() != IfTaken::ReplaceOld && mount.edits_in_place();
        if may_join && allows(&mount.user()?, &folder, Permission::Overwrite) {
            return Ok(());
        }

        // Each look costs a store a request, so only the first write makes one.
        if mount.root.has_objects() && !self.written().is_empty() {
            return Ok(());
        }

        match self.if_taken() {
            IfTaken::ReplaceOld => self.check_no_new_bytes(mount, work).await,
            _ => self.check_same_file(mount, work).await,
        }
    }

    /// Fails if the name holds bytes that have arrived since the OPEN. A collector may have taken the old version.
    pub(super) async fn check_no_new_bytes(&self, mount: &Mount, work: &Work) -> Result<(), FileError> {
        let Some(found) = self.at_name(mount, work).await? else { return Ok(()) };

        // Only an edit in place changes the bytes and keeps the inode.
        let version = |file: FileStat| (file.inode, mount.edits_in_place().then_some((file.size, file.mtime)));
        if Some(version(found)) != self.old_version().map(version) {
            return Err(changed_by_another());
        }
        Ok(())
    }

    /// Fails if the draft edits a file that has left its name. CLOSE can no longer publish such a draft.
    pub async fn check_edited_file(&self, mount: &Mount, work: &Work) -> Result<(), FileError> {
        if !self.naming.lock().is_edit {
            return Ok(());
        }
        self.check_same_file(mount, work).await
    }

    /// Fails unless the name holds what it held when the draft began.
    pub(super) async fn check_same_file(&self, mount: &Mount, work: &Work) -> Result<(), FileError> {
        let found = self.at_name(mount, work).await?;
        if found.map(|found| found.inode) != self.old_version().map(|old| old.inode) {
            return Err(changed_by_another());
        }
        Ok(())
    }

    pub fn note_later_save(&self) {
        self.naming.lock().has_later_save = true;
    }

    /// At its last CLOSE, an empty draft leaves its name to a later save of its job. On sshfs, `program >log` holds
    /// such a draft while the program itself saves `log`.
    pub async fn yield_to_later_save(&self, mount: &Mount) -> Result<(), FileError> {
        let stays_empty = self.size.load(Ordering::Acquire) == 0 && self.handles.load(Ordering::Acquire) == 1;
        if !stays_empty || !self.naming.lock().has_later_save {
            return Ok(());
        }

        let named = self.at_name(mount, &mount.begin().await?).await?.map(|named| named.inode);
        if named.is_some() && named != self.old_version().map(|old| old.inode) {
            self.unlink(mount).await?;
        }
        Ok(())
    }

    pub async fn await_running_close(&self) {
        drop(self.phase.read().await);
    }

    /// Takes the name from the draft. Its handles go on working, and the last one discards it. Returns `false` if the
    /// draft was published or discarded meanwhile.
    pub async fn unlink(&self, mount: &Mount) -> Result<bool, FileError> {
        let phase = self.phase.write().await;
        if !matches!(*phase, Phase::Staged) {
            return Ok(false);
        }

        self.naming.lock().is_unlinked = true;
        mount.remove_upload(self);
        self.forget_note(mount).await.map(|()| true)
    }

    /// Renames the draft, whose note stays at the old name. Returns `false` if it was published or discarded meanwhile.
    pub async fn retarget(&self, mount: &Mount, rights: &Arc<RightsGuard>, to: &VPath) -> Result<bool, FileError> {
        let phase = self.phase.write().await;
        if !matches!(*phase, Phase::Staged) {
            return Ok(false);
        }
        if self.has_base() || self.lacks_old_bytes() {
            return Err(FileError::Unsupported("renaming this file before its CLOSE"));
        }
        if self.room.borrows().await {
            return Err(FileError::QuotaExceeded("it replaces a file, and the quota has no room for both".into()));
        }
        self.give_up_part(mount).await?;
        self.staged.retarget(to.as_bytes(), &rights.guard()).await.map_err(|error| mount.failure(error))?;
        Ok(true)
    }

    /// Moves the note after [`Self::retarget`], so that it guards the file at the new name.
    pub async fn note_new_name(&self, mount: &Mount, work: &Work) -> Result<(), FileError> {
        let phase = self.phase.write().await;
        if !matches!(*phase, Phase::Staged) {
            return Ok(());
        }

        self.naming.lock().is_renamed = true;
        self.end_guard(mount, NoteStep::Forget).await?;
        self.set_old_version(self.at_name(mount, work).await?.filter(|found| found.kind == FileKind::File));
        if self.old_version().is_some() {
            return self.note_replacement(mount).await;
        }
        self.end_other_notes(mount).await
    }
}

pub(super) fn changed_by_another() -> FileError {
    FileError::Invalid("the file was changed by another meanwhile".into())
}
