//! READDIR. It lists a directory of any size in NAME replies of bounded size.

use std::{
    collections::VecDeque,
    time::{SystemTime, UNIX_EPOCH},
};

use bytes::Bytes;
use flotilla_session::{DirEntry, FileError, FileKind, FileStat, Files, OpenDir};

use crate::codec::reply::{self, NameReply};

const ENTRIES: usize = 100;
/// The maximum size of a NAME reply.
pub(in crate::engine) const REPLY_BYTES: usize = 200 << 10;

pub(in crate::engine) struct Listing {
    source: Box<dyn OpenDir>,
    /// The entries that were read but not sent yet. They are at most one batch.
    ready: VecDeque<DirEntry>,
    ended: bool,
    /// An error to report after the entries that preceded it.
    failure: Option<FileError>,
}

impl Listing {
    /// Starts a listing with `.` and `..`.
    pub async fn new(files: &dyn Files, path: &[u8], source: Box<dyn OpenDir>) -> Self {
        let mut ready = VecDeque::with_capacity(2);
        for name in [".", ".."] {
            let full = [path, b"/", name.as_bytes()].concat();
            let stat = files.stat(&full).await.unwrap_or_else(|_| unknown_directory());
            ready.push_back(DirEntry { name: name.into(), stat });
        }
        Self { source, ready, ended: false, failure: None }
    }

    pub async fn next_reply(&mut self, id: u32) -> Result<Bytes, FileError> {
        let mut names = NameReply::new(id, now_s());
        while (names.count() as usize) < ENTRIES && self.refill(ENTRIES - names.count() as usize).await {
            if !self.move_to(&mut names) {
                break;
            }
        }
        match self.failure.take_if(|_| names.count() == 0) {
            Some(failure) => Err(failure),
            None if names.count() == 0 => Ok(reply::end_of_file(id)),
            None => Ok(names.finish()),
        }
    }

    /// Reads up to `wanted` directory entries from the storage if none is buffered. Returns whether an entry is
    /// buffered now.
    async fn refill(&mut self, wanted: usize) -> bool {
        if self.ready.is_empty() && !self.ended && self.failure.is_none() {
            match self.source.next(wanted).await {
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
            let is_full =
                names.count() as usize >= ENTRIES || names.size() + NameReply::entry_size(&entry.name) > REPLY_BYTES;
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
