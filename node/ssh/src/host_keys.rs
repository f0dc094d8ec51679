//! The cluster's SSH host keys. They are generated once and stored in the Raft log, so all nodes share them (promise
//! P7).
//!
//! The server presents the first key of each type. A later key of that type is only announced, until it is the first.

use aws_lc_rs::encoding::AsDer;
use aws_lc_rs::rsa::{KeyPair, KeySize};
use russh::keys::ssh_key::LineEnding;
use russh::keys::{Algorithm, EcdsaCurve, HashAlg, PrivateKey};

/// The server's private host keys. The type deliberately cannot be printed.
#[derive(Clone)]
pub struct HostKeys(Vec<PrivateKey>);

/// A private host key in the form that the Raft log stores.
pub struct ExportedKey {
    /// The key type, such as `ssh-ed25519` or `ecdsa-sha2-nistp256`.
    pub algorithm: String,
    /// The private key in OpenSSH's PEM format.
    pub pem: flotilla_auth::Secret,
}

/// Why host keys cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HostKeyError {
    #[error("host key {number} cannot be read: {reason}")]
    Unreadable { number: usize, reason: String },
    #[error("host key {number} is protected by a passphrase: `ssh-keygen -p -N '' -f COPY` removes it from a copy")]
    Encrypted { number: usize },
    #[error("host key {number} is of type {algorithm}, which is not supported")]
    Unsupported { number: usize, algorithm: String },
    #[error("host key {number} has the type of an earlier one: a server shows one key of each type")]
    Twice { number: usize },
    #[error("a next {algorithm} key is announced already: retire it or the present one first")]
    HasNext { algorithm: String },
    #[error("no host key would be left: add one first")]
    Last,
    #[error("there is no host key")]
    Missing,
    #[error("host key cannot be generated: {0}")]
    NotMade(String),
}

/// The types of host key that can be generated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyType {
    Ed25519,
    Ecdsa,
    Rsa,
}

impl KeyType {
    /// Parses the name that `ssh-keygen -t` takes.
    pub fn parse(name: &str) -> Option<KeyType> {
        let all = [("ed25519", KeyType::Ed25519), ("ecdsa", KeyType::Ecdsa), ("rsa", KeyType::Rsa)];
        all.into_iter().find_map(|(known, kind)| known.eq_ignore_ascii_case(name).then_some(kind))
    }

    fn of(algorithm: &Algorithm) -> KeyType {
        match algorithm {
            Algorithm::Rsa { .. } => KeyType::Rsa,
            Algorithm::Ecdsa { .. } => KeyType::Ecdsa,
            _ => KeyType::Ed25519,
        }
    }

    fn algorithm(self) -> Algorithm {
        match self {
            KeyType::Ed25519 => Algorithm::Ed25519,
            KeyType::Ecdsa => Algorithm::Ecdsa { curve: EcdsaCurve::NistP256 },
            KeyType::Rsa => Algorithm::Rsa { hash: None },
        }
    }
}

/// Generates an ed25519 key and an ECDSA P-256 key.
pub fn generate_host_keys() -> Result<HostKeys, HostKeyError> {
    HostKeys(Vec::new()).with_new(&[KeyType::Ed25519, KeyType::Ecdsa])
}

fn generate(algorithm: Algorithm) -> Result<PrivateKey, HostKeyError> {
    let not_made = |error: &dyn std::fmt::Display| HostKeyError::NotMade(error.to_string());
    if !algorithm.clone().is_rsa() {
        return PrivateKey::random(&mut rand::rng(), algorithm).map_err(|error| not_made(&error));
    }
    // russh's own generator takes many times as long.
    let der = KeyPair::generate(KeySize::Rsa3072).and_then(|key| key.as_der()).map_err(|error| not_made(&error))?;
    russh::keys::pkcs8::decode_pkcs8(der.as_ref(), None).map_err(|error| not_made(&error))
}

/// Returns the key with which the server signs for a negotiated algorithm.
pub(crate) fn presented<'a>(keys: &'a [PrivateKey], algorithm: &Algorithm) -> Option<&'a PrivateKey> {
    let is_rsa = KeyType::of(algorithm) == KeyType::Rsa;
    keys.iter().find(|key| key.algorithm() == *algorithm || is_rsa && key.algorithm().is_rsa())
}

/// Returns whether the key at this position waits for an earlier one of its type to be retired.
pub(crate) fn is_next(keys: &[PrivateKey], at: usize) -> bool {
    has_type_of(&keys[..at], &keys[at])
}

impl HostKeys {
    /// Parses one private key from each text, in OpenSSH's format or in the PEM format that it wrote before 7.8.
    pub fn parse<T: AsRef<[u8]>>(pems: impl IntoIterator<Item = T>) -> Result<Self, HostKeyError> {
        let keys: Result<Vec<_>, _> =
            pems.into_iter().enumerate().map(|(at, pem)| parse_one(at + 1, pem.as_ref())).collect();
        let keys = keys?;
        if keys.is_empty() { Err(HostKeyError::Missing) } else { Ok(HostKeys(keys)) }
    }

    /// Fails if two keys have one type.
    pub fn one_per_type(self) -> Result<Self, HostKeyError> {
        let twice = self.next_flags().position(|is_next| is_next);
        twice.map_or(Ok(self), |at| Err(HostKeyError::Twice { number: at + 1 }))
    }

    /// Returns for each key whether it is only announced.
    pub fn next_flags(&self) -> impl Iterator<Item = bool> {
        (0..self.0.len()).map(|at| is_next(&self.0, at))
    }

    /// Generates a successor for each key of these types, or a first key if a type has none. No type stands for all
    /// that are in use.
    pub fn with_new(mut self, types: &[KeyType]) -> Result<HostKeys, HostKeyError> {
        let is_wanted = |algorithm: &Algorithm| types.is_empty() || types.contains(&KeyType::of(algorithm));
        let mut wanted = Vec::from_iter(self.0.iter().map(PrivateKey::algorithm).filter(is_wanted));
        if let Some(at) = (0..wanted.len()).find(|at| wanted[..*at].contains(&wanted[*at])) {
            return Err(HostKeyError::HasNext { algorithm: wanted[at].to_string() });
        }
        for kind in types {
            if wanted.iter().all(|algorithm| KeyType::of(algorithm) != *kind) {
                wanted.push(kind.algorithm());
            }
        }
        for algorithm in wanted {
            self.0.push(generate(algorithm)?);
        }
        Ok(self)
    }

    /// Removes the keys with these fingerprints. Fails if none would be left.
    pub fn without(mut self, fingerprints: &[String]) -> Result<HostKeys, HostKeyError> {
        self.0.retain(|key| !fingerprints.contains(&key.fingerprint(HashAlg::Sha256).to_string()));
        if self.0.is_empty() { Err(HostKeyError::Last) } else { Ok(self) }
    }

    /// Adds those keys of `others` whose types are missing here.
    pub fn with_missing_types(mut self, mut others: HostKeys) -> HostKeys {
        others.0.retain(|other| !has_type_of(&self.0, other));
        self.0.append(&mut others.0);
        self
    }

    pub fn has_rsa(&self) -> bool {
        self.0.iter().any(|key| key.algorithm().is_rsa())
    }

    /// Returns the private keys as OpenSSH PEM.
    pub fn export(&self) -> Result<Vec<ExportedKey>, HostKeyError> {
        let one = |key: &PrivateKey| {
            let pem = key.to_openssh(LineEnding::LF).map_err(|error| HostKeyError::NotMade(error.to_string()))?;
            Ok(ExportedKey { algorithm: key.algorithm().as_str().to_owned(), pem: secret(pem.as_bytes()) })
        };
        self.0.iter().map(one).collect()
    }

    /// Returns each public key as `TYPE BASE64`.
    pub fn public_lines(&self) -> Vec<String> {
        let line = |key: &PrivateKey| {
            let text = key.public_key().to_openssh().unwrap_or_default();
            text.split_ascii_whitespace().take(2).collect::<Vec<_>>().join(" ")
        };
        self.0.iter().map(line).collect()
    }

    /// Returns each public key's `SHA256:…` fingerprint, as OpenSSH shows it.
    pub fn fingerprints(&self) -> Vec<String> {
        self.0.iter().map(|key| key.public_key().fingerprint(HashAlg::Sha256).to_string()).collect()
    }

    /// Returns the lines for a client's `known_hosts` file.
    pub fn known_hosts(&self, host: &str, port: u16) -> Vec<String> {
        let name = if port == 22 { host.to_owned() } else { format!("[{host}]:{port}") };
        self.public_lines().into_iter().map(|line| format!("{name} {line}")).collect()
    }

    pub(crate) fn keys(&self) -> &[PrivateKey] {
        &self.0
    }
}

fn secret(bytes: &[u8]) -> flotilla_auth::Secret {
    flotilla_auth::Secret::new(bytes)
}

fn has_type_of(keys: &[PrivateKey], key: &PrivateKey) -> bool {
    keys.iter().any(|other| other.algorithm() == key.algorithm())
}

fn parse_one(number: usize, pem: &[u8]) -> Result<PrivateKey, HostKeyError> {
    let unreadable = |error: &dyn std::fmt::Display| HostKeyError::Unreadable { number, reason: error.to_string() };
    let pem = std::str::from_utf8(pem).map_err(|error| unreadable(&error))?;
    let key = russh::keys::decode_secret_key(pem, None).map_err(|error| match error {
        russh::keys::Error::KeyIsEncrypted => HostKeyError::Encrypted { number },
        other => unreadable(&other),
    })?;
    match key.algorithm() {
        Algorithm::Ed25519 | Algorithm::Ecdsa { .. } => Ok(key),
        // An RSA host key has the same minimum size as a user's key.
        Algorithm::Rsa { .. } => {
            let blob = key.public_key().to_bytes().map_err(|error| unreadable(&error))?;
            flotilla_auth::PublicKey::from_blob(&blob).map(|_| key).map_err(|error| unreadable(&error))
        }
        other => Err(HostKeyError::Unsupported { number, algorithm: other.as_str().to_owned() }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exported_keys_read_back_as_the_same_keys() {
        let made = generate_host_keys().expect("the system has randomness");
        let exported = made.export().expect("fresh keys can be written");
        let read = HostKeys::parse(exported.iter().map(|key| key.pem.expose())).expect("what was written can be read");
        assert_eq!(read.public_lines(), made.public_lines());
        assert_eq!(
            exported.iter().map(|key| key.algorithm.as_str()).collect::<Vec<_>>(),
            ["ssh-ed25519", "ecdsa-sha2-nistp256"]
        );
        assert!(made.fingerprints().iter().all(|text| text.starts_with("SHA256:")));
        assert!(made.known_hosts("localhost", 2022)[0].starts_with("[localhost]:2022 ssh-ed25519 "));
    }

    #[test]
    fn short_rsa_host_keys_are_refused() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("key");
        let made = std::process::Command::new("ssh-keygen")
            .args(["-q", "-t", "rsa", "-b", "1024", "-N", "", "-f"])
            .arg(&file)
            .status();
        assert!(made.expect("ssh-keygen runs").success());
        let pem = std::fs::read(&file).expect("it was made");
        assert!(
            matches!(HostKeys::parse([pem]), Err(HostKeyError::Unreadable { number: 1, reason }) if reason.contains("2048"))
        );
    }

    #[test]
    fn garbage_and_nothing_are_refused() {
        assert!(matches!(HostKeys::parse(["garbage"]), Err(HostKeyError::Unreadable { number: 1, .. })));
        assert!(matches!(HostKeys::parse(Vec::<&str>::new()), Err(HostKeyError::Missing)));
    }
}
