//! Records in the Raft log which uploads replace a stored file, so that a resuming client does not append to the old
//! file (protocol rule 11.7).

use std::sync::atomic::Ordering;

use flotilla_model::command::NoteStep;

use super::Upload;
use crate::FileError;
use crate::session::mount::Mount;

impl Upload {
    /// Records in the Raft log that this upload replaces a stored file, and then drops the records of the user's
    /// earlier uploads to that name. Call it before replying to the client.
    pub async fn note_replacement(&self, mount: &Mount) -> Result<(), FileError> {
        let step = self.first_note(Some(mount.note_lifetime_ms()));
        if !self.replaces.swap(true, Ordering::AcqRel) && !mount.note(self.staged.name(), step).await? {
            return Err(FileError::Invalid("too many files are being replaced here: try again".into()));
        }
        self.end_other_notes(mount).await
    }

    /// Drops the records and partial files of the user's other uploads to this upload's name.
    pub(super) async fn end_other_notes(&self, mount: &Mount) -> Result<(), FileError> {
        let target = self.noted_target();
        mount.end_notes(|at| at.covers(&target), Some(self.staged.name())).await.map(drop)
    }

    /// Fails if the client left out the start of the file to resume an earlier upload whose data is gone (protocol rule
    /// 11.9).
    pub(super) fn check_whole(&self) -> Result<(), FileError> {
        let (min, size) = (self.min_size.load(Ordering::Acquire), self.size.load(Ordering::Acquire));
        let whole = self.written().prefix_len;
        let lacks_start = self.may_resume_blindly.load(Ordering::Acquire) && whole == 0 && size > 0;
        if lacks_start || (min > 0 && whole < min.max(size)) { Err(FileError::CannotResume) } else { Ok(()) }
    }

    /// Records in the Raft log that an upload over a stored file has ended in the way that `step` describes. Does
    /// nothing for other uploads, whose record is already removed.
    pub(super) async fn end_replacement(&self, mount: &Mount, step: NoteStep) -> Result<(), FileError> {
        if self.replaces.swap(false, Ordering::AcqRel) {
            mount.note(self.staged.name(), step).await?;
        }
        Ok(())
    }
}
