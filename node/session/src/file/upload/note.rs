//! An upload's note in the log, by which it is kept when it is cut (`docs/protocol.md` 11).

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use flotilla_model::Amount;
use flotilla_model::command::NoteStep;
use tokio::time::sleep;

use super::Upload;
use crate::files::Failure;
use crate::session::Session;

/// The pause between two synced lengths doubles up to this.
const LONGEST_PAUSE: Duration = Duration::from_secs(16);
/// The life of a replacement's note where no upload is kept.
const NOTE_LIFETIME: Duration = Duration::from_secs(24 * 3_600);
/// A running replacement without a part renews its note this often.
const RENEW_EVERY: Duration = Duration::from_secs(600);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Note {
    NotYet,
    /// The log may have it. Its client may have left before that, and begun the file anew elsewhere.
    Unconfirmed,
    Confirmed,
    /// No part will be kept. Only a replacement still has a note.
    Never,
}

impl Upload {
    /// Notes the upload once it has lasted for `after`, and then its length again and again. Short uploads cost the log nothing.
    pub fn keep_track(self: &Arc<Self>, session: &Session, after: Duration) {
        if !session.log_knows_uploads() {
            return;
        }
        let (upload, session) = (Arc::clone(self), session.arc());
        tokio::spawn(async move {
            let (mut pause, mut noted) = (after, 0);
            while upload.unstaged.run_until_cancelled(sleep(pause)).await.is_some() {
                match upload.checkpoint(&session, noted).await {
                    Ok(Some(length)) => noted = length,
                    Ok(None) => return upload.renew_note(&session).await,
                    Err(_) => return,
                }
                pause = (pause * 2).clamp(Duration::from_millis(100), LONGEST_PAUSE);
            }
        });
    }

    async fn renew_note(&self, session: &Session) {
        while self.unstaged.run_until_cancelled(sleep(RENEW_EVERY)).await.is_some()
            && self.replaces.load(Ordering::Acquire)
        {
            let _ = session.note_length(self.staged.name(), 0, false).await;
        }
    }

    /// The length that the log has now. `None`: the upload will not be kept.
    async fn checkpoint(&self, session: &Session, noted: u64) -> Result<Option<u64>, Failure> {
        match self.begin_note(session).await? {
            Note::Never => return Ok(None),
            Note::Unconfirmed if !session.connection().ask().await => return Ok(Some(noted)),
            _ => {}
        }
        match &mut *self.note.lock().await {
            Note::Never => return Ok(None),
            note => *note = Note::Confirmed,
        }
        let length = self.length_to_keep();
        if length == noted {
            return Ok(Some(noted));
        }
        self.sync(session, &session.begin().await?).await?;
        let note = self.note.lock().await;
        let stands = *note == Note::Confirmed && self.state.check().is_ok();
        Ok((stands && session.note_length(self.staged.name(), length, false).await?).then_some(length))
    }

    /// A replacement has had its note since before its OPEN was answered.
    async fn begin_note(&self, session: &Session) -> Result<Note, Failure> {
        let mut note = self.note.lock().await;
        if *note == Note::NotYet {
            *note = Note::Never;
            let can_keep =
                session.parts().is_ok() && !session.services.config.keep.is_zero() && !self.room.has_borrowed();
            if can_keep && self.replaces.load(Ordering::Acquire) {
                *note = Note::Confirmed;
            } else if can_keep && self.is_name_free(session).await {
                let begun = session.note(self.staged.name(), NoteStep::Begin(self.noted_target())).await?;
                *note = if begun { Note::Unconfirmed } else { Note::Never };
            }
        }
        Ok(*note)
    }

    /// Without the last byte. A client that is shown its file's full size takes the upload for done, and nothing would publish it.
    fn length_to_keep(&self) -> u64 {
        let whole = self.written().whole;
        if self.room.resumed() == Some(whole) { whole } else { whole.saturating_sub(1) }
    }

    async fn is_name_free(&self, session: &Session) -> bool {
        matches!(self.staged.in_the_way(&session.lease_guard()).await, Ok(None))
    }

    /// Takes the length out of the log before the file is published, renamed, shortened or unlinked. After an error
    /// a fence may still keep the file.
    pub(super) async fn give_up_part(&self, session: &Session) -> Result<(), Failure> {
        let mut note = self.note.lock().await;
        if matches!(*note, Note::Unconfirmed | Note::Confirmed) {
            match self.replaces.load(Ordering::Acquire) {
                true => session.note_length(self.staged.name(), 0, false).await?,
                false => session.note(self.staged.name(), NoteStep::Forget).await?,
            };
        }
        *note = Note::Never;
        Ok(())
    }

    pub(super) async fn may_be_kept(&self, session: &Session) -> bool {
        let is_noted = *self.note.lock().await == Note::Confirmed;
        let is_wanted = !session.services.config.keep.is_zero() && self.length_to_keep() > 0;
        is_noted
            && is_wanted
            && self.state.check().is_ok()
            && !self.room.has_borrowed()
            && (self.replaces.load(Ordering::Acquire) || self.is_name_free(session).await)
    }

    pub(super) async fn keep(&self, session: &Session) -> Result<(), Failure> {
        *self.note.lock().await = Note::Never;
        let length = self.length_to_keep();
        self.make_part(session, length).await?;
        if !session.note_length(self.staged.name(), length, true).await? {
            // Its user has put something else at the name meanwhile.
            return session.delete_part(self.staged.name()).await;
        }
        session.evict(Amount::ZERO).await
    }

    /// The first `length` bytes become a stored file without a name.
    pub(super) async fn make_part(&self, session: &Session, length: u64) -> Result<(), Failure> {
        let guard = session.lease_guard();
        // A hook may have moved another link of the file away.
        if !self.is_reviewed() {
            self.staged.cut(length, &guard).await?;
        }
        session.parts()?.set_aside(self.staged.name(), session.epoch(), &guard).await?;
        self.room.store(session, length).await;
        // Only its descriptor is left to discard.
        Ok(self.staged.discard().await?)
    }
}

impl Session {
    pub(crate) async fn note_length(&self, file: &str, length: u64, is_over: bool) -> Result<bool, Failure> {
        self.note(file, NoteStep::Synced { length, keep_ms: self.note_lifetime_ms(), is_over }).await
    }

    pub(super) fn note_lifetime_ms(&self) -> u64 {
        let lifetime = Some(self.services.config.keep).filter(|keep| !keep.is_zero()).unwrap_or(NOTE_LIFETIME);
        u64::try_from(lifetime.as_millis()).unwrap_or(u64::MAX)
    }
}
