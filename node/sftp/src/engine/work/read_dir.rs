//! READDIR. It lists a directory of any size in NAME replies of bounded size.

use std::{
    collections::VecDeque,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use bytes::Bytes;
use flotilla_session::{DirEntry, FileError, FileKind, FileStat, Files, OpenDir};
use tokio::time::Instant;

use crate::codec::reply::{self, NameReply};

/// The number of entries that are read from the storage at once.
const BATCH_ENTRIES: usize = 100;
/// The maximum size of a NAME reply. A client waits a round trip for each, but sshfs fails at 200 KiB.
pub(in crate::engine) const REPLY_BYTES: usize = 60_000;
/// The maximum size for a client that is not known to take more. Section 3 of draft-ietf-secsh-filexfer-02 asks only for
/// packets of 34,000 bytes.
const SMALL_REPLY_BYTES: usize = 32_000;
/// After this time a reply waits for no further batch, so that a client hears from a slow storage.
const FILL_TIME: Duration = Duration::from_secs(1);

pub(in crate::engine) struct Listing {
    source: Box<dyn OpenDir>,
    /// The entries that were read but not sent yet. They are at most one batch.
    ready: VecDeque<DirEntry>,
    reply_bytes: usize,
    ended: bool,
    /// An error to report after the entries that preceded it.
    failure: Option<FileError>,
}

impl Listing {
    /// Starts a listing with `.` and `..`.
    pub async fn new(files: &dyn Files, path: &[u8], source: Box<dyn OpenDir>, large_replies: bool) -> Self {
        let mut ready = VecDeque::with_capacity(2);
        for name in [".", ".."] {
            let full = [path, b"/", name.as_bytes()].concat();
            let stat = files.stat(&full).await.unwrap_or_else(|_| unknown_directory());
            ready.push_back(DirEntry { name: name.into(), stat });
        }

        let reply_bytes = if large_replies { REPLY_BYTES } else { SMALL_REPLY_BYTES };
        Self { source, ready, reply_bytes, ended: false, failure: None }
    }

    pub async fn next_reply(&mut self, id: u32) -> Result<Bytes, FileError> {
        let mut names = NameReply::new(id, now_s());
        let began = Instant::now();
        while self.refill().await {
            let has_room = self.move_to(&mut names);
            let is_late = names.count() > 0 && began.elapsed() >= FILL_TIME;
            if !has_room || is_late {
                break;
            }
        }

        match self.failure.take_if(|_| names.count() == 0) {
            Some(failure) => Err(failure),
            None if names.count() == 0 => Ok(reply::end_of_file(id)),
            None => Ok(names.finish()),
        }
    }

    /// Reads a batch from the storage if no entry is buffered. Returns whether an entry is buffered now.
    async fn refill(&mut self) -> bool {
        if self.ready.is_empty() && !self.ended && self.failure.is_none() {
            match self.source.next(BATCH_ENTRIES).await {
                Ok(batch) => self.ready = batch.into(),
                Err(failure) => self.failure = Some(failure),
            }
            self.ended = self.ready.is_empty() && self.failure.is_none();
        }
        !self.ready.is_empty()
    }

    /// Moves buffered directory entries into `names` while they fit. Returns `false` if entries remain for the next
    /// reply.
    fn move_to(&mut self, names: &mut NameReply) -> bool {
        while let Some(entry) = self.ready.front() {
            let is_full = names.size() + NameReply::entry_size(&entry.name) > self.reply_bytes;
            if is_full && names.count() > 0 {
                return false;
            }
            // Skip an entry that is too long for any reply. No storage has such names.
            if !is_full {
                names.push(&entry.name, &entry.stat);
            }
            self.ready.pop_front();
        }
        true
    }
}

fn now_s() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(now.as_secs()).unwrap_or(i64::MAX)
}

/// Returns placeholder attributes for a directory that can be listed but whose stat fails.
fn unknown_directory() -> FileStat {
    FileStat {
        kind: FileKind::Directory,
        size: 0,
        mode: 0o040_755,
        uid: 0,
        gid: 0,
        atime: (0, 0),
        mtime: (0, 0),
        ctime: (0, 0),
        links: 1,
        inode: Default::default(),
    }
}
