//! The certificate authorities whose SSH user certificates the cluster accepts.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{KeyFingerprint, Name, State};

/// The start of `Session::method` for a login with a certificate.
pub const CERTIFICATE_METHOD: &str = "certificate";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SshAuthority {
    /// Derived from the log index. An authority that is added again gets a new id, so its cuts are never undone.
    pub id: u64,
    pub name: Name,
    /// An `authorized_keys` line.
    pub public_key: String,
    pub revoked: BTreeSet<Revocation>,
}

/// Selects certificates of one authority.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Revocation {
    Serial(u64),
    /// All certificates for this key.
    Key(KeyFingerprint),
}

impl fmt::Display for Revocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Revocation::Serial(serial) => serial.fmt(f),
            Revocation::Key(key) => key.fmt(f),
        }
    }
}

impl SshAuthority {
    /// Returns whether a certificate is revoked. No revocation affects a key in a user's own `public_keys`.
    pub fn revokes(&self, serial: u64, key: KeyFingerprint) -> bool {
        [Revocation::Serial(serial), Revocation::Key(key)].iter().any(|one| self.revoked.contains(one))
    }

    /// Returns whether the authority's own key is revoked. As in OpenSSH, that revokes all of its certificates.
    pub fn is_revoked(&self) -> bool {
        let has_keys = matches!(self.revoked.last(), Some(Revocation::Key(_)));
        has_keys && KeyFingerprint::of(&self.public_key).is_some_and(|own| self.revoked.contains(&Revocation::Key(own)))
    }
}

/// Identifies the certificate of a session. Its text follows the colon in `Session::method`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CertificateId {
    /// The authority's id.
    pub authority: u64,
    pub serial: u64,
    pub key: KeyFingerprint,
}

impl CertificateId {
    pub(crate) fn in_method(method: &str) -> Option<CertificateId> {
        let mut parts = method.strip_prefix(CERTIFICATE_METHOD)?.splitn(4, ':').skip(1);
        let (authority, serial) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
        Some(CertificateId { authority, serial, key: KeyFingerprint::parse(parts.next()?)? })
    }
}

impl fmt::Display for CertificateId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.authority, self.serial, self.key)
    }
}

impl State {
    /// Returns the authorities, oldest first.
    pub fn ssh_authorities(&self) -> impl Iterator<Item = &Arc<SshAuthority>> {
        self.ssh_authorities.rows()
    }

    /// Returns whether a session's `method` names a certificate that is revoked, or whose authority is removed.
    pub(crate) fn is_certificate_revoked(&self, method: &str) -> bool {
        CertificateId::in_method(method).is_some_and(|id| {
            self.ssh_authorities.get(&id.authority).is_none_or(|authority| {
                authority.revokes(id.serial, id.key)
                    || self.feature_level() >= crate::level::REVOKES_AUTHORITIES && authority.is_revoked()
            })
        })
    }
}
