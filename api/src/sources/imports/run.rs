//! Executes an import plan as a series of Raft commands. Each command has a precondition that makes it safe to repeat,
//! so none needs a request id for deduplication.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_cluster::SubmitOutcome;
use flotilla_model::command::{AdvanceRun, BeginRun, ImportedUser, MAX_STAGED_USERS, RunStep, UserSecrets};
use flotilla_model::{
    Command, CommandId, CommandOutput, ImportFailure, LogIndex, Name, NodeId, Refusal, Source, State, Username,
    WallTime,
};
use futures::{StreamExt, TryStreamExt};

use super::plan::case_conflict;
use super::{Importer, PlanBase, cluster_id, stale_plan_error};
use crate::clock::wall_ms;
use crate::error::ApiError;
use crate::service::request::request_context;
use crate::service::{Caller, DEADLINE, MAX_CONCURRENT_PROPOSALS};

/// The number of rounds that a followed import may miss before it counts as stopped.
const MISSED_ROUNDS: u64 = 3;
/// The least time that a followed import may stay silent. It also bounds how often an idle import writes to the log.
const MIN_SILENCE_MS: u64 = 60_000;

#[derive(Default)]
pub(crate) struct StepsOutcome {
    /// The users that can no longer be imported as planned. Maps each username to the reason.
    pub misfits: BTreeMap<String, String>,
    pub unconfirmed: Vec<NodeId>,
}

impl Importer<'_> {
    pub(crate) async fn begin_run(
        &self,
        caller: &Caller,
        base: PlanBase,
        plan: [u8; 32],
        to_create: u64,
    ) -> Result<(), ApiError> {
        let state = self.import_state(caller)?;
        if base.cluster_id != cluster_id(&state) {
            return Err(stale_plan_error(format!(
                "the plan was made for cluster {}, and this is {}",
                base.cluster_id,
                cluster_id(&state)
            )));
        }
        let sealed_key = self
            .service
            .vault()?
            .sealed_key(&Source::key_name(&base.source), Some(&base.sealed_key))
            .map_err(stale_plan_error)?;
        let begin = BeginRun { source: base.source, plan, follows: base.follows, to_create, sealed_key };
        self.propose(caller, Command::BeginRun(begin)).await?.reply?;
        Ok(())
    }

    /// Splits an import's new users into batches, one per Raft command. Skips users that an earlier attempt already
    /// wrote.
    pub(crate) fn staging_steps(&self, source: &Name, mut users: Vec<(ImportedUser, UserSecrets)>) -> Vec<RunStep> {
        let state = self.service.local_state();
        users.retain(|(user, _)| !state.source(source).is_some_and(|source| state.has_written(source, &user.username)));
        let mut room = 0;
        let mut batches: Vec<Vec<_>> = Vec::new();
        for user in users {
            let weight = state.staging_weight(&user.0, &user.1);
            match batches.last_mut().filter(|_| weight <= room) {
                Some(batch) => batch.push(user),
                None => {
                    batches.push(vec![user]);
                    room = MAX_STAGED_USERS;
                }
            }
            room = room.saturating_sub(weight);
        }
        batches.into_iter().map(staging_step).collect()
    }

    /// Proposes the steps of a user import to Raft concurrently. If a step revokes sessions, also waits for the nodes
    /// to confirm that those sessions are closed.
    pub(crate) async fn advance_run(
        &self,
        caller: &Caller,
        source: &Name,
        run: LogIndex,
        steps: Vec<RunStep>,
    ) -> Result<StepsOutcome, ApiError> {
        let misfits = case_conflicts(&self.service.local_state(), source, &steps);
        if !misfits.is_empty() {
            return Ok(StepsOutcome { misfits, ..StepsOutcome::default() });
        }
        let propose = |step: RunStep| async move {
            let changed = changed_by(&step).map(|(username, _)| username.clone());
            let command = Command::AdvanceRun(AdvanceRun { source: source.clone(), run, step });
            self.propose(caller, command).await.map(|submitted| (changed, submitted.reply))
        };
        let mut answers =
            futures::stream::iter(steps.into_iter().map(propose)).buffer_unordered(MAX_CONCURRENT_PROPOSALS);
        let (mut misfits, mut nodes) = (BTreeMap::new(), BTreeSet::new());
        while let Some(answer) = answers.try_next().await? {
            nodes.extend(answer.0.iter().flat_map(|username| self.service.local_state().nodes_to_confirm(username)));
            match answer {
                (_, Ok(CommandOutput::Revoked { nodes: cut, .. })) => nodes.extend(cut),
                (_, Ok(CommandOutput::StagedUpTo { username, why })) => _ = misfits.insert(username.into(), why),
                (_, Ok(_)) => {}
                (None, Err(refusal)) | (_, Err(refusal @ Refusal::Import(_))) => return Err(refusal.into()),
                (Some(username), Err(Refusal::RevisionMismatch { .. })) => {
                    _ = misfits.insert(username.into(), CHANGED.into())
                }
                (Some(username), Err(refusal)) => _ = misfits.insert(username.into(), refusal.to_string()),
            }
        }
        let mut unconfirmed = self.service.unconfirmed_by(&Vec::from_iter(nodes), self.service.applied_index()).await;
        unconfirmed.extend(self.await_restored_group(source).await?);
        Ok(StepsOutcome { misfits, unconfirmed })
    }

    /// Records the outcome of a source's round, if that differs from the last one. A source without a run has none.
    pub(crate) async fn report_round(&self, caller: &Caller, source: &Name, failure: &str) -> Result<(), ApiError> {
        let (state, failure) =
            (self.service.local_state(), &failure[..failure.floor_char_boundary(ImportFailure::MAX_REASON_BYTES)]);
        let is_known = state.import_failure(source).map_or("", |known| known.reason.as_str()) == failure;
        if is_known || state.source(source).is_none() {
            return Ok(());
        }
        let step = RunStep::Report { failure: (!failure.is_empty()).then(|| failure.to_owned()) };
        self.propose(caller, Command::AdvanceRun(AdvanceRun { source: source.clone(), run: 0, step })).await?.reply?;
        Ok(())
    }

    /// Records that a round of the source comes every `period_ms`. 0 means that none comes.
    pub(crate) async fn expect_rounds(&self, caller: &Caller, source: &Name, period_ms: u64) -> Result<(), ApiError> {
        let state = self.service.local_state();
        let silence_ms = period_ms.saturating_mul(MISSED_ROUNDS).max(MIN_SILENCE_MS);
        let left_ms = state.followed_source(source).map(|row| row.due_at.saturating_sub(wall_ms()));

        // Each entry gives twice the time, so that most rounds write none.
        // A far date stems from another pause or clock.
        let due_in_ms = (period_ms > 0).then_some(silence_ms.saturating_mul(2));
        let is_known = match left_ms {
            Some(left_ms) => period_ms > 0 && (silence_ms..silence_ms.saturating_mul(3)).contains(&left_ms),
            None => period_ms == 0,
        };
        if is_known || state.source(source).is_none() {
            return Ok(());
        }

        let step = RunStep::Follow { due_in_ms };
        self.propose(caller, Command::AdvanceRun(AdvanceRun { source: source.clone(), run: 0, step })).await?.reply?;
        Ok(())
    }

    /// Records which directory checks the source's users, and whether it must wait for rows.
    pub(crate) async fn note_directory(
        &self,
        caller: &Caller,
        source: &Name,
        directory: String,
        has_waiting_rows: bool,
    ) -> Result<(), ApiError> {
        let state = self.service.local_state();
        let known = state.source_directory(source).map(|row| (row.directory.as_str(), row.has_waiting_rows));
        let is_known = known.unwrap_or_default() == (directory.as_str(), has_waiting_rows);
        if is_known || state.source(source).is_none() {
            return Ok(());
        }

        let step = RunStep::NoteDirectory { directory, has_waiting_rows };
        self.propose(caller, Command::AdvanceRun(AdvanceRun { source: source.clone(), run: 0, step })).await?.reply?;
        Ok(())
    }

    /// Records the names under which the source's directory must create no user.
    pub(crate) async fn note_deleted_rows(
        &self,
        caller: &Caller,
        source: &Name,
        directory: String,
        names: BTreeSet<u64>,
    ) -> Result<(), ApiError> {
        let state = self.service.local_state();
        let is_known = match state.deleted_rows(source) {
            Some(known) => known.directory == directory && known.names == names,
            None => names.is_empty(),
        };
        if is_known || state.source(source).is_none() {
            return Ok(());
        }

        let step = RunStep::NoteDeletedRows { directory, names };
        self.propose(caller, Command::AdvanceRun(AdvanceRun { source: source.clone(), run: 0, step })).await?.reply?;
        Ok(())
    }

    pub(super) async fn propose(&self, caller: &Caller, command: Command) -> Result<SubmitOutcome, ApiError> {
        Ok(self
            .service
            .cluster
            .submit(CommandId::Unnumbered, &caller.actor(), command, request_context::cap_timeout(DEADLINE))
            .await?)
    }
}

pub(super) const CHANGED: &str = "it was changed or deleted here";

/// Prefers the step without secrets, which is smaller.
fn staging_step(users: Vec<(ImportedUser, UserSecrets)>) -> RunStep {
    if users.iter().any(|(_, secrets)| secrets != UserSecrets::NONE) {
        return RunStep::StageWith(users);
    }
    RunStep::Stage(users.into_iter().map(|(user, _)| user).collect())
}

/// Finds users about to be imported whose names differ from an existing user's only by case. The state machine does not
/// check this.
fn case_conflicts(state: &State, source: &Name, steps: &[RunStep]) -> BTreeMap<String, String> {
    let new = steps.iter().flat_map(|step| match step {
        RunStep::Stage(users) => Vec::from_iter(users),
        RunStep::StageWith(users) => users.iter().map(|(user, _)| user).collect(),
        _ => Vec::new(),
    });
    new.filter_map(|user| Some((user.username.to_string(), case_conflict(state, source, &user.username)?))).collect()
}

fn changed_by(step: &RunStep) -> Option<(&Username, LogIndex)> {
    match step {
        RunStep::Write(write) => Some((&write.user.username, write.revision)),
        RunStep::ChangeWith { user, revision, .. } | RunStep::Merge { user, revision, .. } => {
            Some((&user.username, *revision))
        }
        RunStep::Disable { username, revision }
        | RunStep::Vanish { username, revision }
        | RunStep::Revoke { username, revision, .. }
        | RunStep::Narrow { username, revision, .. } => Some((username, *revision)),
        _ => None,
    }
}

/// Checks whether a planned import step can still be applied to the existing user that it changes. If not, returns the
/// username and the reason.
pub(crate) fn stale(state: &State, source: &Name, step: &RunStep) -> Option<(String, String)> {
    let (username, revision) = changed_by(step)?;
    if state.source(source).is_some_and(|source| state.has_written(source, username)) {
        return None;
    }

    let why = match step {
        _ if state.user(username).is_none_or(|user| user.revision != revision) => CHANGED.to_owned(),
        RunStep::Write(write) => {
            let row = (&write.user, &write.secrets);
            state.preview_import(source, row, write.mode, WallTime(wall_ms())).err()?.to_string()
        }
        _ => return None,
    };
    Some((username.to_string(), why))
}
