//! One file of the archive: an SQLite database for a fixed range of event numbers.
//!
//! The table `events` is the record, and the other tables are derived from it. One transaction writes them all.

mod check;
mod names;
mod read;

use std::path::Path;

use flotilla_model::{Event, codec};
use rusqlite::{Connection, OpenFlags, OptionalExtension, Row};

use crate::error::{ArchiveError, Result};
use crate::{ChainedEvent, Run, Total, Totals, term};

const SCHEMA: &str = "
    CREATE TABLE events (number INTEGER PRIMARY KEY, time INTEGER, checksum INTEGER, proof BLOB);
    CREATE TABLE terms (term INTEGER, number INTEGER, PRIMARY KEY (term, number)) WITHOUT ROWID;
    CREATE TABLE totals (key BLOB PRIMARY KEY, total BLOB) WITHOUT ROWID;
    CREATE TABLE runs (checksum INTEGER, runs BLOB);";

pub(crate) struct Segment(Connection);

impl Segment {
    /// Opens an existing file. SQLite rolls back an interrupted transaction, so even a reader asks for write access.
    pub fn open(path: &Path) -> Result<Self> {
        if !path.try_exists()? {
            return Err(ArchiveError::Damaged("the file is gone".into()));
        }
        Ok(Segment(Connection::open_with_flags(
            path,
            OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX,
        )?))
    }

    /// Creates a temporary file without a journal. The caller syncs and renames it.
    pub fn create(path: &Path) -> Result<Self> {
        std::fs::File::create(path)?;
        let segment = Self::open(path)?;
        segment.0.execute_batch("PRAGMA journal_mode = MEMORY; PRAGMA synchronous = OFF")?;
        segment.0.execute_batch(SCHEMA)?;
        segment.put_runs(&[])?;
        Ok(segment)
    }

    /// Opens an existing file for [`Segment::insert`]. Each commit is synced, with the removal of its journal.
    pub fn open_to_write(path: &Path) -> Result<Self> {
        let segment = Self::open(path)?;
        // The cache holds all pages of a commit. Each spill would cost a sync.
        segment.0.execute_batch("PRAGMA synchronous = EXTRA; PRAGMA cache_size = -12000")?;
        Ok(segment)
    }

    pub fn runs(&self) -> Result<Vec<Run>> {
        let (checksum, runs): (u32, Vec<u8>) =
            self.0.query_row("SELECT checksum, runs FROM runs", (), |row| row.try_into())?;
        ensure(crc32fast::hash(&runs) == checksum, "the list of its events")?;
        decode(&runs)
    }

    /// Stores those of the sorted `events` that the file lacks, and returns the file's runs.
    pub fn insert(&self, events: &[ChainedEvent]) -> Result<Vec<Run>> {
        let transaction = self.0.unchecked_transaction()?;
        let mut runs = self.runs()?;
        let (mut added, mut terms, mut totals) = (Vec::new(), Vec::new(), Totals::default());
        let mut insert = self.0.prepare("INSERT INTO events VALUES (?, ?, ?, ?)")?;
        let is_new = |event: &&ChainedEvent| !runs.iter().any(|run| run.numbers().contains(&event.number));
        let new = Vec::from_iter(events.iter().filter(is_new));
        for &event in &new {
            insert.execute((event.number, event.wall.0, checksum(event), event.proof()))?;
            terms.extend(term::of_event(event).into_iter().map(|term| (term, event.number)));
            totals.count(event);
            Run::of(event).append_to(&mut added);
        }
        if added.is_empty() {
            return Ok(runs);
        }
        terms.sort_unstable();
        let mut insert = self.0.prepare("INSERT INTO terms VALUES (?, ?)")?;
        terms.into_iter().try_for_each(|row| insert.execute(row).map(drop))?;
        self.add_totals(totals)?;
        self.add_names(&new)?;
        added.append(&mut runs);
        added.sort_by_key(|run| run.first);
        added.into_iter().for_each(|run| run.append_to(&mut runs));
        self.put_runs(&runs)?;
        transaction.commit()?;
        Ok(runs)
    }

    fn add_totals(&self, totals: Totals) -> Result<()> {
        let mut select = self.0.prepare("SELECT total FROM totals WHERE key = ?")?;
        let mut replace = self.0.prepare("REPLACE INTO totals VALUES (?, ?)")?;
        for (key, total) in totals.0 {
            let key = codec::encode(&key);
            let before: Option<Vec<u8>> = select.query_row((&key,), |row| row.get(0)).optional()?;
            let before = before.map_or(Ok(Total::default()), |bytes| decode(&bytes))?;
            replace.execute((key, codec::encode(&before.plus(total))))?;
        }
        Ok(())
    }

    fn put_runs(&self, runs: &[Run]) -> Result<()> {
        let runs = codec::encode(&runs);
        self.0.execute("REPLACE INTO runs (rowid, checksum, runs) VALUES (1, ?, ?)", (crc32fast::hash(&runs), runs))?;
        Ok(())
    }
}

/// Returns the start of the event's hash. It reveals a damaged row without a look at the next event.
fn checksum(event: &Event) -> i32 {
    let [a, b, c, d, ..] = event.hash;
    i32::from_be_bytes([a, b, c, d])
}

/// Decodes and checks a row of `events`.
fn event_of(row: &Row<'_>) -> Result<ChainedEvent> {
    let (number, time, sum, proof): (u64, u64, i32, Vec<u8>) = row.try_into()?;
    let event = ChainedEvent::from_proof(&proof);
    let event = event.filter(|event| (event.number, event.wall.0, checksum(event)) == (number, time, sum));
    event.ok_or_else(|| ArchiveError::Damaged(format!("event {number} is damaged")))
}

fn decode<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    codec::decode(bytes).map_err(|error| ArchiveError::Damaged(error.to_string()))
}

fn ensure(is_intact: bool, part: &str) -> Result<()> {
    if is_intact { Ok(()) } else { Err(ArchiveError::Damaged(format!("{part} is damaged"))) }
}
