//! The times at which a user and its keys were last used.
//! They do not change the user's revision, and are not in dumps.

use std::collections::BTreeMap;
use std::fmt;

use base64ct::{Base64Unpadded, Encoding};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::session::key_text;
use crate::{State, Username};

/// A user's last activity, in Unix milliseconds. 0 means that none is recorded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Activity {
    pub username: Username,
    pub last_login: u64,
    /// The time of the last successful upload.
    pub last_upload: u64,
    /// The last login with each of the user's current keys. Unused keys are absent.
    pub keys: BTreeMap<KeyFingerprint, u64>,
}

/// The SHA-256 fingerprint of a public key. It is displayed as `ssh-keygen -l` displays it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct KeyFingerprint([u8; 32]);

impl KeyFingerprint {
    /// Parses the displayed form.
    pub fn parse(text: &str) -> Option<Self> {
        Base64Unpadded::decode_vec(text.strip_prefix("SHA256:")?).ok()?.try_into().ok().map(KeyFingerprint)
    }

    /// Computes the fingerprint of a key in wire format.
    pub fn of_blob(blob: &[u8]) -> Self {
        KeyFingerprint(Sha256::digest(blob).into())
    }

    /// Computes the fingerprint of the key in an `authorized_keys` line.
    pub fn of(line: &str) -> Option<Self> {
        let key = Base64Unpadded::decode_vec(key_text(line).trim_end_matches('=')).ok()?;
        Some(Self::of_blob(&key))
    }
}

impl fmt::Display for KeyFingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SHA256:{}", Base64Unpadded::encode_string(&self.0))
    }
}

impl State {
    pub fn activity(&self, username: &Username) -> Activity {
        let none = || Activity { username: username.clone(), last_login: 0, last_upload: 0, keys: BTreeMap::new() };
        self.activities.get(username).map_or_else(none, |row| Activity::clone(row))
    }
}
