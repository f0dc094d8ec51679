//! Validates the terms of an OpenSSH user certificate (PROTOCOL.certkeys).

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::Range;

use flotilla_model::{CertificateId, KeyFingerprint, SshAuthority, State, User};

use crate::{Cidr, PublicKey};

/// A user certificate. The front end has verified its type, its signature and the client's signature.
pub struct Certificate {
    /// The type and the encoded certificate, as in a `-cert.pub` file without its comment.
    pub line: String,
    pub key: PublicKey,
    pub authority: PublicKey,
    pub is_signed_with_sha1: bool,
    pub serial: u64,
    pub principals: Vec<String>,
    /// Unix seconds.
    pub valid: Range<u64>,
    pub critical_options: BTreeMap<String, String>,
}

#[derive(Debug, thiserror::Error)]
pub enum CertificateRefused {
    #[error("user does not allow certificates")]
    NotAllowed,
    #[error("the certificate's authority {0} is unknown")]
    UnknownAuthority(KeyFingerprint),
    #[error("the certificate's authority {0} is revoked")]
    RevokedAuthority(KeyFingerprint),
    #[error("the certificate with the serial {0} is revoked")]
    Revoked(u64),
    #[error("the certificate is signed with SHA-1")]
    Sha1,
    #[error("the certificate is not valid now")]
    Dates,
    #[error("the user is not among the certificate's principals")]
    Principal,
    #[error("the certificate's source-address does not allow {0}")]
    Address(IpAddr),
    #[error("the certificate has the critical option {0:?}, which is not supported")]
    CriticalOption(String),
}

impl Certificate {
    /// Returns the cluster's authority that has signed the certificate.
    pub fn find_authority<'a>(&self, state: &'a State) -> Result<&'a SshAuthority, CertificateRefused> {
        let signer = KeyFingerprint::of_blob(self.authority.blob());
        match state.ssh_authorities().find(|row| KeyFingerprint::of(&row.public_key) == Some(signer)) {
            Some(authority) => Ok(authority),
            None => Err(CertificateRefused::UnknownAuthority(signer)),
        }
    }

    /// Checks that the certificate logs `user` in from `address`.
    pub fn check(
        &self,
        state: &State,
        user: &User,
        address: IpAddr,
        unix_seconds: u64,
    ) -> Result<CertificateId, CertificateRefused> {
        use CertificateRefused::*;
        let require = |holds: bool, refusal: CertificateRefused| if holds { Ok(()) } else { Err(refusal) };
        require(user.rules.allow_certificates, NotAllowed)?;
        let [key, signer] = [&self.key, &self.authority].map(|key| KeyFingerprint::of_blob(key.blob()));
        let authority = self.find_authority(state)?;
        require(!authority.is_revoked(), RevokedAuthority(signer))?;
        require(!authority.revokes(self.serial, key), Revoked(self.serial))?;
        require(!self.is_signed_with_sha1, Sha1)?;
        require(self.valid.contains(&unix_seconds), Dates)?;
        require(self.principals.iter().any(|name| name == user.username.as_str()), Principal)?;
        for (name, value) in &self.critical_options {
            require(name == "source-address", CriticalOption(name.clone()))?;
            let ranges: Result<Vec<Cidr>, _> = value.split(',').map(str::parse).collect();
            require(ranges.is_ok_and(|ranges| ranges.iter().any(|range| range.contains(address))), Address(address))?;
        }
        Ok(CertificateId { authority: authority.id, serial: self.serial, key })
    }
}
