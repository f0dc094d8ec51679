//! Lists and changes the SSH host keys. A key is retired only if its clients have its successor (protocol rule 22.3).

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use flotilla_model::{KeyFingerprint, Learnt, RequestId, SshClient, State, Status, Username};

use super::vault::{HostKeyChange, HostKeyView, ImportedHostKeys};
use crate::access::Verb;
use crate::error::{ApiError, Code};
use crate::service::{AppliedChange, Caller, Service};

/// The most users that a refusal names.
const MAX_NAMED: usize = 5;

type Changed = Result<(AppliedChange, Vec<HostKeyView>), ApiError>;

impl Service {
    pub async fn list_host_keys(&self, caller: &Caller) -> Result<(u64, Vec<HostKeyView>), ApiError> {
        caller.authorize(Verb::ListHostKeys)?;
        let state = self.state(false).await?;
        let keys = self.vault()?.host_keys()?;
        Ok((state.applied_index(), keys))
    }

    /// Replaces the host keys with imported ones, or with new ones if none are given.
    pub async fn replace_host_keys(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        imported: Option<ImportedHostKeys>,
    ) -> Changed {
        caller.authorize(if imported.is_some() { Verb::ImportHostKeys } else { Verb::RotateHostKeys })?;
        self.state(false).await?;
        self.change_host_keys(caller, id, move || Ok(imported.map_or(HostKeyChange::Rotate, HostKeyChange::Import)))
            .await
    }

    /// Generates keys of these types, or successors for all keys.
    pub async fn add_host_keys(&self, caller: &Caller, id: Option<RequestId>, types: Vec<String>) -> Changed {
        caller.authorize(Verb::RotateHostKeys)?;
        self.state(false).await?;
        self.change_host_keys(caller, id, move || Ok(HostKeyChange::Add(types))).await
    }

    /// Removes the keys with these fingerprints, or all that have a successor.
    pub async fn retire_host_keys(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        fingerprints: Vec<String>,
        force: bool,
    ) -> Changed {
        caller.authorize(Verb::RotateHostKeys)?;
        let (state, keys) = (self.state(false).await?, self.vault()?.host_keys()?);
        let change = move || {
            let retired = select(&keys, fingerprints)?;
            if !force {
                check_clients(&state, &keys, &retired)?;
            }
            Ok(HostKeyChange::Retire(retired))
        };
        self.change_host_keys(caller, id, change).await
    }

    async fn change_host_keys(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        change: impl FnOnce() -> Result<HostKeyChange, ApiError> + Send + 'static,
    ) -> Changed {
        let vault = Arc::clone(self.vault()?);
        let prepared = tokio::task::spawn_blocking(move || Ok::<_, ApiError>(vault.new_host_keys(&change()?)?)).await;
        let prepared = prepared.map_err(|error| ApiError::new(Code::Internal, error.to_string()))?;
        let made = prepared.as_ref().map(|(_, keys)| keys.clone()).unwrap_or_default();
        let changed = self.change_on(caller, id, |_| prepared.map(|(command, _)| command)).await?;
        // A retry returns the keys in use, not the ones that it just generated.
        let shown = || self.vault()?.host_keys().map_err(ApiError::from);
        let keys = if changed.is_repeated { shown().map_err(|error| changed.error_after(error))? } else { made };
        Ok((changed, keys))
    }
}

/// Returns the fingerprints of the keys to retire.
fn select(keys: &[HostKeyView], given: Vec<String>) -> Result<Vec<String>, ApiError> {
    if let Some(unknown) = given.iter().find(|one| keys.iter().all(|key| key.fingerprint != **one)) {
        return Err(ApiError::not_found(format!("no host key has the fingerprint {unknown:?}")));
    }
    let has_successor = |key: &&HostKeyView| !key.is_next && key_of_type(keys, &key.algorithm, true).is_some();
    let replaced = keys.iter().filter(has_successor).map(|key| key.fingerprint.clone());
    let retired = if given.is_empty() { replaced.collect() } else { given };
    let none = || ApiError::new(Code::Conflict, "no host key has a successor: `flotilla host-key add` makes them");
    Some(retired).filter(|retired| !retired.is_empty()).ok_or_else(none)
}

/// Fails if a client of an enabled user may meet a host key that it does not know.
fn check_clients(state: &State, keys: &[HostKeyView], retired: &[String]) -> Result<(), ApiError> {
    let (gone, left): (Vec<_>, Vec<_>) = keys.iter().cloned().partition(|key| retired.contains(&key.fingerprint));
    let loses_key = |client: &SshClient| {
        key_of_type(&gone, key_type(client), false).is_some() && has_next_key(&left, client) != Some(Learnt::Yes)
    };
    let known = state.ssh_clients(Bound::Unbounded).filter(|row| row.clients.iter().any(loses_key));
    let unknown = state.users_with_unknown_clients().filter(|_| gone.iter().any(|key| !key.is_next));
    let is_enabled = |name: &&Username| state.user(name).is_some_and(|user| user.status == Status::Enabled);
    let users = BTreeSet::from_iter(known.map(|row| &row.username).chain(unknown).filter(is_enabled));
    if users.is_empty() {
        return Ok(());
    }
    let mut named = Vec::from_iter(users.iter().take(MAX_NAMED).map(|name| name.as_str())).join(", ");
    if users.len() > MAX_NAMED {
        named += &format!(" and {} more", users.len() - MAX_NAMED);
    }
    let remedy = "`flotilla login clients` lists the known clients, and --force retires the keys all the same";
    Err(ApiError::new(
        Code::Conflict,
        format!("clients of {named} may not have a next host key, and would warn: {remedy}"),
    ))
}

/// Returns how much a client knows of the announced key of its type, if there is one.
pub(in crate::service) fn has_next_key(keys: &[HostKeyView], client: &SshClient) -> Option<Learnt> {
    Some(client.has_learnt(KeyFingerprint::parse(&key_of_type(keys, key_type(client), true)?.fingerprint)?))
}

fn key_of_type<'a>(keys: &'a [HostKeyView], algorithm: &str, is_next: bool) -> Option<&'a HostKeyView> {
    keys.iter().find(|key| key.algorithm == algorithm && key.is_next == is_next)
}

/// Returns the type of the host key that a client has negotiated.
fn key_type(client: &SshClient) -> &str {
    let algorithm = &client.handshake.host_key_algorithm;
    if algorithm.starts_with("rsa-") { "ssh-rsa" } else { algorithm }
}
