//! Removes the partial files ("parts") of interrupted uploads, which count against the quota (protocol section 11).

use flotilla_model::command::NoteStep;
use flotilla_model::{Amount, NotedUpload};
use flotilla_vfs::{Parts, VfsError};

use super::Mount;
use crate::FileError;

/// The maximum number of interrupted uploads kept for resuming, per account. The oldest is evicted first.
const MAX_KEPT: usize = 16;

impl Mount {
    pub(crate) fn parts(&self) -> Result<Box<dyn Parts>, FileError> {
        self.storage.storage.parts(self.account_id.0).ok_or(FileError::Unsupported("resuming on this storage"))
    }

    /// Returns the account's interrupted uploads whose data can be removed now, in the order of their removal: those of
    /// guests, and then the oldest. A guest can remove only those of guests.
    pub(crate) fn kept_at_rest(&self) -> Vec<NotedUpload> {
        let state = self.session.state();
        let notes = state.noted_uploads(self.account_id).iter();
        let at_rest = notes.filter(|noted| noted.length > 0 && state.is_at_rest(self.account_id, noted)).cloned();
        let (of_guests, others): (Vec<_>, _) = at_rest.partition(|noted| noted.tag().is_some_and(|tag| tag.is_guest));
        if self.session.connection.link.get().is_some() { of_guests } else { [of_guests, others].concat() }
    }

    /// Removes interrupted uploads in that order, until at most [`MAX_KEPT`] remain and `room`, an amount of quota, is
    /// freed. Ignores `room` if removing all the uploads would not free that much.
    pub(crate) async fn evict(&self, mut room: Amount) -> Result<(), FileError> {
        let (kept, size) = (self.kept_at_rest(), |noted: &NotedUpload| Amount::of(noted.length, 1));
        let helps = room.fits(kept.iter().map(size).sum());
        for (removed, noted) in kept.iter().enumerate() {
            if (helps && room.is_positive()) || kept.len() - removed > MAX_KEPT {
                self.remove_part(&noted.file).await?;
                room -= size(noted);
            }
        }
        Ok(())
    }

    /// Removes the partial file of an interrupted upload. Its record in the Raft log stays, so that a resuming client
    /// does not append to an old file at that name (protocol rule 11.7).
    pub(crate) async fn remove_part(&self, file: &str) -> Result<(), FileError> {
        let step = NoteStep::DropPart { has_failed: false };
        if self.note(file, step).await? { self.delete_part(file).await } else { Ok(()) }
    }

    /// Deletes the partial file of an upload that is no longer resumable, and frees its quota. A file still in a
    /// staging folder is left to its session, or to the cleanup after that node's lease.
    pub(crate) async fn delete_part(&self, file: &str) -> Result<(), FileError> {
        let (account, Ok(parts)) = (self.account()?, self.parts()) else { return Ok(()) };
        let measuring = account.begin_capture();
        match parts.remove(file, self.session.epoch(), &self.session.lease_guard()).await {
            Ok(captured) => self.credit(account, measuring, captured).await,
            Err(VfsError::NotFound) => {}
            Err(_) => account.mark(),
        }
        Ok(())
    }
}
