//! Converts a client's key or certificate from russh's types to ours.

use flotilla_auth::PublicKey;
use flotilla_session::Credential;
use flotilla_session::login::Certificate;
use russh::keys::{self, Algorithm, PublicKeyBase64};

use super::Handler;
use crate::AlgorithmList;

/// The algorithm `ssh-rsa`.
const SHA1: Algorithm = Algorithm::Rsa { hash: None };

impl Handler {
    /// Fails with the reason if the key or the algorithm of its signature is not accepted.
    pub(super) fn usable_key(&self, key: &keys::PublicKey, algorithm: &Algorithm) -> Result<PublicKey, String> {
        let key = PublicKey::from_blob(&key.public_key_bytes())
            .map_err(|why| format!("an offered key is unusable: {why}"))?;
        if !self.peer.shared.config.algorithms.takes_signature(algorithm) {
            let list = AlgorithmList::Signatures.key();
            return Err(format!("the client offered a key to sign with as {algorithm}, which {list} does not list"));
        }
        Ok(key)
    }
}

/// Converts a certificate. russh has verified the authority's signature, and the key has passed as an offer.
pub(super) fn usable_certificate(certificate: &keys::Certificate) -> Option<Credential> {
    let ours = Certificate {
        line: certificate.to_openssh().ok()?.trim_end().to_owned(),
        key: convert(&keys::PublicKey::new(certificate.public_key().clone(), ""))?,
        authority: convert(&keys::PublicKey::new(certificate.signature_key().clone(), ""))?,
        is_signed_with_sha1: certificate.signature().algorithm() == SHA1,
        serial: certificate.serial(),
        principals: certificate.valid_principals().to_vec(),
        valid: certificate.valid_after()..certificate.valid_before(),
        critical_options: certificate.critical_options().0.clone(),
    };
    certificate.cert_type().is_user().then(|| Credential::Certificate(Box::new(ours)))
}

fn convert(key: &keys::PublicKey) -> Option<PublicKey> {
    PublicKey::from_blob(&key.public_key_bytes()).ok()
}
