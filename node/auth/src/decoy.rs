//! Decoy password hashes for logins with unknown names, so that timing does not reveal which names exist.
//!
//! Such a login computes the hash of a real user or admin, chosen by a keyed digest of the name. Unknown and known
//! names thus have the same distribution of costs, and one name costs the same each time and on each node.
//!
//! Choosing the hash of the alphabetically next name would be unsafe. The cost would change exactly at existing names,
//! and a binary search would find them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use flotilla_model::State;
use parking_lot::Mutex;
use sha2::{Digest, Sha256};

use crate::name;
use crate::password::check_hash;

/// The maximum number of users or admins whose hashes are sampled as decoys. They are taken at even intervals.
const MAX_SAMPLE_SIZE: usize = 1024;
/// How long the sample of decoy hashes is reused, unless the number of users or admins changes.
const SAMPLE_TTL: Duration = Duration::from_secs(10);

/// A cached sample of the password hashes of users or of admins. A login with an unknown name is checked against a
/// sampled hash, so that it takes as long as a real login.
#[derive(Default)]
pub struct Decoys(Mutex<Option<Sample>>);

struct Sample {
    taken: Instant,
    records: usize,
    /// The sampled hashes, cheapest first. With this order, an unknown name keeps a decoy of the same cost when the
    /// sample changes.
    hashes: Vec<Arc<str>>,
}

impl Decoys {
    /// Returns the hash to compute for a login with the unknown name `typed`. `hashes` has one item per existing user
    /// or admin. Returns `None` if none of those sampled has a password.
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

/// Returns a keyed digest of a login name. The key is one of the cluster's encrypted secrets, so it is the same on all
/// nodes and unknown to clients.
fn keyed_digest(state: &State, typed: &str) -> u16 {
    let key = state.secrets().next().map_or(&[][..], |secret| &secret.sealed);
    let digest = Sha256::new_with_prefix(key).chain_update(name::folded(typed)).finalize();
    u16::from_le_bytes([digest[0], digest[1]])
}
