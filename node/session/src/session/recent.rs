//! A map that forgets its oldest entries.

use std::collections::HashMap;
use std::hash::Hash;

use flotilla_cluster::SeenVersion;
use parking_lot::Mutex;

/// The versions of files that this node's sessions have downloaded or written (protocol rule 11.12).
pub(crate) type SeenVersions = Recent<SeenVersion, (), 100_000>;

/// The version that a client has last downloaded of each path, by a hash.
pub(crate) type Downloads = Recent<u64, SeenVersion, 200_000>;

/// Holds the last `LEAST` entries, and at most as many earlier ones.
pub(crate) struct Recent<K, V, const LEAST: usize>(Mutex<Generations<K, V>>);

struct Generations<K, V> {
    newer: HashMap<K, V>,
    older: HashMap<K, V>,
}

impl<K, V, const LEAST: usize> Default for Recent<K, V, LEAST> {
    fn default() -> Self {
        Recent(Mutex::new(Generations { newer: HashMap::new(), older: HashMap::new() }))
    }
}

impl<K: Eq + Hash, V: Copy, const LEAST: usize> Recent<K, V, LEAST> {
    pub fn insert(&self, key: K, value: V) {
        let mut all = self.0.lock();
        if all.newer.len() == LEAST {
            all.older = std::mem::take(&mut all.newer);
        }
        all.newer.insert(key, value);
    }

    pub fn get(&self, key: &K) -> Option<V> {
        let all = self.0.lock();
        all.newer.get(key).or(all.older.get(key)).copied()
    }

    pub fn remove(&self, key: &K) {
        let mut all = self.0.lock();
        all.newer.remove(key);
        all.older.remove(key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_entries_stay_and_the_first_ones_go() {
        let recent = Recent::<u8, u8, 2>::default();
        for key in [1, 2, 3, 4, 5] {
            recent.insert(key, key * 10);
        }
        recent.remove(&3);

        assert_eq!([1, 2, 3, 4, 5].map(|key| recent.get(&key)), [None, None, None, Some(40), Some(50)]);
    }
}
