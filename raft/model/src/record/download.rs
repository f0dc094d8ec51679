//! The parts of files that a user was sent. They tell a resumed download from a look (protocol rule 23.12).

use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::{FilePlace, LinkId, Username};

/// A set of offsets in a file. Its ranges are in order, and do not touch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ByteRanges(Vec<Range<u64>>);

/// What one download was sent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SentBytes {
    /// The file's inode and time of birth. A rename on a file system keeps both.
    pub file: (u64, i64),
    pub size: u64,
    /// The time of the file's last change, in seconds and nanoseconds.
    pub modified: (i64, u32),
    pub ranges: ByteRanges,
}

/// The sum of the downloads of one file, by a user or by the guests of one link.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DownloadProgress {
    pub link: Option<LinkId>,
    pub place: FilePlace,
    /// The file as it was last read, with the parts that have completed no download yet.
    pub sent: SentBytes,
    pub last_part: Option<LastPart>,
    pub completion: Option<Completion>,
}

/// The last time that a file was sent whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Completion {
    pub size: u64,
    pub modified: (i64, u32),
    pub at_ms: u64,
}

/// A successful download that has reached the end of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LastPart {
    pub event: u64,
    pub ended_at_ms: u64,
}

/// A user's recent downloads, oldest first. Only the users of `download` automations have them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RecentDownloads {
    pub username: Username,
    pub files: Vec<DownloadProgress>,
}

impl ByteRanges {
    /// Beyond this number of ranges, the narrowest gap counts as sent.
    const MAX_RANGES: usize = 32;

    pub fn add(&mut self, mut new: Range<u64>) {
        if new.is_empty() {
            return;
        }

        let ranges = &mut self.0;
        let first = ranges.partition_point(|range| range.end < new.start);
        let end = ranges.partition_point(|range| range.start <= new.end);
        for touched in ranges.drain(first..end) {
            new = new.start.min(touched.start)..new.end.max(touched.end);
        }
        ranges.insert(first, new);

        if ranges.len() > Self::MAX_RANGES {
            let gap_before = |at: &usize| ranges[*at].start - ranges[at - 1].end;
            let at = (1..ranges.len()).min_by_key(gap_before).expect("there are several ranges");
            ranges[at - 1].end = ranges.remove(at).end;
        }
    }

    pub fn add_all(&mut self, other: &ByteRanges) {
        for range in &other.0 {
            self.add(range.clone());
        }
    }

    /// Returns the offset at which the last range begins.
    pub fn last_start(&self) -> u64 {
        self.0.last().map_or(0, |range| range.start)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the offset after the last byte.
    pub fn end(&self) -> u64 {
        self.0.last().map_or(0, |range| range.end)
    }

    pub fn cover(&self, size: u64) -> bool {
        size == 0 || self.0.first().is_some_and(|range| range.start == 0 && range.end >= size)
    }
}
