//! Pads an RSA signature to the length of the modulus, as OpenSSH does. PuTTY leaves out leading zero bytes.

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
