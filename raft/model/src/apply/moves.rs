//! Applies administrators' commands to move a user's files to another home, and keeps other users out of both homes
//! (protocol section 15).

mod begin;
mod run;

use super::Scope;
use crate::command::{MoveCommand, MoveStep};
use crate::event::{EventKind, MoveTransition};
use crate::{CommandId, Username, rights};
use crate::{
    CommandOutput, LogTime, Move, MoveRefusal, MoveStage, Refusal, Reply, Root, Runner, State, User, UserSpec,
};

pub(super) fn apply(scope: &mut Scope<'_>, id: CommandId, MoveCommand { username, step }: &MoveCommand) -> Reply {
    let (row, moment) = match step {
        MoveStep::Begin { to, sealed, options } => {
            return begin::apply(scope, username, to, sealed.as_deref(), *options);
        }
        MoveStep::Run(step) => return run::apply(scope, id, open(scope, username)?, step),
        MoveStep::Pause => (Move { is_paused: true, ..recalled(open(scope, username)?) }, MoveTransition::Paused),
        MoveStep::Resume { bandwidth } => (resumed(open(scope, username)?, *bandwidth), MoveTransition::Resumed),
        MoveStep::Cancel { keeps_files } => {
            (cancelled(open(scope, username)?, *keeps_files)?, MoveTransition::Cancelled)
        }
    };
    emit_event(scope, &row, moment);
    store(scope, row)
}

fn open(scope: &Scope<'_>, username: &Username) -> Result<Move, Refusal> {
    let row = scope.state.move_of(username).filter(|row| row.is_open());
    row.map(|row| Move::clone(row)).ok_or_else(|| MoveRefusal::NotMoving { username: username.clone() }.into())
}

fn store(scope: &mut Scope<'_>, row: Move) -> Reply {
    scope.put(Move { revision: scope.index, ..row });
    Ok(CommandOutput::Revision(scope.index))
}

fn emit_event(scope: &mut Scope<'_>, row: &Move, moment: MoveTransition) {
    let (username, from, to) = (row.username.clone(), row.from.to_string(), row.to.to_string());
    scope.event(EventKind::Move { username, moment, from, to });
}

fn unlocked(row: Move) -> Move {
    Move { stage: if row.is_before_switch() { MoveStage::Copying } else { row.stage }, ..row }
}

/// Asks the node that works on the move to stop. The node stays assigned until it releases the move, because nothing
/// else would keep it from writing concurrently with its successor while its lease lasts.
fn recalled(row: Move) -> Move {
    Move { runner: row.runner.map(|runner| Runner { is_recalled: true, ..runner }), ..unlocked(row) }
}

fn resumed(mut row: Move, bandwidth: Option<u64>) -> Move {
    row.options.bandwidth = bandwidth.unwrap_or(row.options.bandwidth);
    Move { is_paused: false, failures: 0, error: String::new(), retry_at: LogTime(0), ..recalled(row) }
}

fn cancelled(mut row: Move, keeps_files: bool) -> Result<Move, Refusal> {
    match row.stage {
        MoveStage::Removing if !keeps_files => return Err(MoveRefusal::Switched { username: row.username }.into()),
        MoveStage::Removing | MoveStage::Undoing => row.options.keeps_files |= keeps_files,
        _ => (row.stage, row.options.keeps_files) = (MoveStage::Undoing, keeps_files),
    }
    Ok(resumed(row, None))
}

/// Cancels the move of a deleted user's files, unless the user already had the new home. The old files remain, like
/// those of any deleted user.
pub(super) fn user_deleted(scope: &mut Scope<'_>, username: &Username) {
    if open(scope, username).is_ok_and(|row| row.is_before_switch()) {
        let cancel = MoveCommand { username: username.clone(), step: MoveStep::Cancel { keeps_files: false } };
        let _ = apply(scope, CommandId::Unnumbered, &cancel);
    }
}

/// Refuses a home that conflicts with a running move of files. The moved user's home may not be changed, and other
/// users must stay out of the source and target folders. `before` is the user's current row.
pub(super) fn check_home(state: &State, before: Option<&User>, spec: &UserSpec) -> Result<(), Refusal> {
    let is_near = |root: &Root| {
        spec.home == *root
            || root.contains(&spec.home)
            || spec.home.contains(root) && rights::allow_changes(&spec.permissions)
    };
    let is_in_the_way = |row: &Move| match before {
        Some(user) if user.username == row.username && row.is_before_switch() => spec.home != row.from,
        _ => row.reserved().any(is_near),
    };
    match state.moves().find(|row| is_in_the_way(row)) {
        Some(row) => Err(MoveRefusal::Moving { username: row.username.clone() }.into()),
        None => Ok(()),
    }
}
