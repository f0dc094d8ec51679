//! One-time setup of a new cluster. The first node stores the SSH host keys, the first admin token and, for
//! `flotilla dev`, a demo user.

#[cfg(test)]
mod tests;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use flotilla_cluster::{Cluster, new_request_id};
use flotilla_model::command::{CreateUser, MakeJoinToken, PutSecret, PutToken};
use flotilla_model::{Command, CommandId, Refusal, Root, StorageName, UserSpec, Username};
use serde::{Deserialize, Serialize};

/// The name of the secret that holds the host keys. Its presence marks the cluster as set up.
pub const HOST_KEYS: &str = "ssh-host-keys";
/// The name of the secret that holds the key of the cluster's CA.
pub const CA_KEY: &str = "ca-key";

/// The lifetime of the join tokens with which `flotilla dev` adds nodes to a new cluster. It uses them within a minute.
const JOIN_TOKEN_MS: u64 = 10 * 60 * 1_000;

/// The timeout for each Raft write or read barrier during cluster setup.
const SUBMIT_TIMEOUT: Duration = Duration::from_secs(60);
/// The delay before a failed read barrier is retried.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The initial tokens, secrets and demo user of a new cluster. `flotilla init` and `flotilla dev` save them as a JSON
/// file in the first node's identity folder.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Bootstrap {
    pub token_name: String,
    /// SHA-256 of the admin token's text, hexadecimal.
    pub token_sha256: String,
    pub demo: Option<DemoUser>,
    /// The hexadecimal SHA-256 hashes of the join tokens with which `flotilla dev` adds the remaining nodes.
    #[serde(default)]
    pub join_tokens: Vec<String>,
    /// The cluster's initial secrets, as pairs of name and hex-encoded ciphertext. They are written to the log in this
    /// order.
    pub secrets: Vec<(String, String)>,
}

/// The demo user of `flotilla dev`.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DemoUser {
    pub username: String,
    pub password_hash: String,
    pub public_key: String,
    pub storage: String,
}

impl Bootstrap {
    fn load(file: &Path) -> Result<Option<Bootstrap>> {
        match std::fs::read_to_string(file) {
            Ok(text) => Ok(Some(serde_json::from_str(&text).with_context(|| file.display().to_string())?)),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error).with_context(|| format!("reading {}", file.display())),
        }
    }

    /// Sets up the cluster from `file`, and then removes the file. Does nothing if the file does not exist.
    ///
    /// Setup may wait for a quorum. Removing the file lets the node restart without waiting again.
    pub async fn apply_once(file: &Path, cluster: &Arc<dyn Cluster>) -> Result<()> {
        let Some(bootstrap) = Bootstrap::load(file)? else { return Ok(()) };
        bootstrap.apply(cluster).await?;
        if let Err(error) = std::fs::remove_file(file) {
            // The next start finds that it was done.
            tracing::warn!(sender = "node", file = %file.display(), error = %error, "not removed");
        }
        Ok(())
    }

    /// Writes the initial tokens, demo user and secrets to the log, unless the cluster is already set up. The host keys
    /// go last, because their presence shows that setup has finished.
    ///
    /// Waits indefinitely for a quorum, because a restarted node cannot otherwise know whether its earlier setup
    /// finished.
    async fn apply(&self, cluster: &Arc<dyn Cluster>) -> Result<()> {
        let mut applied = cluster.applied();
        loop {
            if cluster.state().secret(HOST_KEYS).is_some() {
                return Ok(());
            }
            if cluster.state().is_below_floor() {
                applied.changed().await.context("consensus ended")?;
            } else if cluster.barrier(SUBMIT_TIMEOUT).await.is_ok() {
                break;
            } else {
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
        if cluster.state().secret(HOST_KEYS).is_some() {
            return Ok(());
        }
        let hash = parse_sha256(&self.token_sha256).context("token_sha256: expected 64 hexadecimal digits")?;
        let token = PutToken {
            name: self.token_name.clone(),
            hash,
            permissions: vec!["*".into()],
            expires_at: 0,
            replace: true,
        };
        submit(cluster, Command::PutToken(token)).await?;
        if let Some(demo) = &self.demo {
            submit(cluster, Command::CreateUser(demo.command()?)).await?;
        }
        for hash in &self.join_tokens {
            let hash = parse_sha256(hash).context("join_tokens: expected 64 hexadecimal digits")?;
            submit(cluster, Command::MakeJoinToken(MakeJoinToken { hash, life_ms: JOIN_TOKEN_MS })).await?;
        }
        for (name, sealed) in &self.secrets {
            let sealed = parse_hex(sealed).with_context(|| format!("secrets: {name} is not hexadecimal"))?;
            let put = PutSecret { name: name.clone(), expected_revision: Some(0), sealed };
            submit(cluster, Command::PutSecret(put)).await?;
        }
        Ok(())
    }
}

impl DemoUser {
    fn command(&self) -> Result<CreateUser> {
        let spec = UserSpec {
            password_hash: Some(self.password_hash.clone()),
            public_keys: vec![self.public_key.clone()],
            description: "made by flotilla dev".into(),
            ..UserSpec::new(Root::new(StorageName::parse(&self.storage)?, &self.username)?)
        };
        Ok(CreateUser { username: Username::parse(&self.username)?, spec })
    }
}

async fn submit(cluster: &Arc<dyn Cluster>, command: Command) -> Result<()> {
    let submitted = cluster.submit(CommandId::Request(new_request_id()), "bootstrap", command, SUBMIT_TIMEOUT).await?;
    match submitted.reply {
        Ok(_) | Err(Refusal::UserExists { .. } | Refusal::NameExists { .. } | Refusal::RevisionMismatch { .. }) => {
            Ok(())
        }
        Err(refusal) => bail!("setting the cluster up: {refusal}"),
    }
}

/// Generates SSH host keys and returns them as concatenated, unencrypted OpenSSH private keys.
pub fn new_host_keys() -> Result<Vec<u8>> {
    Ok(flotilla_ssh::generate_host_keys()?.export()?.iter().flat_map(|key| key.pem.expose().to_vec()).collect())
}

/// Parses the decrypted SSH host keys. `bytes` holds concatenated OpenSSH private keys.
pub fn parse_host_keys(bytes: &[u8]) -> Result<flotilla_ssh::HostKeys> {
    let text = std::str::from_utf8(bytes).context("host keys are not text")?;
    let pems = text.split_inclusive("-----END OPENSSH PRIVATE KEY-----\n").filter(|pem| !pem.trim().is_empty());
    Ok(flotilla_ssh::HostKeys::parse(pems)?)
}

fn parse_sha256(text: &str) -> Option<[u8; 32]> {
    parse_hex(text)?.try_into().ok()
}

fn parse_hex(text: &str) -> Option<Vec<u8>> {
    let pairs = (0..text.len()).step_by(2);
    pairs.map(|at| text.get(at..at + 2).and_then(|pair| u8::from_str_radix(pair, 16).ok())).collect()
}
