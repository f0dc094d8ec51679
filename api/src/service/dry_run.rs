//! Dry runs. They apply the real command to a clone of the state, so they have no rules of their own.

mod access;
mod mounts;
mod rules;

use flotilla_model::command::{UpdateUser, UserChange};
use flotilla_model::{
    Command, CommandId, Entry, Envelope, LogIndex, Referrer, Refusal, SessionId, State, UserPatch, Username, WallTime,
};
use flotilla_proto::admin::v1;

pub use self::access::{AccessAnswer, AccessQuestion, Finding, operations};
use super::filesystem::WithSecret;
use super::mounts::{mounts_of, take_quotas};
use super::users::{MAX_PAGE, keep_role};
use super::{Caller, Service, request_context, retention_changes, unsupported, wall_ms};
use crate::access::Verb;
use crate::error::ApiError;

/// What a change of a user would do to its sessions and files.
#[derive(Clone, Debug)]
pub struct UpdatePreview {
    pub log_index: LogIndex,
    /// The number of the user's sessions, without those that are ending already.
    pub open_sessions: usize,
    /// The number of those that the change would end.
    pub ending_sessions: usize,
    /// The first [`MAX_PAGE`] sessions that would end.
    pub session_ids: Vec<SessionId>,
    /// What a retention run would remove afterwards, if the change concerns that.
    pub retention: Option<v1::PreviewRetentionRunResponse>,
    pub warnings: Vec<String>,
}

impl From<UpdatePreview> for v1::UpdatePreview {
    fn from(preview: UpdatePreview) -> Self {
        v1::UpdatePreview {
            open_sessions: preview.open_sessions as u64,
            ending_sessions: preview.ending_sessions as u64,
            session_ids: preview.session_ids.iter().map(ToString::to_string).collect(),
            log_index: preview.log_index,
            retention: preview.retention,
            warnings: preview.warnings,
        }
    }
}

impl Service {
    /// Returns what [`Service::update_user`] would do now, or its refusal. Nothing is changed, and a new
    /// store is not contacted.
    pub async fn preview_update(
        &self,
        caller: &Caller,
        username: Username,
        expected_revision: Option<LogIndex>,
        WithSecret { record: mut patch, sealed }: WithSecret<UserPatch>,
    ) -> Result<UpdatePreview, ApiError> {
        caller.authorize(Verb::UpdateUser)?;
        patch.role.as_mut().map_or(Ok(()), |role| keep_role(caller, role))?;
        let before = self.state(false).await?;
        self.refuse_unused_password(caller, &username, &patch)?;
        let mut change = UserChange::Update(UpdateUser { username: username.clone(), expected_revision, patch });
        unsupported::check_change(&before, &change)?;
        let (owner, mounts) = (Referrer::User(username.clone()), take_quotas(mounts_of(&mut change)));
        let command = self.user_command(caller, change, sealed).await?;
        command.needs_level().map_or(Ok(()), |(level, what)| self.require_feature_level(level, what))?;
        let (_, mut prepared) = self.plan_folders(caller, &before, &owner, &mounts)?;
        for release in self.releases(&command).await {
            prepared = apply_to_clone(&prepared, CommandId::Unnumbered, release).unwrap_or(prepared);
        }
        let after = apply_to_clone(&prepared, CommandId::Unnumbered, command)?;
        let retention = self.preview_removals(&before, &after, &username).await;

        let is_open = |state: &State, id| state.session(id).is_some_and(|row| state.session_cut(row).is_none());
        let open = Vec::from_iter(before.user_sessions(&username).map(|row| row.id).filter(|id| is_open(&before, *id)));
        let ending = open.iter().copied().filter(|id| !is_open(&after, *id));
        Ok(UpdatePreview {
            log_index: before.applied_index(),
            open_sessions: open.len(),
            ending_sessions: ending.clone().count(),
            session_ids: ending.take(MAX_PAGE).collect(),
            retention,
            warnings: request_context::warnings(),
        })
    }

    /// Lists what a run would remove after a change, unless the user's rules and their places stay the same.
    async fn preview_removals(
        &self,
        before: &State,
        after: &State,
        username: &Username,
    ) -> Option<v1::PreviewRetentionRunResponse> {
        let (was, is) = (before.user(username)?, after.user(username)?);
        retention_changes::warn_of_user(after, was, Some(is));
        let is_same = was.rules.retention == is.rules.retention && was.rules.mounts == is.rules.mounts;
        if !is.has_retention() || is_same && was.home == is.home && was.has_retention() {
            return None;
        }
        let failed = |error: ApiError| v1::PreviewRetentionRunResponse { error: error.message, ..Default::default() };
        Some(self.expired_files(before, is.clone()).await.unwrap_or_else(failed))
    }
}

/// Returns the state that `command` would lead to. A clone is cheap, because it shares the tables' rows.
pub(super) fn apply_to_clone(state: &State, id: CommandId, command: Command) -> Result<State, Refusal> {
    command.check_bounds()?;
    let commands = vec![Envelope { id, actor: "dry run".into(), command }];
    let entry = Entry { time: state.time(), wall: WallTime(wall_ms()), commands };
    let mut clone = state.clone();
    clone.apply(state.applied_index() + 1, &entry).replies.pop().transpose()?;
    Ok(clone)
}
