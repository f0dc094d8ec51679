//! Tries a change of a group on its members first, and answers only once all of them have it (protocol section 18).

use std::sync::Arc;
use std::time::Duration;

use flotilla_model::command::{Put, UpdateUser};
use flotilla_model::{Command, GroupSpec, LogIndex, Name, NodeId, RequestId, State, User, UserPatch, WallTime};

use super::foreign_homes;
use super::preview::Subject;
use crate::clock::wall_ms;
use crate::error::{ApiError, Code};
use crate::service::request::request_context;
use crate::service::request::retry::{TRIES, is_mismatch};
use crate::service::{AppliedChange, Caller, Service};

/// How long a request waits for the members. The leader finishes the update after that.
const UPDATE_TIMEOUT: Duration = Duration::from_secs(120);

/// Returns the state in which all members have a change of a group. Fails if the change no longer fits a member.
pub(crate) async fn try_on_members(state: &State, put: Put<GroupSpec>) -> Result<State, ApiError> {
    let state = state.clone();
    let tried = tokio::task::spawn_blocking(move || state.try_group(&put, WallTime(wall_ms()))).await;
    Ok(tried.map_err(|error| ApiError::new(Code::Internal, error.to_string()))??)
}

/// Warns of members who are locked out.
pub(super) async fn warn_of_members(state: &State, group: &Name) {
    let (state, group) = (state.clone(), group.clone());
    let warnings = tokio::task::spawn_blocking(move || foreign_homes::lockout_warning(&state, &group)).await;
    warnings.into_iter().flatten().for_each(request_context::warn);
}

impl Service {
    /// Tries `command` on the members, if it changes a group. A retry is not tried, because the log answers it.
    pub(in crate::service) async fn try_new_request(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        command: &Command,
    ) -> Result<(), ApiError> {
        let Command::PutGroup(put) = command else { return Ok(()) };
        let state = self.state(false).await?;
        if id.is_some_and(|id| state.answer_of(id).is_some() || state.has_forgotten(id)) {
            return Ok(());
        }

        let after = try_on_members(&state, put.clone()).await?;
        // A dump must load as it was made.
        if caller.in_bulk {
            return Ok(());
        }
        self.check_direct_uploads(&state, &after, &Subject::Group(put.name.clone()))
    }

    /// Waits for the members, if `command` has changed a group.
    pub(in crate::service) async fn reach_members(
        &self,
        command: &Command,
        changed: AppliedChange,
    ) -> Result<AppliedChange, ApiError> {
        let Command::PutGroup(put) = command else { return Ok(changed) };
        let unconfirmed = self.await_group(&put.name).await.map_err(|error| changed.error_after(error))?;
        warn_of_members(&self.local_state(), &put.name).await;
        Ok(AppliedChange { unconfirmed, ..changed })
    }

    /// Takes tenants' users out of a group that is about to be deleted, if it has no effect on any of its members.
    pub(super) async fn drop_idle_members(
        &self,
        caller: &Caller,
        group: &Name,
        expected: Option<LogIndex>,
    ) -> Result<(), ApiError> {
        for _ in 0..TRIES {
            let state = self.state(false).await?;
            let updates = idle_departures(&state, group, expected);
            if updates.is_empty() {
                break;
            }
            for update in updates {
                let done = self.change(caller, None, update).await;
                if !is_mismatch(&done) {
                    done?;
                }
            }
            request_context::warn(format!("group {group} had no effect on its members, and they have left it"));
        }
        Ok(())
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

/// Returns the commands that take all members out of a group, if it has no effect on any of them.
pub(super) fn idle_departures(state: &State, group: &Name, expected: Option<LogIndex>) -> Vec<Command> {
    let row = state.record::<GroupSpec>(group).filter(|row| expected.is_none_or(|it| it == row.revision));
    let leave = |user: Arc<User>| {
        let groups = Some(user.groups.iter().filter(|one| one.group != *group).cloned().collect());
        let (username, patch) = (user.username.clone(), UserPatch { groups, ..UserPatch::default() });
        Command::UpdateUser(UpdateUser { username, expected_revision: Some(user.revision), patch })
    };
    row.and_then(|_| state.idle_members(group)).into_iter().flatten().map(leave).collect()
}
