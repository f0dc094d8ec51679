//! Starts, controls and reports moves of a user's files to another home folder. This module only records a move in the
//! Raft log. A node then copies the files in the background.

use std::sync::Arc;

use flotilla_auth::name;
use flotilla_model::command::{MoveCommand, MoveStep};
use flotilla_model::{Command, Move, MoveOptions, MoveStage, RequestId, State, Username};
use flotilla_proto::admin::v1;
use serde_json::Value;

use super::progress::Progress;
use crate::access::Verb;
use crate::error::ApiError;
use crate::service::records::filesystem::{WithSecret, is_local};
use crate::service::{AppliedChange, Caller, Service};

/// How long sessions may delay the switch to the new home by default.
pub const GRACE_SECONDS: u32 = 600;

/// The input to start a move.
pub struct MoveInput {
    pub username: String,
    pub home_dir: String,
    /// The object store settings of the new home. If they name a non-local provider, they are used instead of
    /// `home_dir`.
    pub filesystem: Value,
    pub bandwidth: u64,
    pub grace_seconds: Option<u32>,
    pub keep_files: bool,
}

/// An administrator's action on an unfinished move.
pub enum MoveAction {
    Pause,
    Resume { bandwidth: Option<u64> },
    Cancel { keep_files: bool },
}

impl Service {
    pub async fn start_move(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        input: MoveInput,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::StartMove)?;
        let username = name::username(&input.username)?;
        if input.home_dir.is_empty() == is_local(&input.filesystem) {
            return Err(ApiError::field("home_dir", "give either it or a filesystem as the new home"));
        }
        let WithSecret { record: to, sealed } = self.home_of(&username, &input.filesystem, &input.home_dir).await?;
        let grace_seconds = input.grace_seconds.unwrap_or(GRACE_SECONDS);
        let options = MoveOptions { bandwidth: input.bandwidth, grace_seconds, keeps_files: input.keep_files };
        let begin = |state: &State| {
            self.check_home_reachable(state, &username)?;
            self.check_direct_move(state, &username, &to)?;
            Ok(Command::Move(MoveCommand { username: username.clone(), step: MoveStep::Begin { to, sealed, options } }))
        };
        self.change_on(caller, id, begin).await
    }

    /// Checks that this node can access the user's current home folder while the user is logged out. This fails for a
    /// user who logs in with OpenStack Swift credentials, because nodes hold those credentials only while the user is
    /// logged in.
    fn check_home_reachable(&self, state: &State, username: &Username) -> Result<(), ApiError> {
        let configured = state.user(username).filter(|_| state.filesystem(username).is_none());
        match configured.filter(|user| self.storages.iter().all(|(name, _)| *name != user.home.storage)) {
            Some(user) => {
                Err(ApiError::field("username", format_args!("its home {} is on no storage of this node", user.home)))
            }
            None => Ok(()),
        }
    }

    pub async fn control_move(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        username: &str,
        action: MoveAction,
    ) -> Result<AppliedChange, ApiError> {
        let (verb, step) = match action {
            MoveAction::Pause => (Verb::PauseMove, MoveStep::Pause),
            MoveAction::Resume { bandwidth } => (Verb::ResumeMove, MoveStep::Resume { bandwidth }),
            MoveAction::Cancel { keep_files } => (Verb::CancelMove, MoveStep::Cancel { keeps_files: keep_files }),
        };
        caller.authorize(verb)?;
        self.change(caller, id, Command::Move(MoveCommand { username: name::username(username)?, step })).await
    }

    pub async fn moves(&self, caller: &Caller) -> Result<(Arc<State>, Vec<v1::Move>), ApiError> {
        caller.authorize(Verb::ListMoves)?;
        let state = self.state(false).await?;
        let shown = state.moves().map(|row| self.move_message(&state, row)).collect();
        Ok((state, shown))
    }

    pub async fn move_of(&self, caller: &Caller, username: &str) -> Result<(Arc<State>, v1::Move), ApiError> {
        caller.authorize(Verb::GetMove)?;
        let (username, state) = (name::username(username)?, self.state(false).await?);
        let shown = self.move_message(&state, find_move(&state, &username)?);
        Ok((state, shown))
    }

    pub(super) fn move_progress(&self, username: &Username) -> Result<Progress, ApiError> {
        let state = self.local_state();
        let row = find_move(&state, username)?;
        let v1::Move { stage, copied_size: done, total_size: total, waits_for, error, .. } =
            self.move_message(&state, row);
        let waits_for = if waits_for.is_empty() && !error.is_empty() {
            format!("another attempt after: {error}")
        } else {
            waits_for
        };
        Ok(Progress { stage, done, total, unit: "bytes", waits_for, ended: row.is_paused || !row.is_open() })
    }

    fn move_message(&self, state: &State, row: &Move) -> v1::Move {
        let stage = match row.stage {
            MoveStage::Switching if state.move_locks(row) => "switching",
            MoveStage::Copying if !row.owns_target => "checking",
            MoveStage::Copying | MoveStage::Switching => "copying",
            MoveStage::Removing => "removing",
            MoveStage::Undoing => "undoing",
            MoveStage::Done => "done",
            MoveStage::Cancelled => "cancelled",
        };
        let (progress, count) = (&row.progress, |count: i64| count.max(0).cast_unsigned());
        v1::Move {
            username: row.username.to_string(),
            from: self.home_dir(&row.from),
            to: self.home_dir(&row.to),
            stage: stage.into(),
            paused: row.is_paused,
            error: row.error.clone(),
            waits_for: progress.waits_for.clone(),
            node: state.living_runner(row).map_or(0, |runner| runner.node.0),
            copied_size: count(progress.done.bytes),
            copied_files: count(progress.done.files),
            total_size: count(progress.total.bytes),
            total_files: count(progress.total.files),
            bandwidth: row.options.bandwidth,
            grace_seconds: row.options.grace_seconds,
            keep_files: row.options.keeps_files,
            started_at: row.begun.0,
        }
    }
}

fn find_move<'a>(state: &'a State, username: &Username) -> Result<&'a Move, ApiError> {
    let missing = || ApiError::not_found(format!("no move of the files of {username} is known")).at_state(state);
    state.move_of(username).map(Arc::as_ref).ok_or_else(missing)
}
