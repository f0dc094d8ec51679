//! Reads secrets in the format of SFTPGo's clients and dumps.

use aws_lc_rs::{constant_time, hkdf};
use base64::prelude::*;
use poly1305::{Poly1305, universal_hash::KeyInit};
use salsa20::XSalsa20;
use salsa20::cipher::{KeyIvInit, StreamCipher};
use serde_json::Value;
use sha2::{Digest, Sha256};

/// Returns the plaintext of a secret in SFTPGo's JSON format, or an empty string if none is given. Returns `None` for a
/// redacted secret, which means "keep the stored value".
pub fn read(input: &Value) -> Result<Option<String>, &'static str> {
    read_with(input, None)
}

/// Like [`read`], for a caller that may have SFTPGo's master key.
pub fn read_with(input: &Value, master_key: Option<&[u8]>) -> Result<Option<String>, &'static str> {
    let [status, payload, key, data] =
        ["status", "payload", "key", "additional_data"].map(|name| input[name].as_str().unwrap_or_default());
    match status {
        "" | "Plain" => Ok(Some(input.as_str().unwrap_or(payload).to_owned())),
        "Redacted" | "Secretbox" if key.is_empty() => Ok(None),
        "Secretbox" if input["mode"] != 1 => open(payload, key, data.as_bytes(), None).map(Some).ok_or("it is damaged"),
        "Secretbox" if master_key.is_some() => {
            open(payload, key, data.as_bytes(), master_key).map(Some).ok_or("the master key does not fit")
        }
        _ => Err("it needs SFTPGo's master key or key service, so give it with the status Plain"),
    }
}

/// Decrypts a secret that SFTPGo stored as a NaCl secretbox. Without a master key, the key is derived from `seed` and
/// `data` alone.
fn open(payload: &str, seed: &str, data: &[u8], master_key: Option<&[u8]>) -> Option<String> {
    let (sealed, seed, mut key) = (BASE64_STANDARD.decode(payload).ok()?, hex::decode(seed).ok()?, [0; 32]);
    let fallback = Sha256::digest([&seed, data, &seed].concat());
    let secret = hkdf::Salt::new(hkdf::HKDF_SHA256, &seed).extract(master_key.unwrap_or(&fallback[..]));
    secret.expand(&[data], hkdf::HKDF_SHA256).ok()?.fill(&mut key).ok()?;
    let (nonce, tag, text) = (sealed.get(..24)?, sealed.get(24..40)?, sealed.get(40..)?);
    // The stream's first 32 bytes are the key of the tag.
    let mut plain = [&[0; 32], text].concat();
    XSalsa20::new_from_slices(&key, nonce).ok()?.apply_keystream(&mut plain);
    constant_time::verify_slices_are_equal(&Poly1305::new_from_slice(&plain[..32]).ok()?.compute_unpadded(text), tag)
        .ok()?;
    String::from_utf8(plain.split_off(32)).ok()
}
