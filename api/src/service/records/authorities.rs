//! Manages the authorities of SSH user certificates, and their revocations.

use flotilla_auth::{PublicKey, name};
use flotilla_model::command::LoginCommand;
use flotilla_model::{Command, KeyFingerprint, LogIndex, Name, RequestId, Revocation, SshAuthority, State};
use flotilla_proto::admin::v1;

use crate::access::Verb;
use crate::error::ApiError;
use crate::service::{AppliedChange, Caller, Service};

impl Service {
    pub async fn authorities(&self, caller: &Caller) -> Result<(LogIndex, Vec<v1::Authority>), ApiError> {
        caller.authorize(Verb::ListAuthorities)?;
        let state = self.state(false).await?;
        Ok((state.applied_index(), state.ssh_authorities().map(|row| describe(row)).collect()))
    }

    pub async fn add_authority(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        name: &str,
        public_key: &str,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::AddAuthority)?;
        let (name, lines) = (parse_name(name)?, flotilla_auth::key::file::read(public_key));
        let lines = lines.map_err(|error| ApiError::field("public_key", error))?;
        let Ok([public_key]) = <[String; 1]>::try_from(lines) else {
            return Err(ApiError::field("public_key", "it must be one line with one public key"));
        };
        PublicKey::parse_line(&public_key).map_err(|error| ApiError::field("public_key", error))?;
        self.change(caller, id, Command::Login(LoginCommand::AddAuthority { name, public_key })).await
    }

    pub async fn remove_authority(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        name: &str,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::RemoveAuthority)?;
        self.change(caller, id, Command::Login(LoginCommand::RemoveAuthority { name: parse_name(name)? })).await
    }

    /// Revokes certificates by their serial numbers or the fingerprints of their keys.
    pub async fn revoke_certificates(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        authority: &str,
        certificates: &[String],
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::RevokeCertificates)?;
        let certificates: Vec<_> = certificates.iter().map(|text| revocation(text)).collect::<Result<_, _>>()?;
        let authority = parse_name(authority)?;
        check_authority_keys(&*self.state(false).await?, &authority, &certificates)?;
        self.change(caller, id, Command::Login(LoginCommand::Revoke { authority, certificates })).await
    }
}

/// Refuses to revoke an authority's key where that would leave its certificates working.
fn check_authority_keys(state: &State, name: &Name, revocations: &[Revocation]) -> Result<(), ApiError> {
    let is_named = |row: &SshAuthority| {
        KeyFingerprint::of(&row.public_key).is_some_and(|key| revocations.contains(&Revocation::Key(key)))
    };
    if let Some(other) = state.ssh_authorities().find(|row| row.name != *name && is_named(row)) {
        let why = format!("one is the key of authority {}: revoke it there, or remove that authority", other.name);
        return Err(ApiError::field("certificates", why));
    }
    Ok(())
}

fn parse_name(text: &str) -> Result<Name, ApiError> {
    name::record_name(text).map_err(|error| ApiError::field("name", error.reason))
}

fn revocation(text: &str) -> Result<Revocation, ApiError> {
    let parsed = text.parse().ok().map(Revocation::Serial).or(KeyFingerprint::parse(text).map(Revocation::Key));
    parsed.ok_or_else(|| ApiError::field("certificates", "each must be a serial number or a fingerprint like SHA256:…"))
}

fn describe(row: &SshAuthority) -> v1::Authority {
    v1::Authority {
        name: row.name.to_string(),
        public_key: row.public_key.clone(),
        fingerprint: KeyFingerprint::of(&row.public_key).map(|key| key.to_string()).unwrap_or_default(),
        revoked: row.revoked.iter().map(ToString::to_string).collect(),
    }
}
