//! Remembers the sizes that a client was given for names with an unfinished upload. A client resumes from such a size,
//! or ends a download there (protocol rule 11.5).

use std::collections::VecDeque;
use std::time::Duration;

use flotilla_model::{NotedUpload, UploadTarget};
use flotilla_vfs::{FileStat, InodeName};
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use crate::ChannelId;

/// How long the session remembers a file size that it reported to the client. A client requests the size just before it
/// resumes an upload.
const SHOWN_FOR: Duration = Duration::from_secs(600);
/// The maximum number of reported file sizes that a session remembers. It equals the limit on an account's records of
/// unfinished uploads.
const MAX_SHOWN: usize = 1_024;

/// The last size that the client was given for a name.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct ShownSize {
    content: Content,
    length: u64,
}

#[derive(Clone, PartialEq, Eq)]
enum Content {
    Stored(InodeName),
    /// The value names the draft's note.
    Draft(String),
    /// The client has got no size yet, and the next STAT must give none.
    Withheld,
}

impl ShownSize {
    pub const WITHHELD: ShownSize = ShownSize { content: Content::Withheld, length: 0 };

    pub fn of_stored(stored: &FileStat) -> Self {
        ShownSize { content: Content::Stored(stored.inode), length: stored.size }
    }

    pub fn of_draft(noted: &NotedUpload, length: u64) -> Self {
        ShownSize { content: Content::Draft(noted.file.clone()), length }
    }

    pub fn is_of_draft(&self) -> bool {
        matches!(self.content, Content::Draft(_))
    }
}

pub(super) struct Entry {
    channel: ChannelId,
    target: UploadTarget,
    size: ShownSize,
    since: Instant,
}

/// The sizes that one job has got.
pub(super) struct ShownSizes<'a> {
    pub of_session: &'a Mutex<VecDeque<Entry>>,
    pub channel: ChannelId,
}

impl ShownSizes<'_> {
    fn all(&self) -> MutexGuard<'_, VecDeque<Entry>> {
        let mut all = self.of_session.lock();
        all.retain(|entry| entry.since.elapsed() < SHOWN_FOR);
        all
    }

    fn is_own(&self, entry: &Entry) -> bool {
        entry.channel.shares_job_with(self.channel)
    }

    pub fn any(&self, at: impl Fn(&UploadTarget) -> bool) -> bool {
        self.all().iter().any(|entry| self.is_own(entry) && at(&entry.target))
    }

    pub fn forget(&self, at: impl Fn(&UploadTarget) -> bool) {
        self.all().retain(|entry| !self.is_own(entry) || !at(&entry.target));
    }

    pub fn is_withheld(&self, target: &UploadTarget) -> bool {
        self.entry(target) == Some(ShownSize::WITHHELD)
    }

    pub fn get(&self, target: &UploadTarget) -> Option<ShownSize> {
        self.entry(target).filter(|size| *size != ShownSize::WITHHELD)
    }

    fn entry(&self, target: &UploadTarget) -> Option<ShownSize> {
        let is_meant = |entry: &&Entry| self.is_own(entry) && entry.target == *target;
        self.all().iter().find(is_meant).map(|entry| entry.size.clone())
    }

    /// Replaces the size of `target`. `None` forgets it.
    pub fn set(&self, target: &UploadTarget, size: Option<ShownSize>) {
        let mut all = self.all();
        all.retain(|entry| !self.is_own(entry) || entry.target != *target);
        if let Some(size) = size {
            all.push_front(Entry { channel: self.channel, target: target.clone(), size, since: Instant::now() });
            all.truncate(MAX_SHOWN);
        }
    }
}
