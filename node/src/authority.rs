//! Admits new nodes to the cluster, and manages the cluster's keys. Both tasks need the cluster key, which encrypts the
//! secrets in the Raft log.

mod join_policy;
mod known_secrets;
#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use async_trait::async_trait;
use aws_lc_rs::hmac;
use flotilla_api::{HostKeyChange, HostKeyView, PasswordMarker, Vault, VaultError};
use flotilla_auth::algorithms::RSA_RISK;
use flotilla_cluster::{Cluster, floor, new_request_id, voter_notes};
use flotilla_model::command::{AdmitNode, NewNode, PutSecret, ResealSecrets};
use flotilla_model::level::FEATURE_LEVEL;
use flotilla_model::{Command, CommandId, CommandOutput, MembershipRefusal, NodeId, Refusal, level_of};
use flotilla_raft::roster::{Voucher, voucher_message};
use flotilla_raft::{Handle, JOIN_VERSION, JoinHandler, JoinRequest, JoinResponse, JoinSecret, Welcome, pki};
use flotilla_ssh::KeyType;
use sha2::{Digest, Sha256};

pub use self::join_policy::JoinPolicy;
use crate::bootstrap::{CA_KEY, HOST_KEYS, parse_host_keys};
use crate::identity::Identity;
use crate::secrets::{Keyring, new_cluster_key};

/// The maximum clock skew of a joining node, so that all nodes agree on certificate validity and expiry dates.
const MAX_CLOCK_SKEW_MS: u64 = 5 * 60 * 1_000;
/// The timeout for sending a new cluster key to the other nodes. A node that does not receive the key in time fetches
/// it later.
const OFFER_TIMEOUT: Duration = Duration::from_secs(3);
const ADMIT_TIMEOUT: Duration = Duration::from_secs(12);

/// Admits new nodes, issues their certificates, and encrypts the cluster's secrets.
pub struct ClusterAuthority {
    pub handle: Handle,
    pub identity: Arc<Identity>,
    pub keyring: Arc<Keyring>,
    pub certificate_life: Duration,
    pub ca_fingerprint: [u8; 32],
    /// The rules of the `[join]` section, if the node has one.
    pub join_policy: Option<JoinPolicy>,
}

pub fn wall_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
}

impl ClusterAuthority {
    /// Returns the certificate and private key of the cluster's CA. The key is read from the replicated state and
    /// decrypted.
    pub fn authority(&self) -> Result<pki::Identity> {
        let state = self.handle.state();
        let secret = state.secret(CA_KEY).context("the CA key is not in the log yet")?;
        let key = self.keyring.open(&self.identity.member.cluster_id, CA_KEY, &secret.sealed)?;
        let key_pem = String::from_utf8(key).context("the CA key is not UTF-8")?;
        Ok(pki::Identity { certificate_pem: self.identity.ca_pem.clone(), key_pem })
    }

    fn certify(&self, node: NodeId, public_key: &[u8], names: &[String]) -> Result<String> {
        let cluster_id = &self.identity.member.cluster_id;
        Ok(pki::certify(&self.authority()?, cluster_id, node.0, public_key, self.certificate_life, names)?)
    }

    /// Issues a new certificate for this node, stores it, and starts using it. The certificate keeps the node's key,
    /// and covers the addresses and DNS names in `names`.
    pub fn renew_own(&self, names: &[String]) -> Result<()> {
        let public_key = pki::public_key(&self.identity.key_pem)?;
        let certificate = self.certify(self.handle.node(), &public_key, names)?;
        self.identity.store_certificate(&certificate)?;
        self.handle.replace_certificate(&certificate).map_err(anyhow::Error::msg)
    }

    fn check(&self, request: &JoinRequest) -> Result<(), String> {
        if request.version != JOIN_VERSION {
            return Err(format!(
                "this cluster speaks version {JOIN_VERSION} of the join call, not {}: use its program's version ({})",
                request.version,
                env!("CARGO_PKG_VERSION")
            ));
        }
        let here = wall_ms();
        if request.wall_ms.abs_diff(here) > MAX_CLOCK_SKEW_MS {
            let seconds = request.wall_ms.abs_diff(here) / 1_000;
            let way = if request.wall_ms > here { "ahead of" } else { "behind" };
            return Err(format!(
                "this machine's clock is {seconds} s {way} the cluster's: set it (NTP) and run the same command again"
            ));
        }
        Ok(())
    }

    /// Checks that the request's join token exists, without writing to the Raft log. Joining nodes are unauthenticated,
    /// so a wrong token must not be able to grow the log.
    async fn known_token(&self, request: &JoinRequest) -> Result<(), JoinResponse> {
        let own = &self.identity.member.cluster_id;
        if request.cluster_id != *own {
            let why = format!("the token is of cluster {}, this is cluster {own}", request.cluster_id);
            return Err(JoinResponse::Refused { why, again: false });
        }

        let hash: [u8; 32] = Sha256::digest(&request.secret).into();
        let known = || {
            let state = self.handle.state();
            state.settings().is_some_and(|settings| settings.join_tokens.iter().any(|token| token.hash == hash))
        };
        if known() {
            return Ok(());
        }
        if let Err(error) = self.handle.refusal_barrier(ADMIT_TIMEOUT).await {
            return Err(JoinResponse::Refused {
                why: format!("{error}; the same token may be tried again"),
                again: true,
            });
        }
        if known() {
            return Ok(());
        }
        Err(JoinResponse::Refused { why: Refusal::from(MembershipRefusal::UnknownToken).to_string(), again: false })
    }

    /// Refuses a program that could not read the cluster's log.
    async fn check_level(&self, request: &JoinRequest) -> Result<(), JoinResponse> {
        let offered = level_of(&request.program);
        if offered >= FEATURE_LEVEL {
            return Ok(());
        }

        // This node may not have applied the latest rise yet.
        if let Err(error) = self.handle.barrier(ADMIT_TIMEOUT).await {
            let why = format!("{error}; the join may be tried again");
            return Err(JoinResponse::Refused { why, again: true });
        }

        // A level that all members support is about to be the cluster's.
        let state = self.handle.state();
        let needed = state.nodes().map(|node| node.known_level()).min().unwrap_or_default().max(state.feature_level());
        if offered >= needed {
            return Ok(());
        }

        let why = format!(
            "the cluster needs feature level {needed}, which this machine's program lacks: \
             install the cluster's version ({}) and run the same command again",
            env!("CARGO_PKG_VERSION")
        );
        Err(JoinResponse::Refused { why, again: false })
    }

    async fn with_token(&self, request: &JoinRequest) -> Result<Welcome, JoinResponse> {
        self.check(request).map_err(|why| JoinResponse::Refused { why, again: false })?;
        self.known_token(request).await?;

        let command = AdmitNode { token_hash: Sha256::digest(&request.secret).into(), node: new_node(request) };
        self.admit(request, Command::AdmitNode(command), &actor(request)).await
    }

    async fn with_secret(&self, request: &JoinRequest, from: SocketAddr) -> Result<Welcome, JoinResponse> {
        self.check(request).map_err(|why| JoinResponse::Refused { why, again: false })?;

        let later = |why| JoinResponse::Refused { why, again: true };
        let policy = self.join_policy.as_ref().ok_or_else(|| later("that node has no join secret".to_owned()))?;
        let node = new_node(request);
        policy.check_name(&node, &self.handle.state()).await.map_err(later)?;

        // A member that lags would not know of the removal yet.
        self.handle.barrier(ADMIT_TIMEOUT).await.map_err(|error| later(error.to_string()))?;
        if self.is_secret_retired().await.map_err(|error| later(format!("{error:#}")))? {
            return Err(later("a removed node knows this join secret: give every node a new one".to_owned()));
        }

        let actor = format!("{} with the secret from {}", actor(request), from.ip().to_canonical());
        self.admit(request, Command::AdmitWithSecret(node), &actor).await
    }

    async fn admit(&self, request: &JoinRequest, command: Command, actor: &str) -> Result<Welcome, JoinResponse> {
        let later = |why| JoinResponse::Refused { why, again: true };
        if let Some(obstacle) = floor::obstacle(&self.handle.state()) {
            return Err(later(obstacle));
        }
        self.check_level(request).await?;
        if let Some(policy) = &self.join_policy {
            policy.check_markers(&self.handle.state()).map_err(later)?;
        }

        let node = self.submit_admission(command, actor).await?;
        self.welcome(node, request).map_err(|error| later(format!("{error:#}")))
    }

    async fn submit_admission(&self, command: Command, actor: &str) -> Result<NodeId, JoinResponse> {
        let id = CommandId::Request(new_request_id());
        let submitted = self.handle.submit(id, actor, command, ADMIT_TIMEOUT).await;
        let again = |why: String| JoinResponse::Refused { why, again: true };
        match submitted.map_err(|error| again(format!("{error}; the join may be tried again")))?.reply {
            Ok(CommandOutput::Admitted { node }) => Ok(node),
            Ok(other) => Err(again(format!("an unexpected answer: {other:?}"))),
            Err(refusal) => Err(JoinResponse::Refused { why: refusal.to_string(), again: false }),
        }
    }

    fn welcome(&self, node: NodeId, request: &JoinRequest) -> Result<Welcome> {
        let message = voucher_message(&self.identity.member.cluster_id, node, &request.public_key);
        let signature = pki::sign(&self.identity.key_pem, &message)?;
        let status = self.handle.status();
        Ok(Welcome {
            node,
            certificate_pem: self.certify(node, &request.public_key, &[])?,
            ca_pem: self.identity.ca_pem.clone(),
            cluster_key: self.keyring.text(),
            roster: flotilla_raft::roster::Roster::clone(&self.handle.roster()),
            voucher: Voucher { by: self.handle.node(), signature },
            notes: after_join(status.voters.len(), self.handle.state().nodes().filter(|row| !row.leaving).count()),
        })
    }
}

fn new_node(request: &JoinRequest) -> NewNode {
    NewNode {
        public_key: request.public_key.clone(),
        name: request.name.clone(),
        peer_address: request.peer_address.clone(),
        admin_address: request.admin_address.clone(),
        sftp_address: request.sftp_address.clone(),
    }
}

fn actor(request: &JoinRequest) -> String {
    format!("join of {}", request.name.chars().take(64).collect::<String>())
}

fn response(admitted: Result<Welcome, JoinResponse>) -> JoinResponse {
    match admitted {
        Ok(welcome) => JoinResponse::Welcome(Box::new(welcome)),
        Err(refused) => refused,
    }
}

/// Returns advice for the operator after a node has joined. There is advice only if the cluster now has an odd number
/// of voters and exactly one non-voting node.
///
/// `nodes` already counts the joining node. `voters` comes from Raft's membership, which is updated slightly later.
fn after_join(voters: usize, nodes: usize) -> Vec<String> {
    match (voters % 2, nodes.saturating_sub(voters)) {
        (1, 1) => voter_notes(voters, 1),
        _ => Vec::new(),
    }
}

#[async_trait]
impl JoinHandler for ClusterAuthority {
    async fn join(&self, request: JoinRequest) -> JoinResponse {
        response(self.with_token(&request).await)
    }

    async fn join_secret(&self) -> Option<JoinSecret> {
        self.join_policy.as_ref()?.secret().await
    }

    async fn join_with_secret(&self, request: JoinRequest, from: SocketAddr) -> JoinResponse {
        response(self.with_secret(&request, from).await)
    }

    fn store_key(&self, key: &str) -> std::io::Result<()> {
        self.keyring.add(key).map_err(|error| std::io::Error::other(format!("{error:#}")))
    }

    fn keys(&self) -> String {
        self.keyring.text()
    }
}

impl ClusterAuthority {
    fn opened_host_keys(&self) -> Result<(u64, flotilla_ssh::HostKeys)> {
        let state = self.handle.state();
        let secret = state.secret(HOST_KEYS).context("the cluster has no host keys yet")?;
        let plain = self.keyring.open(&self.identity.member.cluster_id, HOST_KEYS, &secret.sealed)?;
        Ok((secret.revision, parse_host_keys(&plain)?))
    }

    fn make_host_keys(&self, change: &HostKeyChange) -> Result<(Command, Vec<HostKeyView>)> {
        let (revision, present) = self.opened_host_keys()?;
        let made = match change {
            HostKeyChange::Rotate => flotilla_ssh::generate_host_keys()?,
            HostKeyChange::Import(imported) => {
                let keys = flotilla_ssh::HostKeys::parse(imported.private_keys.iter().map(|key| key.expose()))?;
                let keys = keys.one_per_type()?;
                ensure!(
                    imported.allow_rsa || !keys.has_rsa(),
                    "{RSA_RISK}. Leave the key out, or pass --allow-rsa if a client needs it"
                );
                if imported.only { keys } else { keys.with_missing_types(present) }
            }
            HostKeyChange::Add(names) => {
                let parse =
                    |name| KeyType::parse(name).with_context(|| format!("{name:?} is not ed25519, ecdsa or rsa"));
                present.with_new(&names.iter().map(String::as_str).map(parse).collect::<Result<Vec<_>>>()?)?
            }
            HostKeyChange::Retire(fingerprints) => present.without(fingerprints)?,
        };
        let plain: Vec<u8> = made.export()?.iter().flat_map(|key| key.pem.expose().to_vec()).collect();
        let sealed = self.keyring.seal(&self.identity.member.cluster_id, HOST_KEYS, &plain)?;
        let put = PutSecret { name: HOST_KEYS.into(), expected_revision: Some(revision), sealed };
        Ok((Command::PutSecret(put), host_key_views(&made)))
    }

    async fn distribute_new_key(&self) -> Result<Command> {
        let cluster_id = &self.identity.member.cluster_id;
        let state = self.handle.state();
        let plain = state.secrets().map(|secret| {
            let opened = self.keyring.open(cluster_id, &secret.name, &secret.sealed)?;
            anyhow::Ok((secret.name.clone(), secret.revision, opened))
        });
        let plain = plain.collect::<Result<Vec<_>>>()?;
        let key = new_cluster_key();
        let members = self.handle.roster().members.len();
        let having = self.handle.offer_key(&key, OFFER_TIMEOUT).await.len() + 1;
        ensure!(having > members / 2, "only {having} of {members} members could be given the new cluster key");
        self.keyring.add(&key)?;
        let ring = Keyring::of(&key)?;
        let sealed = plain.into_iter().map(|(name, revision, plain)| {
            let sealed = ring.seal(cluster_id, &name, &plain)?;
            anyhow::Ok((name, revision, sealed))
        });
        Ok(Command::ResealSecrets(ResealSecrets { secrets: sealed.collect::<Result<_>>()? }))
    }
}

/// Returns the algorithm, fingerprint and public key of each host key.
fn host_key_views(keys: &flotilla_ssh::HostKeys) -> Vec<HostKeyView> {
    let both = keys.public_lines().into_iter().zip(keys.fingerprints());
    both.zip(keys.next_flags())
        .map(|((public_key, fingerprint), is_next)| {
            let algorithm = public_key.split(' ').next().unwrap_or_default().to_owned();
            HostKeyView { algorithm, fingerprint, public_key, is_next }
        })
        .collect()
}

#[async_trait]
impl Vault for ClusterAuthority {
    fn ca_fingerprint(&self) -> [u8; 32] {
        self.ca_fingerprint
    }

    fn host_keys(&self) -> Result<Vec<HostKeyView>, VaultError> {
        self.opened_host_keys().map(|(_, keys)| host_key_views(&keys)).map_err(internal)
    }

    fn sealed_key(&self, name: &str, before: Option<&[u8]>) -> Result<Vec<u8>, VaultError> {
        let cluster_id = &self.identity.member.cluster_id;
        let key = before.map_or_else(
            || Ok(rand::random::<[u8; 32]>().into()),
            |sealed| self.keyring.open(cluster_id, name, sealed),
        );
        key.and_then(|key| self.keyring.seal(cluster_id, name, &key)).map_err(internal)
    }

    fn marker(&self, name: &str, sealed_key: &[u8]) -> Result<PasswordMarker, VaultError> {
        let key = self.keyring.open(&self.identity.member.cluster_id, name, sealed_key);
        let key = hmac::Key::new(hmac::HMAC_SHA256, &key.map_err(internal)?);
        Ok(Box::new(move |text| *hmac::sign(&key, text).as_ref().first_chunk().expect("a tag has 32 bytes")))
    }

    fn new_host_keys(&self, change: &HostKeyChange) -> Result<(Command, Vec<HostKeyView>), VaultError> {
        self.make_host_keys(change).map_err(|error| match change {
            HostKeyChange::Rotate => internal(error),
            _ => VaultError::InvalidKeys(format!("{error:#}")),
        })
    }

    async fn rotate_cluster_key(&self) -> Result<Command, VaultError> {
        self.distribute_new_key().await.map_err(internal)
    }

    async fn retire_join_secrets(&self, node: NodeId, is_kept: bool) -> Result<Option<Command>, VaultError> {
        self.secret_retirement(node, is_kept).await.map_err(internal)
    }

    async fn has_retired_join_secret(&self) -> bool {
        self.is_secret_retired().await.unwrap_or(false)
    }
}

fn internal(error: anyhow::Error) -> VaultError {
    VaultError::Internal(format!("{error:#}"))
}
