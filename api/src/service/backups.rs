//! A consistent snapshot of the replicated state, for backups.

use std::sync::Arc;

use flotilla_model::State;
use flotilla_proto::admin::v1;

use super::{Caller, Service, wall_ms};
use crate::access::Verb;
use crate::error::ApiError;

impl Service {
    /// Returns a snapshot of the replicated state to back up. It includes every change acknowledged before this call.
    pub async fn backup(&self, caller: &Caller) -> Result<Arc<State>, ApiError> {
        caller.authorize(Verb::SaveBackup)?;
        let state = self.state(false).await?;
        tracing::info!(
            sender = "backup",
            caller = caller.name,
            log_index = state.applied_index(),
            "a backup was begun"
        );
        Ok(state)
    }
}

/// Describes a backup of `state` that is taken now.
pub(crate) fn manifest(state: &State) -> v1::BackupManifest {
    v1::BackupManifest {
        cluster_id: state.settings().map(|settings| settings.cluster_id.clone()).unwrap_or_default(),
        log_index: state.applied_index(),
        state_hash: state.hash().to_vec(),
        saved_at: wall_ms(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        users: state.user_count() as u64,
        secrets: state.secrets().map(|secret| secret.name.clone()).collect(),
    }
}
