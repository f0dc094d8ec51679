//! Decoy hashes for unknown names, so that login timing does not reveal which names exist.
//!
//! An unknown name gets a real record's hash, chosen by a keyed digest of the name. Unknown and known names thus have
//! the same distribution of costs, and one name costs the same each time and on each node. Using the hash of the next
//! name in order would be unsafe. The cost would change exactly at existing names, and a binary search would find them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use flotilla_model::State;
use parking_lot::Mutex;
use sha2::{Digest, Sha256};

use crate::name;
use crate::password::check_hash;

/// The maximum number of records in a sample. They are evenly spread.
const MAX_SAMPLE_SIZE: usize = 1024;
/// How long a sample is reused, unless the number of records changes.
const SAMPLE_TTL: Duration = Duration::from_secs(10);

/// A cached sample of the password hashes of one kind of record.
#[derive(Default)]
pub struct Decoys(Mutex<Option<Sample>>);

struct Sample {
    taken: Instant,
    records: usize,
    /// Sorted cheapest first, so that a name keeps its cost while other records change.
    hashes: Vec<Arc<str>>,
}

impl Decoys {
    /// Returns the decoy hash for a name, or `None` if no sampled record has a password. `hashes` has one item per
    /// record.
    pub fn pick<'a>(
        &self,
        state: &State,
        typed: &str,
        hashes: impl ExactSizeIterator<Item = &'a Option<String>>,
    ) -> Option<Arc<str>> {
        let mut kept = self.0.lock();
        kept.take_if(|sample| sample.records != hashes.len() || sample.taken.elapsed() > SAMPLE_TTL);
        let sample = kept.get_or_insert_with(|| Sample::of(hashes));
        sample.hashes.get((usize::from(keyed_digest(state, typed)) * sample.hashes.len()) >> u16::BITS).cloned()
    }
}

impl Sample {
    fn of<'a>(all: impl ExactSizeIterator<Item = &'a Option<String>>) -> Sample {
        let records = all.len();
        let mut hashes: Vec<Arc<str>> =
            all.step_by(records / MAX_SAMPLE_SIZE + 1).flatten().map(|hash| hash.as_str().into()).collect();
        hashes.sort_by_cached_key(|hash| check_hash(hash).ok());
        Sample { taken: Instant::now(), records, hashes }
    }
}

/// Returns a keyed digest of the name. The key is a sealed secret, which is the same on all nodes and unknown to
/// clients.
fn keyed_digest(state: &State, typed: &str) -> u16 {
    let key = state.secrets().next().map_or(&[][..], |secret| &secret.sealed);
    let digest = Sha256::new_with_prefix(key).chain_update(name::folded(typed)).finalize();
    u16::from_le_bytes([digest[0], digest[1]])
}
