//! The archive's folder. Its files, called segments, each cover a fixed range of event numbers.
//!
//! The ranges are the same on all nodes. All functions here block on the disk.

mod insert;
mod repair;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use parking_lot::{Mutex, RwLock};

use crate::error::{ArchiveError, Result};
use crate::request::{Answer, Found, Request};
use crate::segment::Segment;
use crate::{ChainedEvent, EventFilter, Numbers, Run, Search, Verifier, run};

/// The start of each segment's file name. It holds the format's version.
const PREFIX: &str = "events-v1-";
/// The number of events in a full segment. A segment is named after the first number of its range.
const SEGMENT_EVENTS: u64 = 100_000;

/// The files of an archive.
pub struct Store {
    folder: PathBuf,
    /// The runs of each segment. A segment that cannot be read has none.
    segments: Mutex<BTreeMap<u64, Vec<Run>>>,
    /// The segments in which a read has failed since their last check.
    suspects: Mutex<BTreeSet<u64>>,
    /// Lets one change run at a time.
    changing: Mutex<()>,
    /// Keeps readers out of a segment while it is written or replaced. Segments share these locks.
    locks: [RwLock<()>; 64],
}

impl Store {
    /// Reads which events the folder has. A missing folder is an empty archive, and the first write creates it.
    pub fn open(folder: &Path) -> Store {
        let (segments, suspects, changing) = Default::default();
        let locks = std::array::from_fn(|_| RwLock::default());
        let store = Store { folder: folder.to_owned(), segments, suspects, changing, locks };
        for (segment, _) in segment_files(folder).unwrap_or_default() {
            let runs = store.read(segment, Segment::runs).unwrap_or_default();
            store.segments.lock().insert(segment, runs);
        }
        store
    }

    /// Checks every segment in a folder, and passes their events to `verifier`. It repairs nothing.
    pub fn verify(folder: &Path, verifier: &mut Verifier) -> Result<()> {
        segment_files(folder)?.into_values().try_for_each(|path| {
            Segment::open(&path).and_then(|file| file.check(verifier)).map_err(|error| match error {
                ArchiveError::Damaged(why) => ArchiveError::Damaged(format!("{}: {why}", path.display())),
                other => other,
            })
        })
    }

    /// Returns the stored ranges of events, in order.
    pub fn runs(&self) -> Vec<Run> {
        self.segments.lock().values().flatten().copied().collect()
    }

    /// Returns the size of each segment on disk, with its damaged copy.
    pub(crate) fn sizes(&self) -> BTreeMap<u64, u64> {
        let segments = Vec::from_iter(self.segments.lock().keys().copied());
        let size = |segment, ending| self.path(segment, ending).metadata().map_or(0, |found| found.len());
        segments.into_iter().map(|segment| (segment, size(segment, "sqlite") + size(segment, "damaged"))).collect()
    }

    pub(crate) fn suspects(&self) -> BTreeSet<u64> {
        self.suspects.lock().clone()
    }

    pub(crate) fn answer(&self, request: &Request) -> Result<Answer> {
        match request {
            Request::Runs => Ok(Answer::Runs(self.runs())),
            Request::Totals(search) => self.read_range(search, |file| file.totals(search)).map(Answer::Totals),
            Request::LinkEvents(search, newer, links) => {
                let newer = crate::NewerConditions { links: links.clone(), ..newer.clone() };
                self.answer(&Request::NewerEvents(search.clone(), newer))
            }
            Request::NewerEvents(search, newer) => {
                let filter = EventFilter { newer: newer.clone(), ..search.filter.clone() };
                self.answer(&Request::Events(Search { filter, ..search.clone() }))
            }
            Request::Events(search) => {
                let mut found = Found::default();
                self.read_range(search, |file| file.search(search, |event| found.add(event, search.limit)))?;
                Ok(Answer::Events(found.events))
            }
        }
    }

    fn read_range<T>(&self, search: &Search, read: impl FnOnce(&Segment) -> Result<T>) -> Result<T> {
        let gone = || ArchiveError::Unavailable("the events are not in this archive".into());
        if !self.has(&search.numbers) {
            return Err(gone());
        }
        // The range is checked again under the segment's lock, because a repair may have dropped events.
        self.read(
            segment_of(*search.numbers.start()),
            |file| if self.has(&search.numbers) { read(file) } else { Err(gone()) },
        )
    }

    fn has(&self, numbers: &Numbers) -> bool {
        let covers = |run: &Run| run::overlap(&run.numbers(), numbers) == *numbers;
        self.segments.lock().get(&segment_of(*numbers.start())).is_some_and(|runs| runs.iter().any(covers))
    }

    /// Returns a stored event, unless it cannot be read.
    fn get(&self, number: u64) -> Option<ChainedEvent> {
        self.read_range(&Search::of(number..=number), |file| file.get(number)).ok()
    }

    /// Returns the hash that the next event states for an event, if no gap lies between that one and the newest.
    pub(crate) fn vouched_hash(&self, number: u64) -> Option<[u8; 32]> {
        let runs = self.runs();
        let is_linked = run::gaps(&runs, runs.last()?.last).iter().all(|gap| *gap.end() <= number);
        self.get(number + 1).filter(|_| is_linked)?.previous
    }

    fn read<T>(&self, segment: u64, read: impl FnOnce(&Segment) -> Result<T>) -> Result<T> {
        let _reading = self.lock(segment).read();
        let outcome = Segment::open(&self.path(segment, "sqlite")).and_then(|file| read(&file));
        outcome.inspect_err(|_| _ = self.suspects.lock().insert(segment))
    }

    fn lock(&self, segment: u64) -> &RwLock<()> {
        &self.locks[(segment / SEGMENT_EVENTS) as usize % self.locks.len()]
    }

    fn path(&self, segment: u64, ending: &str) -> PathBuf {
        self.folder.join(format!("{PREFIX}{segment:012}.{ending}"))
    }
}

fn segment_of(number: u64) -> u64 {
    number - number % SEGMENT_EVENTS
}

pub(crate) fn numbers_of(segment: u64) -> Numbers {
    segment..=segment + SEGMENT_EVENTS - 1
}

fn segment_files(folder: &Path) -> std::io::Result<BTreeMap<u64, PathBuf>> {
    let segment = |path: &Path| path.file_name()?.to_str()?.strip_prefix(PREFIX)?.strip_suffix(".sqlite")?.parse().ok();
    let paths: std::io::Result<Vec<_>> = std::fs::read_dir(folder)?.map(|entry| Ok(entry?.path())).collect();
    Ok(paths?.into_iter().filter_map(|path| Some((segment(&path)?, path))).collect())
}
