//! Decides whether parts are kept and resumed, and how long a note lasts (protocol section 11).

use std::time::Duration;

use flotilla_model::UploadMode;
use flotilla_model::command::NoteStep;

use super::Resumes;
use crate::files::FileError;

/// How long the cluster remembers an unfinished upload, if resuming is disabled.
const NOTE_LIFETIME: Duration = Duration::from_secs(24 * 3_600);

impl Resumes<'_> {
    /// Returns whether this session may continue a part. Such a part may stem from an earlier default, so only a mode
    /// that was chosen for the user, or `direct`, gives it up.
    pub(super) fn resumes_parts(&self) -> bool {
        let is_by_default =
            self.mount.upload_mode() == UploadMode::Whole && self.mount.session.rules().upload_mode.is_empty();
        is_by_default || self.is_resumable()
    }

    pub(crate) fn keeps_parts(&self) -> bool {
        self.is_resumable() && !self.mount.config().keep.is_zero()
    }

    /// The portal resumes in every mode, because it checks the content.
    fn is_resumable(&self) -> bool {
        let has_mode = self.mount.upload_mode() == UploadMode::Resumable && !self.mount.root.has_versions();
        has_mode || self.mount.session.is_http()
    }

    pub(crate) async fn note_length(&self, file: &str, length: u64, is_over: bool) -> Result<bool, FileError> {
        self.mount.note(file, NoteStep::Synced { length, keep_ms: self.note_lifetime_ms(), is_over }).await
    }

    pub(crate) fn note_lifetime_ms(&self) -> u64 {
        let keep = self.mount.config().keep;
        let keeps_by_default = !keep.is_zero() && self.mount.config().upload_mode == UploadMode::Resumable;
        let lifetime = if keeps_by_default || self.keeps_parts() { keep } else { NOTE_LIFETIME };
        u64::try_from(lifetime.as_millis()).unwrap_or(u64::MAX)
    }
}
