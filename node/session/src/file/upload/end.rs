//! Publishes, discards or keeps a staged upload (protocol rule 8.3 and section 11).

use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError};

use flotilla_model::command::NoteStep;
use flotilla_vfs::{GuardRef, VfsError};

use super::note::Note;
use super::publish_guard::PublishGuard;
use super::{Phase, Upload};
use crate::files::Failure;
use crate::open_inodes::OpenHere;
use crate::path::VPath;
use crate::rights::Rights;
use crate::session::{Session, Work};

/// The outcome of an upload that is not published.
#[derive(Clone, Copy, PartialEq)]
enum End {
    /// The client gets an error.
    Failed,
    Interrupted,
    /// The upload was interrupted, and becomes a part that can be resumed.
    Kept,
}

impl Upload {
    /// Returns `step`, and ends the upload first if `step` is an error.
    pub async fn unless_failed(&self, session: &Session, step: Result<(), Failure>) -> Result<(), Failure> {
        match &step {
            Ok(()) => {}
            Err(Failure::SessionOver(_)) => self.abandon(session).await,
            Err(failure) => _ = self.fail(session, &failure.to_string()).await,
        }
        step
    }
    /// Fails the upload. Removes the staged file and releases its quota at once, since others may be waiting for it.
    ///
    /// Returns `false` if the upload was already published or discarded.
    pub async fn fail(&self, session: &Session, text: &str) -> bool {
        self.room.charge.fail();
        let mut phase = self.phase.write().await;
        let is_staged = matches!(*phase, Phase::Staged);
        if is_staged {
            *phase = self.unstage(session, text, End::Failed).await;
        }
        is_staged
    }

    /// Ends an upload whose session ended before CLOSE. Keeps it as a part if possible.
    pub async fn abandon(&self, session: &Session) {
        self.room.charge.fail();
        let mut phase = self.phase.write().await;
        if matches!(*phase, Phase::Staged) {
            let end = if self.may_be_kept(session).await { End::Kept } else { End::Interrupted };
            *phase = self.unstage(session, "the session ended before CLOSE", end).await;
        }
    }

    async fn unstage(&self, session: &Session, why: &str, end: End) -> Phase {
        self.state.fail(why);
        self.unstaged.cancel();
        session.remove_upload(self);
        match if end == End::Kept { self.keep(session).await } else { self.discard(session).await } {
            Ok(()) => {}
            // The lease is over. The fence will keep the file if the log has a note of it.
            Err(Failure::SessionOver(_) | Failure::Storage(VfsError::Stopped(_))) => self.room.write_off(session),
            Err(error) => {
                tracing::error!(sender = "upload", %error, "staged file could not be removed");
                self.room.write_off(session);
                let _ = session.remove_part(self.staged.name()).await;
                let _ = self.staged.discard().await;
            }
        }
        self.room.give_back(session).await;
        if end != End::Kept {
            let has_failed = end == End::Failed && session.check().is_ok();
            let _ = self.end_replacement(session, NoteStep::DropPart { has_failed }).await;
        }
        Phase::Discarded
    }

    async fn discard(&self, session: &Session) -> Result<(), Failure> {
        self.give_up_part(session).await?;
        let Some(stored) = self.room.resumed() else { return Ok(self.staged.discard().await?) };
        // The resumed bytes already count as stored, so they are credited like any removed file.
        self.make_part(session, if self.is_reviewed() { self.size.load(Ordering::Acquire) } else { stored }).await?;
        session.delete_part(self.staged.name()).await
    }

    /// Handles a CLOSE. The first one publishes the file. `Ok` means that the file is stored (promise P5).
    pub async fn close(&self, session: &Session, work: &Work) -> Result<(), Failure> {
        let change = session.begin_change(work).await?;
        let durability = session.services.config.durability;
        let mut phase = self.phase.write().await;
        self.state.check()?;
        let is_published = matches!(*phase, Phase::Published(_));
        // A noted upload can still be kept during this sync, which may take long.
        if is_published || *self.note.lock().await == Note::Confirmed {
            self.note_lost(session, self.staged.flush(durability, &work.guard).await)?;
        }
        if is_published {
            return session.before_answer(work).await;
        }
        self.give_up_part(session).await?;
        self.check_whole()?;
        let target = self.noted_target();
        session.end_notes(|at| at.covers(&target), Some(self.staged.name())).await?;
        // Release the quota for bytes that were announced at OPEN but never written.
        self.room.lower_to(self.size.load(Ordering::Acquire)).await;
        // Replacing a file that has appeared at the name since OPEN needs the `overwrite` permission.
        let rights = if self.has_base() {
            Arc::clone(&work.guard)
        } else {
            Rights::new(&work.guard, session.user()?, &[]).guard()
        };
        let (account, size) = (Arc::downgrade(&change.account), self.size.load(Ordering::Acquire));
        let guard: GuardRef = Arc::new(PublishGuard { rights, account, size });
        if !self.pass_review(session, &change, &guard).await? {
            self.end_replacement(session, NoteStep::Forget).await?;
            *phase = self.unstage(session, "the hook has taken the file", End::Failed).await;
            return session.before_answer(work).await;
        }
        // Register the inode before another session can find and remove the file.
        let here = session.services.open_inodes.enter(session.account_id(), session.epoch(), self.staged.inode());
        let measuring = change.account.measuring();
        let published = self.staged.writable(&change).publish(durability, &guard).await;
        session.note_taken(&VPath::from_storage(self.target().1));
        let published = match published {
            Err(error) if !self.staged.is_published() => {
                if matches!(error, VfsError::IsDirectory) {
                    // A folder may have been captured and put back, which disturbs a scan.
                    drop(change.account.moving());
                }
                let failure = session.failure(error);
                *phase = self.unstage(session, &failure.to_string(), End::Failed).await;
                return Err(failure);
            }
            published => published,
        };
        if let Err(error) = &published {
            change.account.mark();
            self.state.fail(error);
        }
        *phase = self.published(session, here);
        drop(phase);
        let credited = session.credit_taken(change.account, measuring, published).await;
        self.room.end_loan(session).await;
        // After an error the old file may still be at the name.
        let step = if credited.is_ok() { NoteStep::Forget } else { NoteStep::DropPart { has_failed: true } };
        credited.and(self.end_replacement(session, step).await)?;
        session.before_answer(work).await
    }

    fn published(&self, session: &Session, here: OpenHere) -> Phase {
        let (inode, size) = (Arc::clone(here.inode()), self.size.load(Ordering::Acquire));
        self.room.publish(size);
        self.unstaged.cancel();
        session.remove_upload(self);
        inode.found(size);
        inode.made_here();
        *self.here.lock().unwrap_or_else(PoisonError::into_inner) = Some(here);
        Phase::Published(inode)
    }
}
