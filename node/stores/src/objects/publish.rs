//! Makes a finished upload visible at its destination key (protocol rules 13.2 and 13.4).

mod single_request;

use std::time::Duration;

use flotilla_vfs::{CapturedFile, FileKind, GuardRef, InodeName, NameUse, NoGuard, UploadGuard, VfsError, VfsResult};
use tokio::time::Instant;

use super::home::{ObjectRoot, child_prefix};
use super::remove::RemovedObject;
use super::writer::Writer;
use crate::http::unknown_outcome;
use crate::retries::{Retries, pause};
use crate::store::{CHANGED, Object, split};

/// The maximum number of attempts to replace or remove a key that others change concurrently. One writer wins each
/// round, so this many concurrent uploads to one key all succeed.
pub const ATTEMPTS: u32 = 16;
const DAY: Duration = Duration::from_secs(24 * 3_600);

/// The files that an upload may replace.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ReplacePolicy {
    Nothing,
    AnyFile,
    Base,
    /// The upload may replace only the file with this identity. Used to publish a modified copy of that file after a
    /// hook has inspected the copy.
    File(InodeName),
}

pub struct Publisher<'a> {
    pub writer: &'a mut Writer,
    pub replace_policy: ReplacePolicy,
    /// Whether the name was free at OPEN, as far as is known.
    pub is_name_free: bool,
    pub guard: &'a GuardRef,
    /// The number of unanswered requests that may have published the upload.
    pub unanswered: u32,
    /// The stamp of the published file, if that is not the upload's own.
    pub kept_stamp: Option<String>,
}

/// The file that a published upload has replaced, if any.
type Replaced = Option<Box<dyn CapturedFile>>;
type ReplaceResult = VfsResult<Replaced>;

impl Publisher<'_> {
    pub async fn run(&mut self) -> ReplaceResult {
        let replaced = self.publish().await;
        if let Err(error) = &replaced {
            self.writer.home.note_refusal(error, &self.writer.draft.key, self.writer.size);
        }
        replaced
    }

    async fn publish(&mut self) -> ReplaceResult {
        self.writer.draft.size = self.writer.size;

        let has_unique_tags = self.writer.home.store.capabilities().has_unique_tags;
        if self.replace_policy == ReplacePolicy::Base
            && let Some(base) = self.writer.unchanged()
        {
            if base.attributes == self.writer.draft.attributes {
                return Ok(Some(RemovedObject::unstored(self.writer.size)));
            }
            if has_unique_tags {
                return self.relabel(base).await;
            }
        }

        let conditions = self.writer.home.conditions(self.guard).await?;
        if conditions.create && self.is_name_free && self.put(None).await? {
            return Ok(None);
        }
        if has_unique_tags && let Some(replaced) = self.put_over_present().await? {
            return Ok(replaced);
        }

        self.writer.finish(self.guard).await?;
        self.check_source().await?;
        let replaced = match self.commit().await {
            // The folder was removed or renamed since OPEN. It comes back, as it does where keys imply their folders.
            // A Swift container comes back without its ACL. After an unanswered request, the CLOSE fails instead.
            Err(VfsError::NotFound) if self.unanswered == 0 => {
                let Writer { home, draft, .. } = &*self.writer;
                home.store.prepare(&child_prefix(split(&draft.key).0), self.guard).await?;
                self.commit().await?
            }
            committed => committed?,
        };
        if let Err(error) = self.check_stored().await {
            return Err(VfsError::Taken { caught: RemovedObject::unknown(), after: error.into() });
        }

        Ok(replaced.or_else(|| {
            (!(conditions.free && conditions.same) && self.writer.home.is_scan_due()).then(RemovedObject::unknown)
        }))
    }

    /// If the upload is a copy of another file, checks that this source is unchanged. Otherwise the copied parts could
    /// come from a different file and exceed the quota charged. File ids are never reused, so one check after copying
    /// is enough.
    async fn check_source(&self) -> VfsResult<()> {
        // Such a store has checked the source's version with each part.
        if self.writer.home.store.capabilities().has_unique_tags {
            return Ok(());
        }

        let Some(source) = self.writer.base.as_ref().filter(|_| self.replace_policy != ReplacePolicy::Base) else {
            return Ok(());
        };
        self.writer.home.file(&source.key, self.guard).await?.is_same_version(source).then_some(()).ok_or(CHANGED)
    }

    /// Publishes the upload, and repeats a request that gets no answer. If that answer was lost and a collecting job
    /// has taken the file already, the file arrives twice. On Azure, Swift and Tahoe-LAFS each repeat counts like the
    /// file until the next scan, so CLOSE fails if the quota has no room for it.
    async fn commit(&mut self) -> ReplaceResult {
        let mut retries = Retries::new(self.guard);
        let mut conflicts = 0;
        let mut must_begin_again = false;
        while conflicts < ATTEMPTS {
            let Writer { home, draft, tags, .. } = &*self.writer;
            let old = home.store.head(&draft.key, self.guard).await?;
            if old.as_ref().is_some_and(|old| old.stamp == draft.stamp) {
                return Ok(Some(RemovedObject::unknown()));
            }
            self.may_replace(old.as_ref())?;

            if std::mem::take(&mut must_begin_again) {
                self.begin_again().await?;
                continue;
            }

            // Without a condition, AWS would confirm the commit and never show the file. After an unanswered commit,
            // the change may be our own, and only the store can tell.
            let is_outdated = self.unanswered == 0 && self.writer.has_changed_key(old.as_ref());
            let committed =
                if is_outdated { Ok(false) } else { home.store.commit(draft, tags, old.as_ref(), self.guard).await };

            let error = match committed {
                // A store answers a retry like the first request, even if the name has changed since.
                Ok(true) if self.unanswered > 0 => return Ok(Some(RemovedObject::unknown())),
                Ok(true) => {
                    let kept = old.as_ref().filter(|old| home.store.commits_in_place(draft, tags, old));
                    self.kept_stamp = kept.map(|old| old.stamp.clone());
                    return Ok(old.as_ref().map(RemovedObject::of));
                }
                Ok(false) => {
                    pause(conflicts / 2).await;
                    conflicts += 1;
                    must_begin_again = home.store.capabilities().needs_unchanged_key;
                    continue;
                }
                Err(error) => error,
            };

            let is_unanswered = matches!(error, VfsError::Io(_));
            self.unanswered += u32::from(is_unanswered);
            if self.unanswered > 0 && home.is_published(draft, self.guard).await? {
                return Ok(Some(RemovedObject::unknown()));
            }

            if !is_unanswered || !retries.next().await {
                return Err(error);
            }
            if !home.store.capabilities().commits_once {
                // Each repeat needs a charge, so it waits until the store takes a write that needs none.
                self.writer.save_record(self.guard).await?;
                if !self.guard.charge_again().await {
                    return Err(error);
                }
            }
        }
        Err(CHANGED)
    }

    async fn begin_again(&mut self) -> VfsResult<()> {
        // An unanswered request may have stored the file once already, and its removal has then freed the first charge.
        if self.unanswered > 0 && !self.guard.charge_again().await {
            return Err(CHANGED);
        }

        self.writer.begin_again(self.guard).await?;
        self.check_source().await
    }

    /// Checks a file that the store has joined from parts, or for which no answer has given a comparable checksum.
    async fn check_stored(&self) -> VfsResult<()> {
        let Writer { home, draft, tags, size, has_unchecked_parts, .. } = &*self.writer;
        if tags.len() == 1 && !has_unchecked_parts && self.unanswered == 0 {
            return Ok(());
        }

        // The file is published, so a cut must not make it count as failed.
        let uncut = UploadGuard::around(&NoGuard::shared(), self.guard.retry_time());
        let is_rename = draft.source.is_some();
        let stored = match home.store.head(&draft.key, &uncut).await {
            Ok(Some(found)) if found.stamp == draft.stamp => found,
            _ if is_rename && *has_unchecked_parts => {
                return Err(unknown_outcome("the copy could not be checked, so the old name stays"));
            }
            // The store has confirmed each part. A collector may have taken the file, or the keys may only write.
            Ok(_) | Err(VfsError::Denied) => return Ok(()),
            Err(error) => return Err(error),
        };

        let fault = if stored.size != *size {
            unknown_outcome(format!("the store has stored {} bytes instead of {size}", stored.size))
        } else if let Err(fault) = home.store.check_checksum(draft, &stored.tag, tags) {
            fault
        } else {
            return Ok(());
        };

        if is_rename {
            home.remove_file(&stored, self.guard).await?;
        }
        Err(fault)
    }

    fn may_replace(&self, old: Option<&Object>) -> VfsResult<()> {
        match (self.replace_policy, old) {
            (ReplacePolicy::Base, Some(old))
                if self.writer.base.as_ref().is_some_and(|base| base.is_same_version(old)) =>
            {
                Ok(())
            }
            (ReplacePolicy::File(name), Some(old)) if old.name() == name => Ok(()),
            (ReplacePolicy::Base | ReplacePolicy::File(_), _) => Err(CHANGED),
            (_, None) => Ok(()),
            (ReplacePolicy::Nothing, Some(_)) => Err(VfsError::Exists),
            (ReplacePolicy::AnyFile, Some(old)) if old.is_folder => Err(VfsError::IsDirectory),
            (ReplacePolicy::AnyFile, Some(old)) => {
                self.writer.home.authorize(&old.key, NameUse::Replace(FileKind::File), self.guard)
            }
        }
    }
}

impl ObjectRoot {
    /// Returns whether the account's daily quota scan is due.
    ///
    /// On a store without conditional requests, two concurrent uploads to one new key may both be charged as new files.
    /// Only a scan notices that one upload replaced the other.
    fn is_scan_due(&self) -> bool {
        let mut all = self.unconditional_since.lock();
        all.entry(self.account).or_insert_with(Instant::now).elapsed() > DAY && all.remove(&self.account).is_some()
    }
}
