//! Lets a synchronous `upload` hook accept or refuse a staged file before it gets its final name (protocol rule 12.4).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use flotilla_model::FileVerb;
use flotilla_vfs::{File, FileStat, GuardRef, Verdict};

use super::Upload;
use crate::events::actions::HookCall;
use crate::session::RequestSource;
use crate::session::mount::{Change, Mount};
use crate::{FileError, VPath};

pub(super) struct Review {
    via: RequestSource,
    started: Instant,
    /// The stored file that the upload changes.
    pub base: Option<FileStat>,
    /// Whether the stored file is only the empty placeholder that this upload's OPEN with EXCL created.
    has_made_base: bool,
    is_called: AtomicBool,
}

/// What is left to do after a review.
pub(super) enum Reviewed {
    /// The draft must be published while this lock on its base is held.
    Passed(Option<Arc<dyn File>>),
    /// The hook's file is published in the draft's place.
    Rewritten,
    /// The hook has moved the draft away.
    Taken,
}

impl Upload {
    /// Arranges for the `upload` hook to check the staged file at CLOSE, if the hook is configured that way. Call it
    /// before the first write.
    pub async fn plan_review(
        &self,
        mount: &Mount,
        change: &Change<'_>,
        base: Option<FileStat>,
        has_made_base: bool,
    ) -> Result<(), FileError> {
        if !mount.reviews_uploads() {
            return Ok(());
        }

        let planned = self.staged.writable(change).plan_review(&change.guard).await;
        self.end_on_error(mount, planned.map_err(|error| mount.failure(error))).await?;

        self.review.get_or_init(|| Review {
            via: RequestSource::current(),
            started: Instant::now(),
            base,
            has_made_base,
            is_called: false.into(),
        });
        Ok(())
    }

    pub fn is_reviewed(&self) -> bool {
        self.review.get().is_some_and(|review| review.is_called.load(Ordering::Acquire))
    }

    /// Returns whether the upload edits an existing file and is subject to the `upload` hook's review. Such an upload
    /// may replace only that file, because its OPEN was authorized for no other.
    pub(super) fn has_base(&self) -> bool {
        self.review.get().is_some_and(|review| review.base.is_some())
    }

    /// Lets the `upload` hook accept or refuse the staged file, if a review is needed.
    pub(super) async fn pass_review(
        &self,
        mount: &Mount,
        change: &Change<'_>,
        guard: &GuardRef,
    ) -> Result<Reviewed, FileError> {
        let review = self.review.get().filter(|_| self.has_new_content.load(Ordering::Acquire));
        let Some((review, actions)) = review.zip(mount.config().actions.as_ref()) else {
            return self.lock_base(mount, change).await.map(Reviewed::Passed);
        };

        let (staged, path, failure) =
            (self.staged.writable(change), VPath::from_storage(self.target().1), |error| mount.failure(error));
        let place = staged.begin_review(guard).await.map_err(failure)?;
        let mut event = mount.event(FileVerb::Upload, review.via, Some(&path));
        (event.size, event.elapsed_ms) =
            (self.size.load(Ordering::Acquire), review.started.elapsed().as_millis() as u64);
        review.is_called.store(true, Ordering::Release);
        let call = HookCall { staged: Some(&place), ..HookCall::new(event.verb.name(), &event) };
        let is_accepted = actions.call(call).await;

        // The end of the review publishes a file that the hook has rewritten, so the base is locked before.
        let locked_base = if is_accepted { self.lock_base(mount, change).await } else { Ok(None) };
        let is_cut = guard.check().is_err();
        let verdict = if !is_accepted || is_cut {
            Verdict::Refused
        } else if locked_base.is_err() {
            Verdict::Overtaken
        } else {
            Verdict::Accepted
        };

        let lease = mount.session.lease_guard();
        let reviewed = staged.end_review(verdict, if is_cut { &lease } else { guard }).await;
        // Some of the hook's files may have been moved before an error.
        let reviewed = reviewed.inspect_err(|_| change.account.mark()).map_err(failure)?;
        if reviewed.is_taken || reviewed.has_added {
            change.account.mark();
        }
        if !reviewed.is_taken {
            let size = staged.stat(&lease).await.map_err(failure)?.size;
            if size != event.size {
                change.account.mark();
            }
            if is_accepted {
                self.verify_checksum(mount, change, size).await;
            }
        }

        match &review.base {
            Some(_) if is_accepted && !reviewed.is_taken => {}
            Some(empty) if review.has_made_base => _ = mount.remove_refused_upload(&path, empty.inode).await,
            _ => {}
        }

        if !is_accepted {
            Err(FileError::RefusedByHook)
        } else if reviewed.is_rewritten {
            Ok(Reviewed::Rewritten)
        } else if reviewed.is_taken {
            Ok(Reviewed::Taken)
        } else {
            locked_base.map(Reviewed::Passed)
        }
    }

    /// Fails unless the file that a reviewed upload changes is as it was. The result keeps other versions away from it.
    /// A storage with versions does both by itself.
    async fn lock_base(&self, mount: &Mount, change: &Change<'_>) -> Result<Option<Arc<dyn File>>, FileError> {
        let base = self.review.get().and_then(|review| review.base.as_ref());
        let Some(base) = base.filter(|_| !mount.root.has_versions()) else { return Ok(None) };
        let locked =
            self.staged.writable(change).lock_target(&change.guard).await.map_err(|error| mount.failure(error))?;

        let is_same =
            self.at_name(mount, change).await?.is_some_and(|now| (now.inode, now.size) == (base.inode, base.size));
        if is_same { Ok(locked) } else { Err(super::name::changed_by_another()) }
    }
}
