//! Finds the rows whose homes and mounts overlap (protocol rule 21.6). A node cannot, because it judges each row alone.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::path::Path;

use crate::row::{Outcome, Row, User};

/// The number of places that a row's notes name.
const MAX_NOTES: usize = 3;

/// The first and the last row for the hash of each path. Two are enough to find a row other than the one that asks.
type Examples = HashMap<u64, [u32; 2]>;

/// An index of the places in which rows have files.
#[derive(Default)]
pub struct Overlaps {
    digests: RandomState,
    at: Examples,
    inside: Examples,
}

impl Overlaps {
    pub(super) fn add(&mut self, row: u32, user: &User) {
        let mounts = user.mounts.iter().filter(|mount| mount.has_own_files).map(|mount| mount.path.as_str());

        for place in user.place().into_iter().chain(mounts) {
            for (depth, path) in Path::new(place).ancestors().enumerate() {
                let examples = if depth == 0 { &mut self.at } else { &mut self.inside };
                examples.entry(self.digests.hash_one(path)).or_insert([row; 2])[1] = row;
            }
        }
    }

    /// Adds notes on the row's places in which other rows have files.
    pub fn annotate(&self, row: &mut Row) {
        let number = row.number;
        let Outcome::User(user) = &mut row.outcome else { return };
        let mut notes = Vec::new();

        // Only the outer home gets a note, because it may contain a million others. Equal homes have their own note.
        if let Some(home) = user.place()
            && let Some(other) = self.other_row(&self.inside, Path::new(home), number)
        {
            notes.push(format!("its home {home} contains the files of other rows, such as row {other}"));
        }

        for mount in &user.mounts {
            let path = Path::new(&mount.path);
            let around = || path.ancestors().find_map(|above| self.other_row(&self.at, above, number));
            if let Some(other) = self.other_row(&self.inside, path, number).or_else(around) {
                notes.push(format!("it mounts {}, where other rows may have files, such as row {other}", mount.path));
            }
        }

        if notes.len() > MAX_NOTES {
            let hidden = notes.split_off(MAX_NOTES).len();
            notes.push(format!("the same holds for {hidden} more of its mounts"));
        }
        user.notes.extend(notes);
    }

    fn other_row(&self, examples: &Examples, path: &Path, own: u64) -> Option<u32> {
        let rows = examples.get(&self.digests.hash_one(path))?;
        rows.iter().copied().find(|row| u64::from(*row) != own)
    }
}
