//! Notes uploads that replace a stored file, so that a resuming client does not append to the old file (protocol rule
//! 11.7).

use std::sync::atomic::Ordering;

use flotilla_model::command::NoteStep;

use super::Upload;
use crate::FileError;
use crate::mount::Mount;

impl Upload {
    /// Logs the replacement before its client is answered, and then ends the user's earlier notes of the name.
    pub async fn note_replacement(&self, mount: &Mount, min_size: u64) -> Result<(), FileError> {
        self.min_size.store(min_size, Ordering::Release);
        let (file, target) = (self.staged.name(), self.noted_target());
        let step = NoteStep::Replace { target: target.clone(), keep_ms: mount.session.note_lifetime_ms() };
        if !self.replaces.swap(true, Ordering::AcqRel) && !mount.session.note(file, step).await? {
            return Err(FileError::Invalid("too many files are being replaced in this home: try again".into()));
        }
        mount.end_notes(|at| at.covers(&target), Some(file)).await.map(drop)
    }

    /// Refuses an upload whose client skipped a prefix that was not kept (protocol rule 11.9).
    pub(super) fn check_whole(&self) -> Result<(), FileError> {
        let (min, size) = (self.min_size.load(Ordering::Acquire), self.size.load(Ordering::Acquire));
        let whole = self.written().prefix_len;
        let lacks_start = self.may_resume_blindly.load(Ordering::Acquire) && whole == 0 && size > 0;
        if lacks_start || (min > 0 && whole < min.max(size)) { Err(FileError::CannotResume) } else { Ok(()) }
    }

    /// Logs the end of a replacement. Other uploads have no note by now.
    pub(super) async fn end_replacement(&self, mount: &Mount, step: NoteStep) -> Result<(), FileError> {
        if self.replaces.swap(false, Ordering::AcqRel) {
            mount.session.note(self.staged.name(), step).await?;
        }
        Ok(())
    }
}
