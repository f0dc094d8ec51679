//! Announces all host keys after the login, and proves them on request (OpenSSH's `PROTOCOL`, section 2.5).
//!
//! A client with `UpdateHostKeys` then stores the keys that it lacks, and forgets those that are gone.

use flotilla_model::KeyFingerprint;
use russh::keys::signature::Signer;
use russh::keys::ssh_encoding::Encode;
use russh::keys::ssh_key::Signature;
use russh::keys::{Algorithm, HashAlg, PrivateKey, PublicKeyBase64};
use russh::server::Session;

use super::{Handler, HandlerError};
use crate::host_keys::is_next;

const ANNOUNCE: &str = "hostkeys-00@openssh.com";
pub(super) const PROVE: &str = "hostkeys-prove-00@openssh.com";

/// The beginnings of the names of clients that break on an announcement. OpenSSH's server spares the same ones.
const SPARED_CLIENTS: &[&str] = &[
    "Cisco-1.",
    "TeraTerm SSH",
    "TTSSH/1.5.",
    "TTSSH/2.1",
    "TTSSH/2.2",
    "TTSSH/2.3",
    "TTSSH/2.4",
    "TTSSH/2.5",
    "TTSSH/2.6",
    "TTSSH/2.70",
    "TTSSH/2.71",
    "TTSSH/2.72",
];

impl Handler {
    pub(super) fn announce_host_keys(&self, session: &mut Session) -> Result<(), HandlerError> {
        // The name follows the protocol's version, as in `SSH-2.0-Cisco-1.25`.
        let client = session.remote_sshid().splitn(3, |byte| *byte == b'-').last().unwrap_or_default();
        if SPARED_CLIENTS.iter().any(|name| client.starts_with(name.as_bytes())) {
            return Ok(());
        }

        let keys = self.russh.keys.iter().flat_map(|key| string(&key.public_key_bytes()));
        Ok(session.global_request(ANNOUNCE, &Vec::from_iter(keys))?)
    }

    /// Returns a signature by each requested key. A connection gets one answer, because signing is costly.
    pub(super) async fn prove_host_keys(&mut self, request: &[u8], session_id: &[u8]) -> Option<Vec<u8>> {
        if std::mem::replace(&mut self.has_proved_keys, true) {
            return None;
        }
        let keys = &self.russh.keys;
        let asked = requested(keys, request)?;
        let next = asked.iter().filter(|at| is_next(keys, **at));
        let next = Vec::from_iter(next.map(|at| KeyFingerprint::of_blob(&keys[*at].public_key_bytes())));
        // A client that gets no proof asks again at its next login. So the record misses no client.
        if !next.is_empty() && !self.login.session()?.note_fetched_host_keys(next).await {
            return None;
        }
        let proofs = asked.into_iter().map(|at| {
            let signed = [string(PROVE.as_bytes()), string(session_id), string(&keys[at].public_key_bytes())].concat();
            Some(string(&self.sign(&keys[at], &signed)?.encode_vec().ok()?))
        });
        Some(proofs.collect::<Option<Vec<_>>>()?.concat())
    }

    /// OpenSSH expects an RSA key to sign with the hash of the key exchange, if that was signed with RSA.
    fn sign(&self, key: &PrivateKey, data: &[u8]) -> Option<Signature> {
        let hash = match self.host_key_algorithm {
            Some(Algorithm::Rsa { hash }) => hash,
            _ => Some(HashAlg::Sha512),
        };
        key.key_data().rsa().map_or_else(|| key.try_sign(data), |rsa| (rsa, hash).try_sign(data)).ok()
    }
}

/// Returns the positions of the keys in a request, or `None` if it names another key or one key twice.
fn requested(keys: &[PrivateKey], mut request: &[u8]) -> Option<Vec<usize>> {
    let mut asked = Vec::new();
    while !request.is_empty() {
        let mut others = keys.iter().enumerate().filter(|(at, _)| !asked.contains(at));
        let (at, rest) =
            others.find_map(|(at, key)| Some((at, request.strip_prefix(&string(&key.public_key_bytes())[..])?)))?;
        asked.push(at);
        request = rest;
    }
    Some(asked)
}

/// Encodes an SSH `string`.
fn string(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u32).to_be_bytes()[..], bytes].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_names_each_of_our_keys_at_most_once() {
        let (ours, theirs) = (crate::generate_host_keys().unwrap(), crate::generate_host_keys().unwrap());
        let [first, second, foreign] =
            [&ours.keys()[0], &ours.keys()[1], &theirs.keys()[0]].map(|key| string(&key.public_key_bytes()));
        let ask = |parts: &[&[u8]]| requested(ours.keys(), &parts.concat());
        assert_eq!(ask(&[&second, &first]), Some(vec![1, 0]));
        assert_eq!([ask(&[&first, &first]), ask(&[&first, &foreign])], [None, None]);
        assert!((1..first.len()).all(|length| ask(&[&second, &first[..length]]).is_none()));
    }
}
