//! Ends a staged upload by giving it its final name, discarding it, or keeping it for resuming (protocol rule 8.3 and
//! section 11).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use flotilla_model::command::NoteStep;
use flotilla_vfs::{Durability, GuardRef, VfsError};

use super::note::NoteState;
use super::publish_guard::PublishGuard;
use super::{Phase, Upload};
use crate::files::FileError;
use crate::files::path::VPath;
use crate::ledger::open_inodes::InodeHandle;
use crate::rules::rights::RightsGuard;
use crate::session::Work;
use crate::session::mount::Mount;

/// The reason why an upload ends without getting its final name.
#[derive(Clone, Copy, PartialEq)]
enum UnstageReason {
    /// The upload has failed, and the client gets an error.
    Failed,
    Interrupted,
    /// The upload was interrupted or its storage has failed. Its data is kept so that the client can resume it.
    Kept,
}

impl Upload {
    /// Ends the upload if the result `step` is an error. Returns `step` unchanged.
    pub async fn end_on_error(&self, mount: &Mount, step: Result<(), FileError>) -> Result<(), FileError> {
        match &step {
            Ok(()) => {}
            Err(FileError::SessionOver(_)) => self.abandon(mount).await,
            Err(failure) => {
                if failure.is_storage_fault() {
                    self.state.fail_with(failure);
                }
                self.end_failed(mount, &failure.to_string()).await;
            }
        }
        step
    }

    /// Like [`Self::fail`], but keeps the synced part for resuming if the storage was at fault.
    pub async fn end_failed(&self, mount: &Mount, text: &str) {
        self.room.charge.fail();
        let mut phase = self.phase.write().await;
        if matches!(*phase, Phase::Staged) {
            *phase = self.unstage_failed(mount, text).await;
        }
    }

    async fn unstage_failed(&self, mount: &Mount, text: &str) -> Phase {
        let is_kept = self.state.is_storage_at_fault() && self.may_be_kept(mount).await;
        self.unstage(mount, text, if is_kept { UnstageReason::Kept } else { UnstageReason::Failed }).await
    }

    /// Fails the upload. Removes the staged file and releases its quota at once, since others may be waiting for it.
    ///
    /// Returns `false` if the upload was already published or discarded.
    pub async fn fail(&self, mount: &Mount, text: &str) -> bool {
        self.room.charge.fail();
        let mut phase = self.phase.write().await;
        let is_staged = matches!(*phase, Phase::Staged);
        if is_staged {
            *phase = self.unstage(mount, text, UnstageReason::Failed).await;
        }
        is_staged
    }

    /// Ends an upload whose session ended before CLOSE. Keeps its data for resuming if possible.
    pub async fn abandon(&self, mount: &Mount) {
        self.room.charge.fail();
        let mut phase = self.phase.write().await;
        if matches!(*phase, Phase::Staged) {
            let end = if self.may_be_kept(mount).await { UnstageReason::Kept } else { UnstageReason::Interrupted };
            *phase = self.unstage(mount, "the session ended before CLOSE", end).await;
        }
    }

    async fn unstage(&self, mount: &Mount, why: &str, end: UnstageReason) -> Phase {
        self.state.fail(why);
        self.unstaged.cancel();
        mount.remove_upload(self);
        match if end == UnstageReason::Kept { self.keep(mount).await } else { self.discard(mount).await } {
            Ok(()) => {}
            // The lease is over. The fence will keep the file if the log has a note of it.
            Err(FileError::SessionOver(_) | FileError::Storage(VfsError::Stopped(_))) => self.room.write_off(mount),
            Err(error) => {
                tracing::error!(sender = "upload", %error, "staged file could not be removed");
                self.room.write_off(mount);
                let _ = mount.remove_part(self.staged.name()).await;
                let _ = self.staged.discard().await;
            }
        }
        self.room.give_back(mount).await;
        if end != UnstageReason::Kept {
            let has_failed = end == UnstageReason::Failed && mount.session.check().is_ok();
            let _ = self.end_replacement(mount, NoteStep::DropPart { has_failed }).await;
        }
        Phase::Discarded
    }

    async fn discard(&self, mount: &Mount) -> Result<(), FileError> {
        self.give_up_part(mount).await?;
        let Some(stored) = self.room.resumed() else { return Ok(self.staged.discard().await?) };
        // The resumed bytes already count as stored, so they are credited like any removed file.
        self.make_part(mount, if self.is_reviewed() { self.size.load(Ordering::Acquire) } else { stored }).await?;
        mount.delete_part(self.staged.name()).await
    }

    /// Handles a CLOSE. The first one publishes the file. `Ok` means that the file is stored (promise P5).
    pub async fn close(&self, mount: &Mount, work: &Work) -> Result<(), FileError> {
        let change = mount.begin_change(work).await?;
        let durability =
            if self.is_rename.load(Ordering::Acquire) { Durability::Close } else { mount.config().durability };
        let mut phase = self.phase.write().await;
        self.state.check()?;
        let is_published = matches!(*phase, Phase::Published(_));
        // A noted upload can still be kept during this sync, which may take long.
        let is_noted = *self.note.lock().await == NoteState::Confirmed;
        if is_published || is_noted {
            self.note_outcome(mount, self.staged.flush(durability, &work.guard)).await?;
        }
        if is_published {
            return mount.before_answer(work).await;
        }
        self.give_up_part(mount).await?;
        self.check_whole()?;
        // A later replacement has ended this one's note. Its own note must guard the old file until that is gone.
        let replaces = self.replaces.load(Ordering::Acquire);
        if !replaces {
            self.end_other_notes(mount).await?;
        }
        // Release the quota for bytes that were announced at OPEN but never written.
        self.room.lower_to(self.size.load(Ordering::Acquire)).await;
        // Replacing a file that has appeared at the name since OPEN needs the `overwrite` permission.
        let rights = if self.has_base() {
            Arc::clone(&work.guard)
        } else {
            RightsGuard::new(&work.guard, mount.user()?, &[]).guard()
        };
        let (account, size) = (Arc::downgrade(&change.account), self.size.load(Ordering::Acquire));
        let is_exclusive = self.is_exclusive.load(Ordering::Acquire);
        let guard: GuardRef = Arc::new(PublishGuard { rights, account, size, is_exclusive });
        if !self.pass_review(mount, &change, &guard).await? {
            self.end_replacement(mount, NoteStep::Forget).await?;
            *phase = self.unstage(mount, "the hook has taken the file", UnstageReason::Failed).await;
            return mount.before_answer(work).await;
        }
        // Register the inode before another session can find and remove the file.
        let inode_handle =
            mount.session.services.open_inodes.enter(mount.account_id, mount.session.epoch(), self.staged.inode());
        let measuring = change.account.begin_capture();
        let published = self.staged.writable(&change).publish(durability, &guard).await;
        mount.note_taken(&VPath::from_storage(self.target().1));
        let published = match published {
            Err(error) if !self.staged.is_published() => {
                // What was at the name may have been taken and put back, which disturbs a scan.
                drop(change.account.begin_rename());

                let failure = mount.failure(error);
                self.state.fail_with(&failure);
                if is_noted && failure.is_storage_fault() {
                    self.note_again(mount).await;
                }
                *phase = self.unstage_failed(mount, &failure.to_string()).await;
                return Err(failure);
            }
            published => published,
        };
        if let Err(error) = &published {
            change.account.mark();
            self.state.fail(error);
        }
        *phase = self.published(mount, inode_handle);
        drop(phase);
        let credited = mount.credit_taken(change.account, measuring, published).await;
        self.room.end_loan(mount).await;
        // After an error the old file may still be at the name.
        let step = if credited.is_ok() { NoteStep::Forget } else { NoteStep::DropPart { has_failed: true } };
        credited.and(self.end_replacement(mount, step).await)?;
        if replaces {
            self.end_other_notes(mount).await?;
        }
        mount.before_answer(work).await
    }

    fn published(&self, mount: &Mount, inode_handle: InodeHandle) -> Phase {
        let (inode, size) = (Arc::clone(inode_handle.inode()), self.size.load(Ordering::Acquire));
        self.room.publish(size);
        self.unstaged.cancel();
        mount.remove_upload(self);
        inode.observe_size(size);
        inode.set_created_locally();
        *mount.last_published.lock() = Some(self.staged.inode());
        *self.inode_handle.lock() = Some(inode_handle);
        Phase::Published(inode)
    }
}
