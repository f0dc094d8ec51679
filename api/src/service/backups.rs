//! A consistent snapshot of the replicated state, for `flotilla backup save`.

use std::sync::Arc;

use flotilla_model::State;

use super::{Caller, Service};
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
