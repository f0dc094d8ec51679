//! Publishes an upload under its name (protocol rules 13.2 and 13.4).

use std::time::Duration;

use bytes::Bytes;
use flotilla_vfs::{CapturedFile, FileKind, GuardRef, InodeName, NameUse, VfsError, VfsResult};
use tokio::time::Instant;

use super::home::Home;
use super::remove::Gone;
use super::writer::Writer;
use crate::call::pause;
use crate::part::SMALL;
use crate::store::{CHANGED, Created, Object};

/// The maximum number of attempts. Each race has a winner, so this many concurrent uploads to one name all succeed.
pub const ATTEMPTS: u32 = 16;
const UNANSWERED: u32 = 5;
const DAY: Duration = Duration::from_secs(24 * 3_600);

/// The files that an upload may replace.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Over {
    Nothing,
    AnyFile,
    ItsBase,
    /// Only this file. It is the base of a version that is copied from its review object.
    File(InodeName),
}

pub struct Publishing<'a> {
    pub writer: &'a mut Writer,
    pub over: Over,
    pub guard: &'a GuardRef,
    /// The number of unanswered requests that may have published the upload.
    pub unanswered: u32,
}

type Replaced = VfsResult<Option<Box<dyn CapturedFile>>>;

impl Publishing<'_> {
    pub async fn run(&mut self) -> Replaced {
        let draft = &self.writer.draft;
        if self.over == Over::ItsBase && self.writer.unchanged().is_some_and(|base| base.attributes == draft.attributes)
        {
            return Ok(Some(Gone::unstored(self.writer.size)));
        }
        let conditions = self.writer.home.conditions(self.guard).await?;
        if conditions.create && matches!(self.over, Over::Nothing | Over::AnyFile) && self.create().await? {
            return Ok(None);
        }
        self.writer.finish(self.guard).await?;
        self.check_source().await?;
        let replaced = self.commit().await?;
        Ok(replaced
            .or_else(|| (!(conditions.free && conditions.same) && self.writer.home.is_scan_due()).then(Gone::unknown)))
    }

    /// Tries to store a small new file in one request, and returns whether it did. A retry is charged again, because
    /// the first file may have been removed and credited.
    async fn create(&mut self) -> VfsResult<bool> {
        let Writer { home, draft, size, .. } = &*self.writer;
        let Some(data) = self.writer.content().filter(|_| *size <= SMALL && draft.source.is_none()) else {
            return Ok(false);
        };
        loop {
            let (error, may_repeat) = match home.store.create(draft, Bytes::copy_from_slice(data), self.guard).await {
                Ok(Created::Perhaps(error)) => (error, true),
                Err(lost @ VfsError::Io(_)) => (lost, false),
                created => return Ok(matches!(created?, Created::Yes)),
            };
            self.unanswered += 1;
            if home.stands(draft, self.guard).await? {
                return Ok(true);
            }
            if !may_repeat || self.unanswered == UNANSWERED || !self.guard.charge_again() {
                return Err(error);
            }
            pause(self.unanswered).await;
        }
    }

    /// Checks that the source of a copy is unchanged. Otherwise the parts could come from another file and exceed the
    /// charge. Stamps are never reused, so a match proves that the file was there throughout.
    async fn check_source(&self) -> VfsResult<()> {
        let Some(source) = self.writer.base.as_ref().filter(|_| self.over != Over::ItsBase) else { return Ok(()) };
        self.writer.home.file(&source.key, self.guard).await?.is(source).then_some(()).ok_or(CHANGED)
    }

    async fn commit(&mut self) -> Replaced {
        let Writer { home, draft, tags, .. } = &*self.writer;
        for attempt in 0..ATTEMPTS {
            let old = home.store.head(&draft.key, self.guard).await?;
            if old.as_ref().is_some_and(|old| old.stamp == draft.stamp) {
                return Ok(Some(Gone::unknown()));
            }
            self.may_replace(old.as_ref())?;
            match home.store.commit(draft, tags, old.as_ref(), self.guard).await {
                // A store answers a retry like the first request, even if the name has changed since.
                Ok(true) if self.unanswered > 0 => return Ok(Some(Gone::unknown())),
                Ok(true) => return Ok(old.as_ref().map(Gone::of)),
                Ok(false) => {}
                Err(lost @ VfsError::Io(_)) => {
                    self.unanswered += 1;
                    if !home.store.nature().commits_once || self.unanswered >= UNANSWERED {
                        return home.stands(draft, self.guard).await?.then(|| Some(Gone::unknown())).ok_or(lost);
                    }
                }
                Err(error) => return Err(error),
            }
            pause(attempt / 2).await;
        }
        Err(CHANGED)
    }

    fn may_replace(&self, old: Option<&Object>) -> VfsResult<()> {
        match (self.over, old) {
            (Over::ItsBase, Some(old)) if self.writer.base.as_ref().is_some_and(|base| base.is(old)) => Ok(()),
            (Over::File(name), Some(old)) if old.name() == name => Ok(()),
            (Over::ItsBase | Over::File(_), _) => Err(CHANGED),
            (_, None) => Ok(()),
            (Over::Nothing, Some(_)) => Err(VfsError::Exists),
            (Over::AnyFile, Some(old)) if old.is_folder => Err(VfsError::IsDirectory),
            (Over::AnyFile, Some(old)) => {
                self.writer.home.judge(&old.key, NameUse::Replace(FileKind::File), self.guard)
            }
        }
    }
}

impl Home {
    /// Returns `true` once a day per account. Without conditions, two uploads may both find a name free, and only a
    /// scan notices that one was replaced.
    fn is_scan_due(&self) -> bool {
        let mut all = self.unsure_since.lock();
        all.entry(self.account).or_insert_with(Instant::now).elapsed() > DAY && all.remove(&self.account).is_some()
    }
}
