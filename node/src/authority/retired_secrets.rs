//! Remembers the join secrets that removed nodes know (protocol rule 26.5).

use anyhow::{Context, Result};
use flotilla_cluster::Cluster;
use flotilla_model::command::PutSecret;
use flotilla_model::{Command, LogIndex};
use tokio::task::spawn_blocking;

use super::ClusterAuthority;
use crate::join_secret;

/// The name of the sealed secret that holds their digests, one after the other.
const NAME: &str = "retired-join-secrets";
/// The number of digests that are retained. The oldest makes way.
const MAX_RETIRED: usize = 256;

/// This node's join secret, beside those that are retired.
struct Digests {
    own: Vec<u8>,
    retired: Vec<u8>,
    /// 0 before the first removal.
    revision: LogIndex,
}

impl Digests {
    fn is_retired(&self) -> bool {
        self.retired.chunks(self.own.len()).any(|digest| digest == self.own)
    }
}

impl ClusterAuthority {
    pub(super) async fn is_secret_retired(&self) -> Result<bool> {
        Ok(self.digests().await?.is_some_and(|digests| digests.is_retired()))
    }

    pub(super) async fn secret_retirement(&self) -> Result<Option<Command>> {
        let digests = self.digests().await.context("the join secret cannot be retired")?;
        let Some(Digests { own, retired, revision }) = digests.filter(|digests| !digests.is_retired()) else {
            return Ok(None);
        };

        let oldest = retired.len().saturating_sub((MAX_RETIRED - 1) * own.len());
        let sealed = self.keyring.seal(&self.identity.member.cluster_id, NAME, &[&retired[oldest..], &own].concat())?;
        Ok(Some(Command::PutSecret(PutSecret { name: NAME.into(), expected_revision: Some(revision), sealed })))
    }

    /// Returns `None` if the node has no join secret.
    async fn digests(&self) -> Result<Option<Digests>> {
        let Some(file) = self.join_policy.as_ref().and_then(|policy| policy.section.secret_file.clone()) else {
            return Ok(None);
        };
        let own = spawn_blocking(move || join_secret::read(&file)).await??.digest();

        let state = self.handle.state();
        let Some(stored) = state.secret(NAME) else {
            return Ok(Some(Digests { own, retired: Vec::new(), revision: 0 }));
        };
        let retired = self.keyring.open(&self.identity.member.cluster_id, NAME, &stored.sealed)?;
        Ok(Some(Digests { own, retired, revision: stored.revision }))
    }
}
