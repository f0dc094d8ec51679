//! Searches one file of the archive.

use super::{Segment, decode, ensure, event_of};
use crate::error::Result;
use crate::term::{self, Term};
use crate::{ChainedEvent, EventFilter, Search, Totals};

/// The number of index rows up to which a search counts, to find its rarest condition.
const MAX_COUNTED: u64 = 1_000;

impl Segment {
    pub fn get(&self, number: u64) -> Result<ChainedEvent> {
        let event = self.0.query_row("SELECT * FROM events WHERE number = ?", (number,), |row| Ok(event_of(row)))??;
        ensure(event.number == number, "the order of its events")?;
        Ok(event)
    }

    /// Passes the matching events to `take` until it returns `false`. The range must lie within one run.
    pub fn search(&self, search: &Search, mut take: impl FnMut(ChainedEvent) -> bool) -> Result<()> {
        let Search { filter, numbers, .. } = search;
        let mut statement = self.0.prepare(&self.query(search)?)?;
        let times = [filter.from_time, filter.until_time.wrapping_sub(1)].map(|time| time.min(i64::MAX as u64));
        let (is_dense, mut expected) = (*filter == EventFilter::default(), numbers.clone());
        let mut ranges = self.candidates(numbers, &filter.folded_literal());
        if search.newest_first {
            ranges.reverse();
        }
        for range in ranges {
            let literal = filter.literal().as_bytes();
            let mut rows = statement.query((range.start(), range.end(), times[0], times[1], literal))?;
            while let Some(row) = rows.next()? {
                let event = event_of(row)?;
                let next = if search.newest_first { expected.next_back() } else { expected.next() };
                ensure(!is_dense || next == Some(event.number), "the order of its events")?;
                if filter.matches(&event) && !take(event) {
                    return Ok(());
                }
            }
        }
        ensure(!is_dense || expected.is_empty(), "the end of its events")
    }

    /// Sums up the matching events. The filter may select only a user, a role and whole days.
    pub fn totals(&self, search: &Search) -> Result<Totals> {
        if self.runs()?.iter().all(|run| run.numbers() == search.numbers) {
            return self.stored_totals(&search.filter);
        }
        let mut totals = Totals::default();
        self.search(search, |event| {
            totals.count(&event);
            true
        })?;
        Ok(totals)
    }

    pub(super) fn stored_totals(&self, filter: &EventFilter) -> Result<Totals> {
        let mut totals = Totals::default();
        for row in self.0.prepare("SELECT key, total FROM totals")?.query_map((), |row| row.try_into())? {
            let (key, total): (Vec<u8>, Vec<u8>) = row?;
            totals.add(decode(&key)?, decode(&total)?);
        }
        totals.0.retain(|key, _| key.matches(filter));
        Ok(totals)
    }

    /// Builds the query for a search's candidates. Only integers are written into its text.
    fn query(&self, search: &Search) -> Result<String> {
        let select = |group: &Vec<Term>| {
            let terms = Vec::from_iter(group.iter().map(Term::to_string)).join(",");
            format!("SELECT number FROM terms WHERE term IN ({terms})")
        };
        let mut groups = Vec::from_iter(term::of_filter(&search.filter).iter().map(|group| (0_u64, select(group))));
        if groups.len() > 1 {
            for (count, select) in &mut groups {
                *count =
                    self.0.query_row(&format!("SELECT count(*) FROM ({select} LIMIT {MAX_COUNTED})"), (), |row| {
                        row.get(0)
                    })?;
            }
            groups.sort_by_key(|(count, _)| *count);
        }
        let mut conditions = match groups.first() {
            Some((_, rarest)) => format!("number IN ({rarest} AND number BETWEEN ?1 AND ?2)"),
            None => "number BETWEEN ?1 AND ?2".to_owned(),
        };
        conditions.extend(
            groups.iter().skip(1).map(|(_, other)| format!(" AND ({other} AND number = events.number) NOT NULL")),
        );
        let order = if search.newest_first { "DESC" } else { "ASC" };
        Ok(format!(
            "SELECT * FROM events WHERE {conditions} AND time BETWEEN ?3 AND ?4 \
             AND (length(?5) = 0 OR instr(proof, ?5)) ORDER BY number {order}"
        ))
    }
}
