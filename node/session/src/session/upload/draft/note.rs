//! Maintains an upload's note, the record in the Raft log that lets a client resume the upload after an interruption
//! (protocol section 11).

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use flotilla_model::Amount;
use flotilla_model::command::NoteStep;
use tokio::time::sleep;

use super::Upload;
use crate::files::FileError;
use crate::session::mount::Mount;

/// The longest interval between two records of an upload's length in the Raft log. The interval doubles until it
/// reaches this value.
const MAX_CHECKPOINT_INTERVAL: Duration = Duration::from_secs(16);
/// The interval at which a non-resumable upload renews its record in the Raft log, so that the record does not expire.
const RENEW_EVERY: Duration = Duration::from_secs(600);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum NoteState {
    NotYet,
    /// The upload's record was submitted to the Raft log, but the client has not answered a liveness probe since. The
    /// client may already have left, and restarted the upload elsewhere.
    Unconfirmed,
    Confirmed,
    /// The upload will not be resumable. It has a record in the Raft log only if it guards its name.
    Never,
}

impl Upload {
    /// Spawns a task that records the upload in the Raft log as resumable, and then updates its length periodically.
    /// The first pause is twice the upload's `age`.
    pub fn spawn_checkpoints(self: &Arc<Self>, mount: &Mount, age: Duration) {
        let (upload, mount) = (Arc::clone(self), mount.clone());
        tokio::spawn(async move {
            let (mut pause, mut noted) = (age, 0);
            while !upload.unstaged.is_cancelled() {
                match upload.checkpoint(&mount, noted).await {
                    Ok(Some(length)) => noted = length,
                    Ok(None) => return upload.renew_note(&mount).await,
                    Err(_) => return,
                }
                pause = (pause * 2).clamp(Duration::from_millis(100), MAX_CHECKPOINT_INTERVAL);
                upload.unstaged.run_until_cancelled(sleep(pause)).await;
            }
        });
    }

    async fn renew_note(&self, mount: &Mount) {
        while self.unstaged.run_until_cancelled(sleep(RENEW_EVERY)).await.is_some()
            && self.guards_name.load(Ordering::Acquire)
        {
            let _ = mount.resumes().note_length(&self.note_name(), 0, false).await;
        }
    }

    /// Syncs the staging file, and records in the Raft log how many bytes are kept for resuming. `noted` is the
    /// previously recorded length.
    ///
    /// Returns the length that is now recorded, or `None` if the upload will not be resumable.
    async fn checkpoint(&self, mount: &Mount, noted: u64) -> Result<Option<u64>, FileError> {
        match self.begin_note(mount).await? {
            NoteState::Never => return Ok(None),
            NoteState::Unconfirmed if !mount.session.connection().probe_client().await => return Ok(Some(noted)),
            _ => {}
        }
        if !self.confirm_note(mount).await {
            return Ok(None);
        }
        if !self.can_have_part(mount) {
            return self.give_up_part(mount).await.map(|()| None);
        }

        let length = self.length_to_keep();
        if length == noted {
            return Ok(Some(noted));
        }
        self.sync(mount, &mount.begin().await?).await?;
        let note = self.note.lock().await;
        let stands = *note == NoteState::Confirmed && self.state.check().is_ok();
        Ok((stands && mount.resumes().note_length(self.staged.name(), length, false).await?).then_some(length))
    }

    /// On the first call, records the upload in the Raft log. An upload that replaces a stored file was already
    /// recorded at its OPEN.
    async fn begin_note(&self, mount: &Mount) -> Result<NoteState, FileError> {
        let mut note = self.note.lock().await;
        if *note != NoteState::NotYet {
            return Ok(*note);
        }

        *note = NoteState::Never;
        let can_keep = self.can_have_part(mount);
        if self.guards_name.load(Ordering::Acquire) {
            *note = if can_keep { NoteState::Confirmed } else { NoteState::Never };
        } else if self.can_guard_free_name(mount) || (can_keep && self.is_name_free(mount).await) {
            let begun = mount.note(self.staged.name(), self.first_note(mount)).await?;
            *note = if begun { NoteState::Unconfirmed } else { NoteState::Never };
        }
        Ok(*note)
    }

    /// Lets the note count, because its client is known to be there. Returns `false` if the upload can have no part.
    pub async fn confirm_note(&self, mount: &Mount) -> bool {
        let mut note = self.note.lock().await;
        if *note == NoteState::Never {
            return false;
        }

        *note = NoteState::Confirmed;
        self.guards_name.fetch_or(self.can_guard_free_name(mount), Ordering::AcqRel);
        true
    }

    fn can_have_part(&self, mount: &Mount) -> bool {
        mount.parts().is_ok() && mount.resumes().keeps_parts() && !self.room.has_borrowed()
    }

    /// Returns whether a note can tell a later file from the upload's own. The portal's drafts block nothing.
    fn can_guard_free_name(&self, mount: &Mount) -> bool {
        !mount.session.is_http()
    }

    /// Returns the number of bytes to keep for resuming: those before the first gap, except the last byte written.
    ///
    /// That byte is left out because a client that saw the full size would not resume, and the upload would never be
    /// published.
    pub(super) fn length_to_keep(&self) -> u64 {
        // The storage may have lost any byte that was not synced before its fault.
        if self.state.is_storage_at_fault() {
            return self.synced_length.load(Ordering::Acquire);
        }
        let whole = self.written().prefix_len;
        if self.room.resumed() == Some(whole) { whole } else { whole.saturating_sub(1) }
    }

    async fn is_name_free(&self, mount: &Mount) -> bool {
        matches!(self.staged.in_the_way(&mount.session.lease_guard()).await, Ok(None))
    }

    /// Returns whether another file is known to have the name. A failing storage cannot say.
    async fn is_name_taken(&self, mount: &Mount) -> bool {
        matches!(self.staged.in_the_way(&mount.session.lease_guard()).await, Ok(Some(_)))
    }

    /// Records in the Raft log that the upload can no longer be resumed. Call it before the staging file is published,
    /// renamed, shortened or unlinked.
    ///
    /// If this call fails, the file may still be kept for resuming when this node's staging folder is cleaned up.
    pub(super) async fn give_up_part(&self, mount: &Mount) -> Result<(), FileError> {
        let mut note = self.note.lock().await;
        if matches!(*note, NoteState::Unconfirmed | NoteState::Confirmed) {
            match self.guards_name.load(Ordering::Acquire) {
                true => mount.resumes().note_length(self.staged.name(), 0, false).await?,
                false => mount.note(self.staged.name(), NoteStep::Forget).await?,
            };
        }
        *note = NoteState::Never;
        Ok(())
    }

    /// Removes the upload's note from the Raft log, so that it neither has a part nor guards its name.
    pub async fn forget_note(&self, mount: &Mount) -> Result<(), FileError> {
        let mut note = self.note.lock().await;
        let has_part = matches!(*note, NoteState::Unconfirmed | NoteState::Confirmed);
        if has_part || self.guards_name.load(Ordering::Acquire) {
            mount.note(&self.note_name(), NoteStep::Forget).await?;
        }

        self.guards_name.store(false, Ordering::Release);
        *note = NoteState::Never;
        Ok(())
    }

    pub(super) async fn may_be_kept(&self, mount: &Mount) -> bool {
        let is_noted = *self.note.lock().await == NoteState::Confirmed;
        let is_wanted = mount.resumes().keeps_parts() && self.length_to_keep() > 0;
        is_noted
            && is_wanted
            && (self.state.check().is_ok() || self.state.is_storage_at_fault())
            && !self.room.has_borrowed()
            && (self.old_version().is_some() || !self.is_name_taken(mount).await)
    }

    pub(super) async fn keep(&self, mount: &Mount) -> Result<(), FileError> {
        *self.note.lock().await = NoteState::Never;
        let length = self.length_to_keep();
        match self.make_part(mount, length).await {
            Err(failure) if failure.is_storage_fault() && self.synced_length.load(Ordering::Acquire) > 0 => {
                return self.keep_in_staging(mount).await;
            }
            made => made?,
        }
        if !mount.resumes().note_length(self.staged.name(), length, true).await? {
            // The user has stored another file at the name meanwhile.
            return mount.delete_part(self.staged.name()).await;
        }
        mount.evict(Amount::ZERO).await
    }

    /// Sets the first `length` bytes aside as a partial file. That file counts towards the quota, but has no name in
    /// the home folder.
    pub(super) async fn make_part(&self, mount: &Mount, length: u64) -> Result<(), FileError> {
        let guard = mount.session.lease_guard();
        // Never truncate a reviewed file, because the hook may have moved another link of it away.
        if !self.is_reviewed() {
            self.staged.cut(length, &guard).await?;
        }
        mount.parts()?.set_aside(self.staged.name(), mount.session.epoch(), &guard).await?;
        self.room.store(mount, length).await;
        // The file has moved, so this only closes its descriptor.
        Ok(self.staged.discard().await?)
    }
}
