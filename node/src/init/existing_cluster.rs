//! `flotilla init --if-new`: looks for any sign of a cluster before a second one is created (protocol rule 26.3).

use std::time::Duration;

use anyhow::{Context, Result, bail};
use flotilla_raft::{Presence, find_node};
use flotilla_vfs::Storage;
use tokio::time::timeout;

use super::contacts;
use crate::config::Config;
use crate::stores::Stores;

const STORAGE_TIMEOUT: Duration = Duration::from_secs(30);

/// What the operator can do if no node of the cluster is left.
const IF_ALL_ARE_LOST: &str = "If all nodes have lost their data, restore a backup on the first node with \
    `flotilla backup restore`. To start anew without the old users, remove the folder `.flotilla` from the top of each \
    storage instead. See \"All volumes are lost\" in docs/kubernetes.md";

/// Succeeds only if it is known that no cluster uses this configuration. Doubt is a failure.
///
/// An address that cannot be reached is a doubt, so the contacts must be machines that exist. A name that cannot be
/// looked up counts as a stopped node, so IP addresses are safer. A share must be mounted, because an empty mount point
/// has no marker.
pub(super) async fn rule_out(config: &Config) -> Result<()> {
    for contact in config.join.iter().flat_map(|join| &join.contacts) {
        rule_out_node(contact).await?;
    }

    let storages = Stores::new(&config.stores).all(config).map_err(anyhow::Error::msg)?;
    for storage in storages {
        let name = storage.name();
        let cluster = marked_cluster(&*storage).await;
        if let Some(cluster) = cluster.with_context(|| format!("cannot tell whether storage {name} has a marker"))? {
            bail!("storage {name} has the marker of cluster {cluster}. {IF_ALL_ARE_LOST}");
        }
    }
    Ok(())
}

async fn rule_out_node(contact: &str) -> Result<()> {
    // The names of pods and containers exist only while those run, so a failed lookup is the usual case at first.
    let addresses = contacts::addresses(contact).await.unwrap_or_default();

    for address in addresses {
        match find_node(address).await {
            Presence::Absent => {}
            Presence::Running => bail!("a node answers at {contact} ({address})"),
            Presence::Unknown(error) => bail!("cannot tell whether a node runs at {contact} ({address}): {error}"),
        }
    }
    Ok(())
}

/// Returns the id of the cluster that the storage's marker names.
async fn marked_cluster(storage: &dyn Storage) -> Result<Option<String>> {
    let read = async {
        storage.check_bucket().await?;
        storage.read_marker().await
    };
    let marker = timeout(STORAGE_TIMEOUT, read).await.context("it does not answer")??;
    Ok(marker.map(|marker| marker.cluster_id))
}
