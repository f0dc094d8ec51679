//! The starts of a data folder. A copy shares the original's starts up to the moment of copying, and none after it.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize};

use super::StoreStart;

/// The maximum number of earlier starts. They must fit into a hello, which every release limits to 4 KiB.
const MAX_EARLIER_STARTS: usize = 128;

/// The content of the file `START`. Releases up to 0.2.0 read and write only the first field.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lineage {
    pub start: StoreStart,
    /// The nonces of earlier starts, by their counters. A missing counter proves nothing.
    #[serde(deserialize_with = "appended")]
    pub earlier: BTreeMap<u64, u128>,
    /// The message with which a peer refused this folder for good. It shares a file with the starts, so that it
    /// disappears when the right folder is copied over this one.
    #[serde(deserialize_with = "appended")]
    pub refusal: Option<String>,
}

impl Lineage {
    pub fn first(identity: u128, nonce: u128) -> Self {
        Lineage { start: StoreStart { identity, counter: 1, nonce }, earlier: BTreeMap::new(), refusal: None }
    }

    /// Adds a start. `registered` is the last start of this node that the folder knows to be in the log.
    ///
    /// A copy parts from its original after that start. A full list therefore retains its oldest starts, and no number
    /// of restarts pushes out those that give a copy away.
    pub fn restart(&mut self, nonce: u128, registered: Option<&StoreStart>) {
        if let Some(registered) = registered {
            self.earlier.retain(|counter, _| *counter >= registered.counter);
        }
        if self.earlier.len() < MAX_EARLIER_STARTS {
            self.earlier.insert(self.start.counter, self.start.nonce);
        }

        self.start.counter += 1;
        self.start.nonce = nonce;
    }
}

/// Decodes a field at the end of a record, which earlier releases do not write. A checksum or TLS has ruled out damage,
/// so an error means that the bytes have ended.
pub fn appended<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(bytes: D) -> Result<T, D::Error> {
    Ok(T::deserialize(bytes).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_registration_makes_room_in_a_full_list() {
        let mut lineage = Lineage::first(7, 1);
        for nonce in 2..=1_000 {
            lineage.restart(nonce, None);
        }
        assert!(lineage.earlier.keys().copied().eq(1..=128));

        let registered = lineage.start.clone();
        lineage.restart(1_001, Some(&registered));
        assert_eq!(lineage.earlier, BTreeMap::from([(1_000, 1_000)]));
    }

    #[test]
    fn an_earlier_release_reads_the_start() {
        let mut lineage = Lineage::first(7, 1);
        lineage.restart(2, None);
        let bytes = postcard::to_vec(&lineage).unwrap();
        assert_eq!(postcard::from_bytes::<StoreStart>(&bytes).unwrap(), lineage.start);
    }
}
