//! A compact set of mostly consecutive block numbers.

use std::collections::BTreeMap;

/// A map from the start of each run of numbers to its exclusive end.
#[derive(Default)]
pub struct Runs(BTreeMap<u64, u64>);

impl Runs {
    pub fn count(&self) -> usize {
        self.0.len()
    }

    pub fn contains(&self, number: u64) -> bool {
        self.0.range(..=number).next_back().is_some_and(|(_, end)| number < *end)
    }

    pub fn first_missing(&self) -> u64 {
        self.0.get(&0).copied().unwrap_or(0)
    }

    /// Returns the largest number plus one, or 0 if the set is empty.
    pub fn end(&self) -> u64 {
        self.0.last_key_value().map_or(0, |(_, end)| *end)
    }

    /// Inserts a number, which must not be in the set yet.
    pub fn insert(&mut self, number: u64) {
        let end = self.0.remove(&(number + 1)).unwrap_or(number + 1);
        let before = self.0.range(..number).next_back().filter(|(_, end)| **end == number);
        self.0.insert(before.map_or(number, |(first, _)| *first), end);
    }
}
