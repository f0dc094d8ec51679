//! The header of a relayed connection.
//!
//! It holds the client's address as IPv6 (16 bytes), the passive port (2, big-endian), and whether the client came
//! through a proxy (1). An HMAC-SHA256 over the receiver's nonce and these fields follows, so it cannot be replayed.

use std::net::IpAddr;

use aws_lc_rs::hmac::{self, HMAC_SHA256, Key};

use crate::passive::Client;

const FIELDS_LENGTH: usize = 19;
pub(super) const LENGTH: usize = FIELDS_LENGTH + 32;

pub(super) type Nonce = [u8; 16];

/// Derives the key for this version of the header.
pub(super) fn derive_key(cluster_key: &[u8]) -> Key {
    Key::new(HMAC_SHA256, hmac::sign(&Key::new(HMAC_SHA256, cluster_key), b"flotilla ftp relay 1").as_ref())
}

pub(super) fn sign(key: &Key, nonce: &Nonce, client: Client, port: u16) -> Vec<u8> {
    let address = match client.address {
        IpAddr::V4(four) => four.to_ipv6_mapped(),
        IpAddr::V6(six) => six,
    };
    let fields = [&address.octets()[..], &port.to_be_bytes(), &[u8::from(client.proxied)]].concat();
    let tag = hmac::sign(key, &[&nonce[..], &fields].concat());
    [&fields[..], tag.as_ref()].concat()
}

pub(super) fn verify(key: &Key, nonce: &Nonce, header: &[u8]) -> Option<(Client, u16)> {
    let (fields, tag) = header.split_first_chunk::<FIELDS_LENGTH>()?;
    hmac::verify(key, &[&nonce[..], fields].concat(), tag).ok()?;
    let [address @ .., high, low, proxied] = *fields;
    let client = Client { address: IpAddr::from(address).to_canonical(), proxied: proxied != 0 };
    Some((client, u16::from_be_bytes([high, low])))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(34), ..ProptestConfig::default() })]

        #[test]
        fn only_an_unchanged_header_for_this_key_and_nonce_is_accepted(
            (address, proxied, port, nonce) in any::<(IpAddr, bool, u16, Nonce)>(),
            bit in 0..LENGTH * 8,
        ) {
            let (key, client) = (derive_key(b"key"), Client { address: address.to_canonical(), proxied });
            let mut header = sign(&key, &nonce, client, port);
            prop_assert_eq!(header.len(), LENGTH);
            prop_assert_eq!(verify(&key, &nonce, &header), Some((client, port)));
            prop_assert_eq!(verify(&derive_key(b"former key"), &nonce, &header), None);
            prop_assert_eq!(verify(&key, &nonce.map(|byte| !byte), &header), None);
            prop_assert_eq!(verify(&key, &nonce, &header[..bit / 8]), None);
            header[bit / 8] ^= 1 << (bit % 8);
            prop_assert_eq!(verify(&key, &nonce, &header), None);
        }
    }
}
