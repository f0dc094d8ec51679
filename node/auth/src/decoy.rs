//! Hashes to compute for names that have none, so that the clock does not tell which names exist.
//!
//! An unknown name gets a real record's hash, drawn by a keyed digest of the name. So unknown names cost what known ones do, in the same
//! shares, and one name costs the same each time and on each node. The hash of the next name in order would not do: the cost would change
//! exactly at existing names, and a search by halves would spell them out.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use flotilla_model::State;
use sha2::{Digest, Sha256};

use crate::name;
use crate::password::check_hash;

/// Records that are looked at, evenly spread.
const SAMPLE: usize = 1024;
/// A sample serves for so long, unless records come or go.
const KEPT: Duration = Duration::from_secs(10);

/// For one kind of records.
#[derive(Default)]
pub struct Decoys(Mutex<Option<Sample>>);

struct Sample {
    taken: Instant,
    records: usize,
    /// Cheapest first: a name keeps its cost while other records change.
    hashes: Vec<Arc<str>>,
}

impl Decoys {
    /// `hashes` has an item for each record. `None`: no record has a password.
    pub fn pick<'a>(
        &self,
        state: &State,
        typed: &str,
        hashes: impl ExactSizeIterator<Item = &'a Option<String>>,
    ) -> Option<Arc<str>> {
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        kept.take_if(|sample| sample.records != hashes.len() || sample.taken.elapsed() > KEPT);
        let sample = kept.get_or_insert_with(|| Sample::of(hashes));
        sample.hashes.get((usize::from(lot(state, typed)) * sample.hashes.len()) >> u16::BITS).cloned()
    }
}

impl Sample {
    fn of<'a>(all: impl ExactSizeIterator<Item = &'a Option<String>>) -> Sample {
        let records = all.len();
        let mut hashes: Vec<Arc<str>> =
            all.step_by(records / SAMPLE + 1).flatten().map(|hash| hash.as_str().into()).collect();
        hashes.sort_by_cached_key(|hash| check_hash(hash).ok());
        Sample { taken: Instant::now(), records, hashes }
    }
}

/// The bytes of a sealed secret are the same on all nodes, and no stranger knows them.
fn lot(state: &State, typed: &str) -> u16 {
    let key = state.secrets().next().map_or(&[][..], |secret| &secret.sealed);
    let digest = Sha256::new_with_prefix(key).chain_update(name::folded(typed)).finalize();
    u16::from_le_bytes([digest[0], digest[1]])
}
