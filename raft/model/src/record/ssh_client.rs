//! The SSH clients that each user has logged in with, and the announced host keys that they have learnt.

use std::ops::Bound;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{KeyFingerprint, State, Username};

/// The most host keys that a cluster has at one time.
pub const MAX_HOST_KEYS: usize = 10;

/// What an SSH client has negotiated. If the two directions differ, a field has both names with a comma between them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Handshake {
    /// The client's version string, without `SSH-2.0-`.
    pub software: String,
    pub kex: String,
    pub host_key_algorithm: String,
    pub host_key: KeyFingerprint,
    pub cipher: String,
    /// Empty if the cipher needs none.
    pub mac: String,
    /// Empty without compression.
    pub compression: String,
    /// The algorithm with which the user's key has signed. Empty if no key was used.
    pub signature: String,
}

impl Handshake {
    /// The maximum length of each text, in bytes.
    pub const MAX_TEXT: usize = 100;

    /// Returns the algorithms, each with the name that the history gives it.
    pub fn algorithms(&self) -> [(&'static str, &str); 6] {
        [
            ("kex", &self.kex),
            ("host_key_algorithm", &self.host_key_algorithm),
            ("cipher", &self.cipher),
            ("mac", &self.mac),
            ("compression", &self.compression),
            ("signature", &self.signature),
        ]
    }

    pub fn uses(&self, algorithm: &str) -> bool {
        self.algorithms().iter().flat_map(|(_, names)| names.split(',')).any(|name| name == algorithm)
    }
}

/// One program at one address, as it was at its last login.
///
/// Two machines with the same program and address count as one client. So one of them may warn of a changed host key,
/// although the record says that the client has stored the key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SshClient {
    pub address: String,
    pub handshake: Arc<Handshake>,
    /// Unix milliseconds.
    pub last_login: u64,
    /// The announced host keys that the client has fetched, oldest first.
    pub fetched: Vec<KeyFingerprint>,
    /// The number of keys at the start of `fetched` that the client did not ask for again at its last login.
    pub kept: usize,
}

/// How much a client knows of an announced host key. A client fetches a key at each login until it has stored it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Learnt {
    No,
    /// The client fetched the key at its last login. The next login shows whether it has kept the key.
    Fetched,
    Yes,
}

impl Learnt {
    pub fn name(self) -> &'static str {
        match self {
            Learnt::No => "no",
            Learnt::Fetched => "fetched",
            Learnt::Yes => "yes",
        }
    }
}

impl SshClient {
    pub fn has_learnt(&self, key: KeyFingerprint) -> Learnt {
        match self.fetched.iter().position(|fetched| *fetched == key) {
            None => Learnt::No,
            Some(at) if at < self.kept => Learnt::Yes,
            Some(_) => Learnt::Fetched,
        }
    }
}

/// A user's latest clients, oldest first. The list is empty for a user who has only logged in in other ways.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SshClients {
    pub username: Username,
    pub clients: Vec<SshClient>,
}

impl State {
    /// Returns the clients of the users from a name on, in the order of the names.
    pub fn ssh_clients(&self, from: Bound<Username>) -> impl Iterator<Item = &Arc<SshClients>> {
        self.ssh_clients.range((from, Bound::Unbounded))
    }

    /// Returns the users whose last login was before the cluster began to record clients.
    pub fn users_with_unknown_clients(&self) -> impl Iterator<Item = &Username> {
        let logged_in = self.activities.rows().filter(|row| row.last_login > 0).map(|row| &row.username);
        logged_in.filter(|username| self.ssh_clients.get(username).is_none())
    }
}
