//! Records in the Raft log which uploads replace a stored file, so that a resuming client does not append to the old
//! file (protocol rule 11.7).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use flotilla_model::command::NoteStep;
use flotilla_model::{NotedUpload, UploadOrigin};

use super::{Phase, Upload, WrittenRanges};
use crate::session::mount::Mount;
use crate::session::resume::replaced_file;
use crate::session::{Work, credited_inode};
use crate::{FileError, SetStat};

impl Upload {
    /// Records in the Raft log that this upload replaces a stored file, and then drops the records of the user's
    /// earlier uploads to that name. Call it before replying to the client.
    pub async fn note_replacement(&self, mount: &Mount) -> Result<(), FileError> {
        let own = self.note_name();
        let resumes = mount.resumes();

        // A later replacement may have ended this upload's note. The name would then be left without any.
        if resumes.own_notes(&mount.session.state(), |noted| noted.file == own).is_empty() {
            self.guards_name.store(false, Ordering::Release);
        }
        self.add_note(mount).await?;

        let target = self.noted_target();
        resumes.end_notes(|at| at.covers(&target), |noted| noted.file != own && resumes.sees(noted)).await.map(drop)
    }

    /// Records that this upload is an overlay. Earlier notes stay, because it may turn out to be an edit.
    pub async fn note_overlay(self: &Arc<Self>, mount: &Mount, must_cover: bool) -> Result<(), FileError> {
        self.min_size.fetch_max(must_cover.into(), Ordering::Release);

        let phase = self.phase.write().await;
        let is_noted = self.guards_name.load(Ordering::Acquire);
        if is_noted || !matches!(*phase, Phase::Staged) || self.is_unlinked() {
            return Ok(());
        }

        self.is_overlay.store(true, Ordering::Release);
        self.give_up_part(mount).await?;
        self.add_note(mount).await?;
        // The checkpoints only renew the note.
        mount.plan_checkpoints(self);
        Ok(())
    }

    async fn add_note(&self, mount: &Mount) -> Result<(), FileError> {
        if !self.guards_name.swap(true, Ordering::AcqRel)
            && !mount.note(&self.note_name(), self.first_note(mount)).await?
        {
            return Err(FileError::Invalid("too many files are being replaced here: try again".into()));
        }
        Ok(())
    }

    /// Returns the step that begins the upload's note. A note with a lifetime can stand beside others of its name.
    pub(super) fn first_note(&self, mount: &Mount) -> NoteStep {
        let target = self.noted_target();
        let keep_ms = mount.resumes().note_lifetime_ms();
        if let Some(&tag) = self.tag.get() {
            return NoteStep::Tagged { target, keep_ms: Some(keep_ms), tag };
        }

        let others = mount.resumes().own_notes(&mount.session.state(), |noted| noted.target == target);
        let is_beside_portal = !others.is_empty() && others.iter().all(|noted| !mount.resumes().sees(noted));
        let has_lifetime = self.guards_name.load(Ordering::Acquire) || is_beside_portal;
        NoteStep::WithOrigin { target, keep_ms: has_lifetime.then_some(keep_ms), origin: self.origin(mount) }
    }

    fn origin(&self, mount: &Mount) -> UploadOrigin {
        let Some(old) = self.old_version().as_ref().map(replaced_file) else { return UploadOrigin::FreeName };

        // Without a birth time, a later file with the draft's inode number would end the note.
        let draft = credited_inode(self.staged.inode());
        let has_identity = draft.birth_ns > 0 && !mount.root.has_objects();
        if has_identity {
            return UploadOrigin::Replacing { old, draft };
        }
        UploadOrigin::Over(old)
    }

    /// Ends the note after the draft has got its name. CLOSE need not wait for a note that has ended by itself.
    pub(super) async fn end_published_guard(&self, mount: &Mount) -> Result<(), FileError> {
        let name = self.note_name();
        let draft = credited_inode(self.staged.inode());
        let has_ended = |noted: &NotedUpload| noted.file == name && noted.draft() == Some(draft);
        if mount.resumes().own_notes(&mount.session.state(), has_ended).is_empty() {
            return self.end_guard(mount, NoteStep::Forget).await;
        }

        self.guards_name.store(false, Ordering::Release);
        mount.resumes().forget_later(name);
        Ok(())
    }

    /// An overlay's note counts as failed from the start, so that even a node's death leaves the name blocked.
    pub(super) fn note_name(&self) -> String {
        let name = self.staged.name();
        if self.is_overlay.load(Ordering::Acquire) { NotedUpload::failed_name(name) } else { name.to_owned() }
    }

    pub(super) fn has_other_notes(&self, mount: &Mount) -> bool {
        let target = self.noted_target();
        let is_other = |noted: &NotedUpload| noted.target.covers(&target) && noted.file != self.note_name();
        !mount.resumes().own_notes(&mount.session.state(), is_other).is_empty()
    }

    /// Drops the records and partial files of the user's other uploads to this upload's name.
    pub(super) async fn end_other_notes(&self, mount: &Mount) -> Result<(), FileError> {
        let target = self.noted_target();
        mount.resumes().end_notes(|at| at.covers(&target), |noted| noted.file != self.note_name()).await.map(drop)
    }

    /// Empties a draft that continues a part, because its client sends the whole file. The rest must have no gap, in
    /// case the client only rewrites a header before it resumes.
    pub async fn drop_kept_bytes(&self, mount: &Mount, work: &Work) -> Result<(), FileError> {
        let if_taken = self.if_taken();
        self.set_stat(mount, work, SetStat { size: Some(0), ..SetStat::default() }).await?;

        self.set_if_taken(if_taken);
        *self.written() = WrittenRanges::new(0);
        self.follows_cut.store(true, Ordering::Release);
        Ok(())
    }

    /// Returns whether the draft is too short to be published, as a part is before it grows.
    pub fn is_too_short(&self) -> bool {
        !self.is_unlinked() && self.size.load(Ordering::Acquire) < self.min_size.load(Ordering::Acquire)
    }

    /// Fails if the client left out the start of the file to resume an earlier upload whose data is gone (protocol rule
    /// 11.4).
    pub(super) fn check_whole(&self) -> Result<(), FileError> {
        let (min, size) = (self.min_size.load(Ordering::Acquire), self.size.load(Ordering::Acquire));
        let whole = self.written().prefix_len;
        let lacks_start = self.may_resume_blindly.load(Ordering::Acquire) && whole == 0 && size > 0;
        let lacks_cut_bytes = self.follows_cut.load(Ordering::Acquire) && whole < size;
        if lacks_start || lacks_cut_bytes || (min > 0 && whole < min.max(size)) {
            Err(FileError::CannotResume)
        } else {
            Ok(())
        }
    }

    /// Records in the Raft log that an upload which guards its name has ended in the way that `step` describes. Does
    /// nothing for other uploads, whose record is already removed.
    pub(super) async fn end_guard(&self, mount: &Mount, step: NoteStep) -> Result<(), FileError> {
        if self.guards_name.swap(false, Ordering::AcqRel) {
            mount.note(&self.note_name(), step).await?;
        }
        Ok(())
    }
}
