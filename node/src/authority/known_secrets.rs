//! Remembers which join secrets the members have had, so that a removal can retire them all (protocol rule 26.5).

use std::collections::BTreeSet;

use anyhow::{Context, Result};
use base64::prelude::{BASE64_STANDARD, Engine};
use flotilla_cluster::Cluster;
use flotilla_model::command::PutSecret;
use flotilla_model::{Command, LogIndex, NodeId};
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;

use super::ClusterAuthority;
use crate::bootstrap::CA_KEY;
use crate::join_secret;

/// The name of the sealed secret that holds the list.
const NAME: &str = "join-secrets";
/// The most secrets in the list, and the most nodes for each. The oldest makes way.
const MAX_LISTED: usize = 64;

#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct KnownSecret {
    digest: String,
    is_retired: bool,
    /// The removed nodes that know the secret. An operator may think better of that, and repeat the removal.
    kept_for: BTreeSet<u64>,
}

struct List {
    stored: Vec<KnownSecret>,
    /// 0 before the first write.
    revision: LogIndex,
    /// The digest of this node's join secret, if it has one.
    own: Option<String>,
}

impl List {
    fn with_own(&self) -> Vec<KnownSecret> {
        let mut secrets = self.stored.clone();
        if let Some(digest) = &self.own
            && !secrets.iter().any(|known| known.digest == *digest)
        {
            secrets.push(KnownSecret { digest: digest.clone(), is_retired: false, kept_for: BTreeSet::new() });
        }
        secrets.split_off(secrets.len().saturating_sub(MAX_LISTED))
    }
}

impl ClusterAuthority {
    pub(super) async fn is_secret_retired(&self) -> Result<bool> {
        let list = self.list().await?;
        Ok(list.stored.iter().any(|known| known.is_retired && list.own.as_ref() == Some(&known.digest)))
    }

    /// Returns the command that lists this node's join secret, unless it is listed. Another node may answer a removal.
    pub async fn secret_listing(&self) -> Result<Option<Command>> {
        // The first node takes any secret in the state as the sign that it has finished founding the cluster.
        if self.join_policy.is_none() || self.handle.state().secret(CA_KEY).is_none() {
            return Ok(None);
        }

        let list = self.list().await?;
        self.write(&list, list.with_own())
    }

    pub(super) async fn secret_retirement(&self, node: NodeId, is_kept: bool) -> Result<Option<Command>> {
        let list = self.list().await.context("the join secret cannot be retired")?;
        let is_member = self.handle.state().node(node).is_some_and(|row| !row.leaving);

        // A repeated removal must spare the secrets that came after the first one.
        let mut secrets = list.with_own();
        for known in secrets.iter_mut().filter(|known| !known.is_retired) {
            if is_member {
                known.kept_for.insert(node.0);
            }
            if known.kept_for.len() > MAX_LISTED {
                known.kept_for.pop_first();
            }
            if !is_kept && known.kept_for.contains(&node.0) {
                known.is_retired = true;
                known.kept_for.clear();
            }
        }
        self.write(&list, secrets)
    }

    fn write(&self, before: &List, secrets: Vec<KnownSecret>) -> Result<Option<Command>> {
        if secrets == before.stored {
            return Ok(None);
        }

        let sealed = self.keyring.seal(&self.identity.member.cluster_id, NAME, &serde_json::to_vec(&secrets)?)?;
        Ok(Some(Command::PutSecret(PutSecret { name: NAME.into(), expected_revision: Some(before.revision), sealed })))
    }

    async fn list(&self) -> Result<List> {
        let mut own = None;
        if let Some(file) = self.join_policy.as_ref().and_then(|policy| policy.section.secret_file.clone()) {
            let secret = spawn_blocking(move || join_secret::read(&file)).await??;
            own = Some(BASE64_STANDARD.encode(secret.digest()));
        }

        let state = self.handle.state();
        let Some(row) = state.secret(NAME) else { return Ok(List { stored: Vec::new(), revision: 0, own }) };
        let text = self.keyring.open(&self.identity.member.cluster_id, NAME, &row.sealed)?;
        Ok(List { stored: serde_json::from_slice(&text)?, revision: row.revision, own })
    }
}
