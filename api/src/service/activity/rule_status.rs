//! Reads and sets the usage of transfer quotas, and starts, previews and reports retention runs.

use std::sync::Arc;
use std::time::Duration;

use flotilla_archive::text;
use flotilla_auth::name;
use flotilla_model::RetentionStage::{Finished, Open};
use flotilla_model::command::{RulesCommand, RulesStep, UpdateUser, UserChange};
use flotilla_model::{
    Command, REMOVALS_STOPPED, RequestId, Retention, RetentionCounts, Rule, State, TransferQuota, Transferred, User,
    UserPatch, WallTime,
};
use flotilla_proto::admin::v1;
use flotilla_session::VPath;

use crate::access::Verb;
use crate::clock::wall_ms;
use crate::error::{ApiError, Code};
use crate::service::request::request_context;
use crate::service::{AppliedChange, Caller, Service};

const PREVIEW_TIMEOUT: Duration = Duration::from_secs(20);

impl Service {
    /// Sets a user's transfer counters, or adds to them.
    pub async fn set_transfer_usage(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        username: &str,
        bytes: Transferred,
        adds: bool,
    ) -> Result<AppliedChange, ApiError> {
        self.submit_rules_step(caller, id, username, RulesStep::SetTransferred { bytes, adds }).await
    }

    /// Opens a retention run, unless one is open.
    pub async fn start_retention(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        username: &str,
    ) -> Result<AppliedChange, ApiError> {
        self.submit_rules_step(caller, id, username, RulesStep::RequestRetention).await
    }

    async fn submit_rules_step(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        username: &str,
        step: RulesStep,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::UpdateUser)?;
        let command = RulesCommand { username: name::username(username)?, role: caller.role.clone(), step };
        self.change(caller, id, Command::Rules(command)).await
    }

    /// Lists what a retention run would remove now.
    pub async fn preview_retention(
        &self,
        caller: &Caller,
        request: &v1::PreviewRetentionRunRequest,
    ) -> Result<v1::PreviewRetentionRunResponse, ApiError> {
        caller.authorize(Verb::UpdateUser)?;
        let (state, mut user) = self.find(caller, &request.username, false).await?;
        if !request.path.is_empty() || request.hours > 0 {
            let after = self.try_user_change(caller, &state, rule_change(&user, request)?, None).await?;
            user = after.user(&user.username).cloned().unwrap_or(user);
        }

        if !user.has_retention() {
            return Err(ApiError::field("retention", format_args!("{} has no rule in force", user.username)));
        }

        let mut preview = self.expired_files(&state, Arc::clone(&user)).await?;
        let flaws = crate::service::records::preview::flaws_of_user(&state, &user, self.storage_folders());
        preview.skipped.extend(flaws.iter().filter_map(|flaw| flaw.strip_prefix("retention: ")).map(String::from));
        Ok(preview)
    }

    /// Lists what a run would remove for `user`, whose record need not be stored.
    pub(in crate::service) async fn expired_files(
        &self,
        state: &State,
        user: Arc<User>,
    ) -> Result<v1::PreviewRetentionRunResponse, ApiError> {
        let core = self.core.as_ref().ok_or_else(|| ApiError::new(Code::Conflict, "this node serves no files"))?;
        // A part of the caller's time is left for the answer.
        let found = core.preview_retention(user, request_context::cap_timeout(PREVIEW_TIMEOUT) * 3 / 4).await;
        let expired = found.expired.iter().map(|(path, stat)| v1::ExpiredFile {
            path: text::path(&path.absolute()),
            size: stat.size,
            changed_at: stat.ctime.0.unsigned_abs() * 1_000,
        });
        let wait = state.removals_are_stopped().then(|| format!("for now: {REMOVALS_STOPPED}"));
        Ok(v1::PreviewRetentionRunResponse {
            expired: expired.collect(),
            files: found.counts.files,
            size: found.counts.bytes,
            folders: found.counts.folders,
            skipped: wait.into_iter().chain(found.skipped).collect(),
            error: found.problem.unwrap_or_default(),
            log_index: state.applied_index(),
        })
    }
}

/// Returns the change that would store the request's rule.
fn rule_change(user: &User, request: &v1::PreviewRetentionRunRequest) -> Result<UserChange, ApiError> {
    let folder = VPath::parse(request.path.as_bytes()).ok().filter(|_| request.path.starts_with('/'));
    let folder = folder.ok_or_else(|| ApiError::field("path", "must be an absolute path"))?;
    let path = String::from_utf8_lossy(&folder.absolute()).into_owned();

    let mut rules = user.own_rules().retention.clone();
    rules.retain(|rule| rule.path != path);
    rules.push(Retention { path, hours: request.hours, delete_empty_dirs: request.delete_empty_dirs });

    let patch = UserPatch { rules: vec![Rule::Retention(rules)], ..UserPatch::default() };
    Ok(UserChange::Update(UpdateUser { username: user.username.clone(), expected_revision: None, patch }))
}

pub fn transfer_usage(state: &State, user: &User) -> v1::GetTransferUsageResponse {
    let TransferQuota { upload_bytes, download_bytes, total_bytes, monthly } = user.rules.transfer_quota;
    let used = state.transferred(user, WallTime(wall_ms()));
    v1::GetTransferUsageResponse {
        used_upload_bytes: used.upload,
        used_download_bytes: used.download,
        upload_bytes,
        download_bytes,
        total_bytes,
        monthly,
        log_index: state.applied_index(),
    }
}

/// Returns a user's open retention run, or else the last finished one.
pub fn retention_run(state: &State, user: &User) -> v1::GetRetentionRunResponse {
    let log_index = state.applied_index();
    let Some(run) = [Open, Finished].into_iter().find_map(|stage| state.retention_run(stage, &user.username)) else {
        let error = if state.removals_are_stopped() { REMOVALS_STOPPED.to_owned() } else { String::new() };
        return v1::GetRetentionRunResponse { state: "none".into(), error, log_index, ..Default::default() };
    };
    let word = match run.stage() {
        Open if state.retention_runner(run).is_some() => "running",
        Open => "waiting",
        Finished if run.error.is_empty() => "finished",
        Finished => "failed",
    };
    let RetentionCounts { files, bytes: size, folders } = run.removed;
    v1::GetRetentionRunResponse {
        state: word.into(),
        node: run.runner.map_or(0, |runner| runner.node.0),
        started_at: run.started_at.0,
        finished_at: run.finished_at.map_or(0, |at| at.0),
        files,
        size,
        folders,
        error: run.error.clone(),
        log_index,
    }
}
