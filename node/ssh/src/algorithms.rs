//! The algorithms that the server offers, in russh's terms.

use std::borrow::Cow;

use flotilla_auth::algorithms::{AlgorithmList, Algorithms, ListError};
use russh::keys::Algorithm;
use russh::{Preferred, cipher, compression, kex, mac};

/// The extensions that are announced in the key exchange list. Strict key exchange prevents the Terrapin attack.
const KEX_EXTENSIONS: [kex::Name; 2] = [kex::EXTENSION_SUPPORT_AS_SERVER, kex::EXTENSION_OPENSSH_STRICT_KEX_AS_SERVER];

/// The algorithms that the server offers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Offer {
    /// The names of each [`AlgorithmList`].
    lists: [Vec<&'static str>; 4],
    pub compression: bool,
}

impl From<Algorithms> for Offer {
    fn from(base: Algorithms) -> Offer {
        let lists = AlgorithmList::ALL.map(|list| list.select(base, &[]).expect("each list has current algorithms"));
        Offer { lists, compression: true }
    }
}

impl Offer {
    /// Replaces a list by what [`AlgorithmList::select`] makes of the entries.
    pub fn set(&mut self, list: AlgorithmList, base: Algorithms, entries: &[String]) -> Result<(), ListError> {
        list.select(base, entries).map(|names| self.lists[list as usize] = names)
    }

    pub(crate) fn takes_signature(&self, algorithm: &Algorithm) -> bool {
        self.lists[AlgorithmList::Signatures as usize].contains(&algorithm.as_str())
    }

    pub(crate) fn preferred(&self) -> Preferred {
        fn parsed<T, E>(names: &[&'static str], parse: impl Fn(&'static str) -> Result<T, E>) -> Vec<T> {
            names.iter().filter_map(|name| parse(name).ok()).collect()
        }
        let [key_exchanges, ciphers, macs, signatures] = &self.lists;
        // Plain `zlib` would decompress the data of clients that have not logged in.
        let compression = [compression::NONE].into_iter().chain(self.compression.then_some(compression::ZLIB_LEGACY));
        Preferred {
            kex: Cow::Owned([&parsed(key_exchanges, kex::Name::try_from)[..], &KEX_EXTENSIONS].concat()),
            key: parsed(signatures, Algorithm::new).into(),
            cipher: parsed(ciphers, cipher::Name::try_from).into(),
            mac: parsed(macs, mac::Name::try_from).into(),
            compression: compression.collect(),
            ..Preferred::DEFAULT
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn russh_serves_every_available_name_and_no_weak_one_is_a_default() {
        let mut offer = Offer::from(Algorithms::Default);
        for list in AlgorithmList::ALL {
            assert!(offer.lists[list as usize].iter().all(|name| list.weakness(name).is_none()));
            offer.set(list, Algorithms::Default, &Vec::from_iter(list.available().map(String::from))).unwrap();
        }
        let Preferred { kex, cipher, mac, key, .. } = offer.preferred();
        let served = [kex.len() - KEX_EXTENSIONS.len(), cipher.len(), mac.len(), key.len()];
        assert_eq!(served, AlgorithmList::ALL.map(|list| list.available().count()));
        assert!(key.iter().all(|algorithm| !matches!(algorithm, Algorithm::Other(_))));
    }
}
