//! Guards a stored file whose replacement has lost its note, in a copy of the storage or in a restore (protocol rule
//! 8.13).

use std::sync::atomic::Ordering;

use flotilla_drafts::{Draft, LastSize, Mode};
use flotilla_model::{NotedUpload, State, UploadOrigin};
use flotilla_vfs::FileStat;

use super::{Found, Resumes};
use crate::session::credited_inode;
use crate::storages::breaks::is_older;
use crate::{StatView, VPath};

impl Resumes<'_> {
    /// Remembers a stat or a listing, after which an append may be a resume.
    pub(crate) fn note_shown_size(&self, view: StatView) {
        self.mount.resume.has_shown_size.fetch_or(view != StatView::NoSize, Ordering::Relaxed);
    }

    /// Adds to `found` what the notes at the name do not show.
    pub(crate) fn add_lost_notes(&self, path: &VPath, found: &mut Found) {
        let Some(stored) = found.stored.as_ref().filter(|stored| stored.size > 0) else { return };
        if found.state.draft != Draft::None {
            return;
        }

        if self.is_copy_of_replaced(path, stored) {
            found.state.draft = Draft::Blocked;
            return;
        }

        // A cut upload in place is the stored file, and its resume is right.
        if found.state.mode == Mode::Direct || !self.may_have_lost_note(stored) {
            return;
        }

        found.state.draft = Draft::Unknown;
        if self.mount.resume.has_shown_size.load(Ordering::Relaxed) && found.state.last_size == LastSize::None {
            found.state.last_size = LastSize::Fits;
        }
    }

    /// Returns whether `stored` may be a copy of the file that an unfinished upload was to replace.
    pub(super) fn is_copy_of_replaced(&self, path: &VPath, stored: &FileStat) -> bool {
        let state = self.mount.session.state();
        let is_meant = |noted: &NotedUpload| noted.target.name == path.name() && self.is_copy_of(&state, noted, stored);
        stored.size > 0 && !self.own_notes(&state, is_meant).is_empty()
    }

    fn is_copy_of(&self, state: &State, noted: &NotedUpload, stored: &FileStat) -> bool {
        let (UploadOrigin::Over(old) | UploadOrigin::Replacing { old, .. }) = noted.origin else { return false };
        let has_ended = noted.draft() == Some(credited_inode(stored.inode));
        if has_ended || old.size != stored.size || state.is_expired(self.mount.account_id, noted) {
            return false;
        }

        let last_copy = state.last_copy(&self.mount.location().storage);
        if last_copy.is_some_and(|last| noted.modified <= last.wall && is_older(stored, last.wall)) {
            return true;
        }

        // No node notices a copy of one home. Some tools retain only whole seconds.
        let is_other_file = old.inode != credited_inode(stored.inode);
        is_other_file && old.modified.0 == stored.mtime.0 && state.living_writer(noted).is_none()
    }

    fn may_have_lost_note(&self, stored: &FileStat) -> bool {
        let state = self.mount.session.state();
        let Some(loss) = state.last_loss() else { return false };
        let end_ms = loss.time.0.saturating_add(self.note_lifetime_ms());
        state.time().0 < end_ms && is_older(stored, loss.wall)
    }
}
