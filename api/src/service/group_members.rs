//! Tries a change of a group on its members first, and answers only once all of them have it (protocol section 18).

use std::time::Duration;

use flotilla_model::command::Put;
use flotilla_model::{Command, GroupSpec, Name, NodeId, RequestId, State, WallTime};

use super::{AppliedChange, Service, foreign_homes, request_context, wall_ms};
use crate::error::{ApiError, Code};

/// How long a request waits for the members. The leader finishes the update after that.
const UPDATE_TIMEOUT: Duration = Duration::from_secs(120);

/// Refuses a change of a group that no longer fits a member.
pub(super) async fn try_on_members(state: &State, put: Put<GroupSpec>) -> Result<(), ApiError> {
    let state = state.clone();
    let tried = tokio::task::spawn_blocking(move || state.try_group(&put, WallTime(wall_ms()))).await;
    Ok(tried.map_err(|error| ApiError::new(Code::Internal, error.to_string()))??)
}

impl Service {
    /// Tries `command` on the members, if it changes a group. A retry is not tried, because the log answers it.
    pub(super) async fn try_new_request(&self, id: Option<RequestId>, command: &Command) -> Result<(), ApiError> {
        let Command::PutGroup(put) = command else { return Ok(()) };
        let state = self.state(false).await?;
        if id.is_some_and(|id| state.answer_of(id).is_some() || state.has_forgotten(id)) {
            return Ok(());
        }
        try_on_members(&state, put.clone()).await
    }

    /// Waits for the members, if `command` has changed a group.
    pub(super) async fn reach_members(
        &self,
        command: &Command,
        changed: AppliedChange,
    ) -> Result<AppliedChange, ApiError> {
        let Command::PutGroup(put) = command else { return Ok(changed) };
        let unconfirmed = self.await_group(&put.name).await.map_err(|error| changed.error_after(error))?;
        let (state, group) = (self.local_state(), put.name.clone());
        if let Ok(Some(text)) =
            tokio::task::spawn_blocking(move || foreign_homes::warning_for_group(&state, &group)).await
        {
            request_context::warn(text);
        }
        Ok(AppliedChange { unconfirmed, ..changed })
    }

    /// Waits until all members have a group's latest change. Returns the nodes that have not confirmed its cuts.
    pub(crate) async fn await_group(&self, group: &Name) -> Result<Vec<NodeId>, ApiError> {
        let actor = format!("node {}", self.cluster.node());
        let updating = flotilla_cluster::groups::update_members(&*self.cluster, group, &actor);
        let Ok(Ok(())) = tokio::time::timeout(request_context::cap_timeout(UPDATE_TIMEOUT), updating).await else {
            let text = format!(
                "group {group} is saved, but some members lack the change so far: repeat the request to wait for them"
            );
            return Err(ApiError::new(Code::Unavailable, text));
        };
        let state = self.local_state();
        Ok(self.unconfirmed_by(&Vec::from_iter(state.nodes_to_confirm_group(group)), state.applied_index()).await)
    }
}
