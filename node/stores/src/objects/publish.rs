//! Makes a finished upload visible at its destination key (protocol rules 13.2 and 13.4).

use std::time::Duration;

use bytes::Bytes;
use flotilla_vfs::{CapturedFile, FileKind, GuardRef, InodeName, NameUse, VfsError, VfsResult};
use tokio::time::Instant;

use super::home::ObjectRoot;
use super::remove::RemovedObject;
use super::writer::Writer;
use crate::call::pause;
use crate::part::SMALL_UPLOAD_BYTES;
use crate::store::{CHANGED, CreateOutcome, Object};

/// The maximum number of attempts to replace or remove a key that others change concurrently. One writer wins each
/// round, so this many concurrent uploads to one key all succeed.
pub const ATTEMPTS: u32 = 16;
const MAX_UNANSWERED: u32 = 5;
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
    pub guard: &'a GuardRef,
    /// The number of unanswered requests that may have published the upload.
    pub unanswered: u32,
}

type ReplaceResult = VfsResult<Option<Box<dyn CapturedFile>>>;

impl Publisher<'_> {
    pub async fn run(&mut self) -> ReplaceResult {
        let draft = &self.writer.draft;
        if self.replace_policy == ReplacePolicy::Base
            && self.writer.unchanged().is_some_and(|base| base.attributes == draft.attributes)
        {
            return Ok(Some(RemovedObject::unstored(self.writer.size)));
        }
        let conditions = self.writer.home.conditions(self.guard).await?;
        if conditions.create
            && matches!(self.replace_policy, ReplacePolicy::Nothing | ReplacePolicy::AnyFile)
            && self.create().await?
        {
            return Ok(None);
        }
        self.writer.finish(self.guard).await?;
        self.check_source().await?;
        let replaced = self.commit().await?;
        Ok(replaced.or_else(|| {
            (!(conditions.free && conditions.same) && self.writer.home.is_scan_due()).then(RemovedObject::unknown)
        }))
    }

    /// Tries to store a small new file in one request, and returns whether it was stored.
    ///
    /// Each retry charges the quota again. The failed attempt may have stored the file, and another session may since
    /// have removed it and freed its quota.
    async fn create(&mut self) -> VfsResult<bool> {
        let Writer { home, draft, size, .. } = &*self.writer;
        let Some(data) = self.writer.content().filter(|_| *size <= SMALL_UPLOAD_BYTES && draft.source.is_none()) else {
            return Ok(false);
        };
        loop {
            let (error, may_repeat) = match home.store.create(draft, Bytes::copy_from_slice(data), self.guard).await {
                Ok(CreateOutcome::Unknown(error)) => (error, true),
                Err(lost @ VfsError::Io(_)) => (lost, false),
                created => return Ok(matches!(created?, CreateOutcome::Yes)),
            };
            self.unanswered += 1;
            if home.is_published(draft, self.guard).await? {
                return Ok(true);
            }
            if !may_repeat || self.unanswered == MAX_UNANSWERED || !self.guard.charge_again() {
                return Err(error);
            }
            pause(self.unanswered).await;
        }
    }

    /// If the upload is a copy of another file, checks that this source is unchanged. Otherwise the copied parts could
    /// come from a different file and exceed the quota charged. File ids are never reused, so one check after copying
    /// is enough.
    async fn check_source(&self) -> VfsResult<()> {
        let Some(source) = self.writer.base.as_ref().filter(|_| self.replace_policy != ReplacePolicy::Base) else {
            return Ok(());
        };
        self.writer.home.file(&source.key, self.guard).await?.is_same_version(source).then_some(()).ok_or(CHANGED)
    }

    async fn commit(&mut self) -> ReplaceResult {
        let Writer { home, draft, tags, .. } = &*self.writer;
        for attempt in 0..ATTEMPTS {
            let old = home.store.head(&draft.key, self.guard).await?;
            if old.as_ref().is_some_and(|old| old.stamp == draft.stamp) {
                return Ok(Some(RemovedObject::unknown()));
            }
            self.may_replace(old.as_ref())?;
            match home.store.commit(draft, tags, old.as_ref(), self.guard).await {
                // A store answers a retry like the first request, even if the name has changed since.
                Ok(true) if self.unanswered > 0 => return Ok(Some(RemovedObject::unknown())),
                Ok(true) => return Ok(old.as_ref().map(RemovedObject::of)),
                Ok(false) => {}
                Err(lost @ VfsError::Io(_)) => {
                    self.unanswered += 1;
                    if !home.store.capabilities().commits_once || self.unanswered >= MAX_UNANSWERED {
                        return home
                            .is_published(draft, self.guard)
                            .await?
                            .then(|| Some(RemovedObject::unknown()))
                            .ok_or(lost);
                    }
                }
                Err(error) => return Err(error),
            }
            pause(attempt / 2).await;
        }
        Err(CHANGED)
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
