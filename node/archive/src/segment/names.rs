//! Lists of the paths in a file's events. A search for a pattern or a part of a name reads these, and then only the hits.
//!
//! Each write adds one list, with a line for each event. Events without an intact list are scanned. Earlier versions
//! wrote no lists.

use flotilla_model::Event;

use super::{Segment, ensure};
use crate::error::Result;
use crate::name_part::fold;
use crate::{ChainedEvent, Numbers};

pub(super) const SCHEMA: &str = "CREATE TABLE names (first INTEGER PRIMARY KEY, checksum INTEGER, lines BLOB);";
/// With more ranges than this, one scan is quicker than a query for each.
const MAX_RANGES: usize = 4_000;

impl Segment {
    /// Adds the lists for new events, which are sorted.
    pub(super) fn add_names(&self, events: &[&ChainedEvent]) -> Result<()> {
        if !self.has_names()? {
            self.0.execute_batch(SCHEMA)?;
        }
        let mut insert = self.0.prepare("INSERT INTO names VALUES (?, ?, ?)")?;
        for run in events.chunk_by(|one, next| next.number == one.number + 1) {
            let lines = Vec::from_iter(run.iter().map(|event| line(event))).join(&b'\n');
            insert.execute((run[0].number, checksum(run[0].number, &lines), lines))?;
        }
        Ok(())
    }

    /// Returns the ranges within `numbers` whose paths may contain the folded text `literal`, in order.
    pub(super) fn candidates(&self, numbers: &Numbers, literal: &str) -> Vec<Numbers> {
        let (mut ranges, mut next) = (Vec::<Numbers>::new(), *numbers.start());
        let mut add = |range: Numbers| match ranges.last_mut() {
            _ if range.is_empty() => {}
            Some(last) if last.end() + 1 == *range.start() => *last = *last.start()..=*range.end(),
            _ => ranges.push(range),
        };
        if !literal.is_empty() && !literal.contains('\n') {
            // After an error, the rest of the range is scanned.
            let _ = self.each_list(|first, lines| {
                let folded = fold(lines.unwrap_or_default());
                let has_hit = folded.contains(literal);
                for (number, line) in (first..).zip(folded.split('\n')).filter(|_| lines.is_some()) {
                    if (next..=*numbers.end()).contains(&number) {
                        add(next..=if has_hit && line.contains(literal) { number } else { number - 1 });
                        next = number + 1;
                    }
                }
            });
        }
        add(next..=*numbers.end());
        if ranges.len() > MAX_RANGES { vec![numbers.clone()] } else { ranges }
    }

    /// Passes each listed event's number and line to `take`, in order. Fails if a list is damaged.
    pub(super) fn check_names(&self, mut take: impl FnMut(u64, &[u8])) -> Result<()> {
        let mut is_intact = true;
        self.each_list(|first, lines| match lines {
            Some(lines) => (first..).zip(lines.split(|byte| *byte == b'\n')).for_each(|(at, line)| take(at, line)),
            None => is_intact = false,
        })?;
        ensure(is_intact, "its list of names")
    }

    /// Passes each list's first number to `take`, with its lines unless they are damaged.
    fn each_list(&self, mut take: impl FnMut(u64, Option<&[u8]>)) -> Result<()> {
        if !self.has_names()? {
            return Ok(());
        }
        let mut select = self.0.prepare("SELECT first, checksum, lines FROM names ORDER BY first")?;
        for row in select.query_map((), |row| <(u64, u32, Vec<u8>)>::try_from(row))? {
            let (first, sum, lines) = row?;
            take(first, (checksum(first, &lines) == sum).then_some(&lines));
        }
        Ok(())
    }

    fn has_names(&self) -> Result<bool> {
        Ok(self.0.table_exists(None, "names")?)
    }
}

/// Returns an event's paths on one line. It is empty for an event without a file.
pub(super) fn line(event: &Event) -> Vec<u8> {
    let paths = event.file().map(|file| [&file.path[..], &file.target].join(&0));
    let mut paths = paths.or_else(|| crate::place::of_job(event).map(<[u8]>::to_vec)).unwrap_or_default();
    for path in crate::place::further_paths(event) {
        paths.push(0);
        paths.extend(path);
    }

    paths.into_iter().map(|byte| if byte == b'\n' { b' ' } else { byte }).collect()
}

fn checksum(first: u64, lines: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&first.to_be_bytes());
    hasher.update(lines);
    hasher.finalize()
}
