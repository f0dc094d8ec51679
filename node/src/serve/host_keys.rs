//! Reads the SSH host keys from the replicated state, so that all nodes present the same keys to clients.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use flotilla_cluster::Cluster;
use flotilla_raft::Handle;

use crate::bootstrap::{HOST_KEYS, parse_host_keys};
use crate::secrets::Keyring;

/// The timeout for fetching the cluster's encryption keys from another node, when this node cannot decrypt the host
/// keys.
const FETCH_TIMEOUT: Duration = Duration::from_secs(2);

/// Waits until the cluster has SSH host keys, and returns them decrypted, with their revision number. The revision is
/// read first, so it may be older than the keys but never newer.
pub(super) async fn wait_host_keys(
    handle: &Handle,
    keyring: &Keyring,
    cluster_id: &str,
) -> Result<(Vec<u8>, Option<u64>)> {
    let mut applied = handle.applied();
    loop {
        let revision = host_keys_revision(handle);
        if let Some(keys) = open_secret(handle, keyring, cluster_id, HOST_KEYS).await? {
            return Ok((keys, revision));
        }
        applied.changed().await.context("consensus ended")?;
    }
}

fn host_keys_revision(handle: &Handle) -> Option<u64> {
    handle.state().secret(HOST_KEYS).map(|secret| secret.revision)
}

/// Passes each change of the host keys to the SSH server, which uses them from its next connection on.
pub(super) async fn follow_host_keys(
    handle: Handle,
    keyring: Arc<Keyring>,
    cluster_id: String,
    ssh: flotilla_ssh::Handle,
    mut current: Option<u64>,
) {
    let (mut applied, mut administered) = (handle.applied(), handle.administered());
    // A node that catches up may have applied newer keys since its first read.
    applied.mark_changed();
    loop {
        // Keys that could not be read yet are tried again after every entry.
        let changes = if host_keys_revision(&handle) == current { &mut administered } else { &mut applied };
        if changes.changed().await.is_err() {
            return;
        }
        let revision = host_keys_revision(&handle);
        if revision == current {
            continue;
        }
        let opened = open_secret(&handle, &keyring, &cluster_id, HOST_KEYS).await;
        match opened.and_then(|keys| keys.map(|keys| parse_host_keys(&keys)).transpose()) {
            Ok(Some(keys)) => {
                ssh.replace_host_keys(&keys);
                current = revision;
                tracing::info!(sender = "node", "host keys replaced");
            }
            Ok(None) => {}
            Err(error) => tracing::error!(sender = "node", error = format!("{error:#}"), "host keys cannot be read"),
        }
    }
}

/// Decrypts the named secret in the replicated state. If this node missed a rotation of the cluster key, fetches the
/// new key from the other members.
///
/// Returns `None` if the secret does not exist yet, or if it cannot be decrypted while this node is still catching up
/// with the log.
async fn open_secret(handle: &Handle, keyring: &Keyring, cluster_id: &str, name: &str) -> Result<Option<Vec<u8>>> {
    let Some(secret) = handle.state().secret(name).cloned() else { return Ok(None) };
    if let Ok(plain) = keyring.open(cluster_id, name, &secret.sealed) {
        return Ok(Some(plain));
    }
    if !handle.status().caught_up {
        return Ok(None);
    }
    for keys in handle.fetch_keys(FETCH_TIMEOUT).await {
        keys.lines().try_for_each(|key| keyring.add(key))?;
    }
    keyring.open(cluster_id, name, &secret.sealed).map(Some).context(
        "no reachable member has the cluster key either; \
         if this node's cluster.key was damaged, remove the node and join it again",
    )
}
