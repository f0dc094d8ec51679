//! Converts a client's key or certificate from russh's types to ours.

use flotilla_auth::PublicKey;
use flotilla_session::Credential;
use flotilla_session::login::Certificate;
use russh::keys::{self, Algorithm, PublicKeyBase64};

/// The algorithm `ssh-rsa`.
const SHA1: Algorithm = Algorithm::Rsa { hash: None };

/// Returns `None` for a key that we do not accept, or that would sign with SHA-1.
pub(super) fn usable_key(key: &keys::PublicKey, algorithm: &Algorithm) -> Option<PublicKey> {
    convert(key).filter(|_| *algorithm != SHA1)
}

/// Converts a certificate whose signatures russh has verified. russh has passed its key as an offer before.
pub(super) fn usable_certificate(certificate: &keys::Certificate) -> Option<Credential> {
    let ours = Certificate {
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
