//! Pads an RSA signature to the length of the modulus, as OpenSSH does. PuTTY leaves out leading zero bytes.
//!
//! This edit can go once russh, or the crate `ssh-key` below it, verifies an RSA signature that is shorter than the
//! modulus. Test in `jepsen/clients/test_keys.py`: `test_putty_logs_in_although_its_rsa_signature_is_short`.

use crate::Edit;

pub const EDITS: &[Edit] = &[Edit {
    file: "server/encrypted.rs",
    find: "map_err!(ensure_end(&signature_reader))?;",
    with: "$0
                    let sig = match pubkey.key_data().rsa() {
                        Some(key) => {
                            let length = key.key_size().div_ceil(8) as usize;
                            let mut padded = vec![0; length.saturating_sub(sig.as_bytes().len())];
                            padded.extend_from_slice(sig.as_bytes());
                            Signature::new(sig.algorithm(), padded).unwrap_or(sig)
                        }
                        None => sig,
                    };",
}];
