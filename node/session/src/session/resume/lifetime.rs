//! Decides whether parts are kept and resumed, and how long a note lasts (protocol section 11).

use std::time::Duration;

use flotilla_model::UploadMode;
use flotilla_model::command::NoteStep;

use super::Resumes;
use crate::files::FileError;

/// How long the cluster remembers an unfinished upload, if resuming is disabled.
const NOTE_LIFETIME: Duration = Duration::from_secs(24 * 3_600);

impl Resumes<'_> {
    /// Returns whether this session may continue a part. The portal may in every mode, because it checks the content.
    pub(super) fn resumes_parts(&self) -> bool {
        self.mount.session.is_http() || self.mount.upload_mode() == UploadMode::Resumable
    }

    pub(crate) fn keeps_parts(&self) -> bool {
        self.resumes_parts() && !self.mount.config().keep.is_zero()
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
