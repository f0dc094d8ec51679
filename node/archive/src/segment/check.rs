//! Checks a whole file of the archive, and copies the intact events out of a damaged one.

use std::hash::{BuildHasher, RandomState};

use super::{SCHEMA, Segment, ensure, event_of, names};
use crate::error::{ArchiveError, Result};
use crate::request::Found;
use crate::term::{self, Term};
use crate::{ChainedEvent, EventFilter, Numbers, Run, Totals, Verifier};

impl Segment {
    /// Passes each event to `verifier`, and checks that the derived tables agree with the events.
    pub fn check(&self, verifier: &mut Verifier) -> Result<()> {
        // One transaction gives a consistent view, even if a running node appends to the file.
        let _reading = self.0.unchecked_transaction()?;
        let structure: String = self.0.query_row("PRAGMA integrity_check(1)", (), |row| row.get(0))?;
        let tables: String =
            self.0.query_row("SELECT group_concat(sql || ';', ' ') FROM sqlite_schema", (), |row| row.get(0))?;
        let tables = tables.strip_suffix(names::SCHEMA).unwrap_or(&tables);
        ensure(structure == "ok" && tables.split_whitespace().eq(SCHEMA.split_whitespace()), "its structure")?;
        // Each index row is hashed once from its event and once from the index, so the hashes cancel out.
        let (hasher, mut difference) = (RandomState::new(), 0);
        let (mut runs, mut totals, mut listed) = (Vec::new(), Totals::default(), Vec::new());
        self.check_names(|number, line| {
            listed.push(number);
            difference ^= hasher.hash_one((number, line));
        })?;
        for event in self.0.prepare("SELECT * FROM events ORDER BY number")?.query_and_then((), event_of)? {
            let event = event?;
            verifier.add(&event)?;
            term::of_event(&event).into_iter().for_each(|term| difference ^= hasher.hash_one((term, event.number)));
            if listed.binary_search(&event.number).is_ok() {
                difference ^= hasher.hash_one((event.number, &names::line(&event)[..]));
            }
            Run::of(&event).append_to(&mut runs);
            totals.count(&event);
        }
        for row in
            self.0.prepare("SELECT term, number FROM terms")?.query_map((), |row| <(Term, u64)>::try_from(row))?
        {
            difference ^= hasher.hash_one(row?);
        }
        ensure(runs == self.runs()?, "the list of its events")?;
        ensure(difference == 0, "its index")?;
        ensure(totals == self.stored_totals(&EventFilter::default())?, "its table of totals")
    }

    /// Returns whether SQLite refuses to write to the file because of its header.
    pub fn has_read_only_header(path: &std::path::Path) -> Result<bool> {
        let mut write_version = [0];
        std::os::unix::fs::FileExt::read_at(&std::fs::File::open(path)?, &mut write_version, 18)?;
        Ok(write_version != [1])
    }

    /// Copies the intact events that `keep` accepts, in order. It looks up each number by itself, because a scan would
    /// end at the first damaged page.
    pub fn copy_to(&self, to: &Segment, numbers: Numbers, mut keep: impl FnMut(&ChainedEvent) -> bool) -> Result<()> {
        let _reading = self.0.unchecked_transaction()?;
        // With this setting SQLite reads on, even if the file is cut short or another table's definition is damaged.
        self.0.execute_batch("PRAGMA writable_schema = ON")?;
        let mut select = self.0.prepare("SELECT * FROM events WHERE rowid = ?")?;
        let mut found = Found::default();
        let ranges = self.runs().map_or(vec![numbers], |runs| runs.iter().map(Run::numbers).collect());
        for number in ranges.into_iter().flatten() {
            let event = match select.query_row((number,), |row| Ok(event_of(row))).map_err(ArchiveError::from) {
                Ok(Ok(event)) if event.number == number && keep(&event) => event,
                Err(error @ ArchiveError::Unavailable(_)) => return Err(error),
                _ => continue,
            };
            if !found.add(event, usize::MAX) {
                to.insert(&std::mem::take(&mut found).events)?;
            }
        }
        to.insert(&found.events).map(drop)
    }
}
