//! Gives a draft its name, at CLOSE or `fsync` (protocol rule 8.3).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use flotilla_model::command::NoteStep;
use flotilla_model::{Loss, Permission};
use flotilla_vfs::{Durability, GuardRef, VfsError};

use super::note::NoteState;
use super::publish_guard::PublishGuard;
use super::review::Reviewed;
use super::{IfTaken, Phase, Upload};
use crate::files::FileError;
use crate::files::path::VPath;
use crate::ledger::open_inodes::InodeHandle;
use crate::rules::rights::{RightsGuard, allows};
use crate::session::Work;
use crate::session::file::StoredFile;
use crate::session::mount::{Change, Mount};

/// The maximum number of attempts to publish an append while others create and remove files at its name.
const MAX_ATTEMPTS: usize = 8;

impl Upload {
    /// Handles a CLOSE. The first one publishes the file. `Ok` means that the file is stored (promise P5), unless its
    /// own session has removed it.
    pub async fn close(&self, mount: &Mount, work: &Work) -> Result<(), FileError> {
        let change = mount.begin_change(work).await?;
        let _no_append_runs = self.appending.lock().await;
        let mut phase = self.phase.write().await;
        self.state.check()?;
        if self.is_unlinked() {
            return Ok(());
        }
        if self.is_over_stored_file() {
            Box::pin(self.finish_overlay(mount, &change, &mut phase)).await?;
        }

        for _ in 0..MAX_ATTEMPTS {
            if self.is_pending_append() {
                Box::pin(self.join_arrival(mount, &change, &mut phase)).await?;
            }
            if let Phase::Stored(stored) = &*phase {
                self.note_outcome(mount, stored.file.flush(self.durability(mount), &work.guard)).await?;
                self.state.note(stored.check_stored(mount, &change).await)?;
                return mount.before_answer(work).await;
            }

            if self.publish(mount, &change, &mut phase).await? {
                return mount.before_answer(work).await;
            }
            Box::pin(self.join_arrival(mount, &change, &mut phase)).await?;
        }
        Err(FileError::Exists)
    }

    fn durability(&self, mount: &Mount) -> Durability {
        if self.is_durable.load(Ordering::Acquire) { Durability::Close } else { mount.config().durability }
    }

    /// Returns `false` if a file has appeared at the name, and the draft can join it.
    async fn publish(&self, mount: &Mount, change: &Change<'_>, phase: &mut Phase) -> Result<bool, FileError> {
        // A noted upload can still be kept during this sync, which may take long.
        let is_noted = *self.note.lock().await == NoteState::Confirmed;
        if is_noted {
            self.note_outcome(mount, self.staged.flush(self.durability(mount), &change.guard)).await?;
        }
        self.check_whole()?;
        if self.if_taken() == IfTaken::ReplaceOld {
            self.check_no_new_bytes(mount, change).await?;
        }
        if self.is_pending_append() {
            self.authorize_new_file(mount, change).await?;
        }
        if !self.room.is_file.swap(true, Ordering::AcqRel) {
            self.charge_to(mount, change, self.size.load(Ordering::Acquire)).await?;
        }
        self.keep_replaced_file(mount, change).await?;
        mount.resumes().forget_left_notes(change, &VPath::from_storage(self.target().1)).await?;
        if self.needs_guard_until_published() {
            self.give_up_part(mount).await?;
        } else {
            self.forget_note(mount).await?;
        }
        if self.lacks_old_bytes() || self.has_made_old_version() {
            self.check_same_file(mount, change).await?;
        }

        // The notes of other uploads must guard a stored file until that is gone.
        if self.has_other_notes(mount) && self.at_name(mount, change).await?.is_none() {
            self.end_other_notes(mount).await?;
        }

        // Release the quota for bytes that were announced at OPEN but never written.
        self.room.lower_to(self.size.load(Ordering::Acquire)).await;
        let guard = self.publish_guard(mount, change)?;
        let locked_base = match self.pass_review(mount, change, &guard).await? {
            Reviewed::Passed(locked_base) => locked_base,
            Reviewed::Taken => return self.leave_to_hook(mount, phase).await.map(|()| true),
            Reviewed::Rewritten => {
                mount.note_taken(&VPath::from_storage(self.target().1));
                if let Ok(Some(published)) = self.at_name(mount, change).await {
                    self.hooks_file.get_or_init(|| published);
                }

                self.leave_to_hook(mount, phase).await?;
                return self.end_outdated_notes(mount).await.map(|()| true);
            }
        };

        // The commits and the hook above take time, and a file that has arrived meanwhile must stay too.
        if self.if_taken() == IfTaken::ReplaceOld {
            self.check_no_new_bytes(mount, change).await?;
        }

        // Register the inode before another session can find and remove the file.
        let inode_handle =
            mount.session.services.open_inodes.enter(mount.account_id, mount.session.epoch(), self.staged.inode());
        let measuring = change.account.begin_capture();
        let published = self.staged.writable(change).publish(self.durability(mount), &guard).await;
        drop(locked_base);
        mount.note_taken(&VPath::from_storage(self.target().1));
        let published = match published {
            Err(VfsError::Exists) if !self.staged.is_published() && self.can_join_arrival(mount) => return Ok(false),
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
        let credited = mount.credit_taken(Arc::clone(&change.account), measuring, published).await;
        self.room.end_loan(mount).await;

        if let Err(failure) = credited {
            // The old file may still be at the name.
            let _ = self.end_guard(mount, NoteStep::DropPart { has_failed: true }).await;
            return Err(failure);
        }

        self.end_published_guard(mount).await?;
        self.end_outdated_notes(mount).await.map(|()| true)
    }

    /// Keeps the file at the name for its jobs, if this upload has none of its bytes.
    async fn keep_replaced_file(&self, mount: &Mount, change: &Change<'_>) -> Result<(), FileError> {
        let path = VPath::from_storage(self.target().1);
        if mount.pending_files(&path).is_empty() || self.is_kept_version.load(Ordering::Acquire) {
            return Ok(());
        }

        let replaces = self.if_taken().replaces() && !self.has_old_bytes();
        if replaces && allows(&mount.user()?, &path.parent(), Permission::Overwrite) {
            mount.keep_for_jobs(change, &path, Loss::Name).await?;
        }
        Ok(())
    }

    /// Returns whether another file may stay at the name. A new file that nothing can refuse saves a commit.
    fn needs_guard_until_published(&self) -> bool {
        self.old_version().is_some() || self.if_taken() != IfTaken::Replace || self.review.get().is_some()
    }

    async fn leave_to_hook(&self, mount: &Mount, phase: &mut Phase) -> Result<(), FileError> {
        self.end_guard(mount, NoteStep::Forget).await?;
        *phase = self.unstage_failed(mount, "the hook has taken the file").await;
        Ok(())
    }

    /// Ends the notes of other uploads after a publication, unless bytes of the file that they guard are still there.
    async fn end_outdated_notes(&self, mount: &Mount) -> Result<(), FileError> {
        if self.has_old_bytes() {
            return Ok(());
        }

        self.end_other_notes(mount).await?;
        mount.resumes().fail_parts(&self.noted_target(), |_| true).await
    }

    fn has_old_bytes(&self) -> bool {
        self.is_version.load(Ordering::Acquire) && self.written().prefix_len < self.size.load(Ordering::Acquire)
    }

    fn publish_guard(&self, mount: &Mount, change: &Change<'_>) -> Result<GuardRef, FileError> {
        // Replacing a file that has appeared at the name since OPEN needs the `overwrite` permission.
        let rights = if self.has_base() || self.has_made_old_version() || self.is_kept_version.load(Ordering::Acquire) {
            Arc::clone(&change.guard)
        } else {
            RightsGuard::new(&change.guard, mount.user()?, &[]).guard()
        };

        Ok(Arc::new(PublishGuard {
            rights,
            account: Arc::downgrade(&change.account),
            size: self.size.load(Ordering::Acquire),
            is_exclusive: !self.if_taken().replaces(),
            further_charges: Default::default(),
        }))
    }

    fn published(&self, mount: &Mount, inode_handle: InodeHandle) -> Phase {
        let size = self.size.load(Ordering::Acquire);
        self.room.publish(size);
        inode_handle.inode().observe_size(size);
        inode_handle.inode().set_created_locally();
        *mount.last_published.lock() = Some(self.staged.inode());

        let path = VPath::from_storage(self.target().1);
        self.become_stored(mount, StoredFile::new(mount, (self.staged.as_file(), inode_handle), path, true))
    }

    pub(super) fn become_stored(&self, mount: &Mount, stored: Arc<StoredFile>) -> Phase {
        stored.was_draft.store(!self.has_made_old_version(), Ordering::Release);
        self.stored.get_or_init(|| Arc::clone(&stored));
        self.unstaged.cancel();
        mount.remove_upload(self);
        Phase::Stored(stored)
    }
}
