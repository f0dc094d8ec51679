//! Applies the commands of the node that is moving a user's files to another home (protocol rules 15.2 to 15.5).

use super::super::{Scope, account, change_user, validate};
use super::{emit_event, store, unlocked};
use crate::command::{MoveFailure, RunnerStep};
use crate::event::MoveTransition;
use crate::{
    Amount, CommandId, CutReason, Effect, LogTime, Move, MoveProgress, MoveRefusal, MoveStage, Refusal, Reply,
};
use crate::{Runner, SealedSecret, User, UserSpec};

/// The number of consecutive failures that pauses a move. The backoff doubles from 2 s to a minute, and totals about
/// five minutes.
const MAX_FAILURES: u32 = 10;
const MAX_BACKOFF_MS: u64 = 60_000;
const MAX_TEXT: usize = 2_048;
const OVERTAKEN: Refusal = Refusal::Move(MoveRefusal::Overtaken);

pub(super) fn apply(scope: &mut Scope<'_>, id: CommandId, row: Move, step: &RunnerStep) -> Reply {
    let CommandId::Node { node, epoch, .. } = id else { return Err(OVERTAKEN) };
    let sender = Runner { node, epoch, is_recalled: false };
    let is_holder = row.runner.is_some_and(|runner| (runner.node, runner.epoch) == (node, epoch));
    let row = match (step, row.stage) {
        (RunnerStep::Adopt, _) if scope.state.move_is_due(&row) => Move { runner: Some(sender), ..unlocked(row) },
        (RunnerStep::Release(failure), _) if is_holder => released(scope, row, failure.as_ref()),
        _ if row.runner != Some(sender) => return Err(OVERTAKEN),
        (RunnerStep::Report(progress), _) => reported(row, progress),
        (RunnerStep::Claim, MoveStage::Copying) => Move { owns_target: true, ..row },
        (RunnerStep::Lock, MoveStage::Copying) if row.owns_target => lock(scope, row)?,
        (RunnerStep::Switch(found), MoveStage::Switching) if !found.is_negative() => switch(scope, row, *found)?,
        (RunnerStep::Finish, MoveStage::Removing) => finish(scope, row, MoveStage::Done),
        (RunnerStep::Finish, MoveStage::Undoing) => finish(scope, row, MoveStage::Cancelled),
        _ => return Err(OVERTAKEN),
    };
    store(scope, row)
}

fn reported(row: Move, progress: &MoveProgress) -> Move {
    let waits_for = validate::shortened(&progress.waits_for, MAX_TEXT);
    let error = if progress.done > row.progress.done { String::new() } else { row.error.clone() };
    Move { progress: MoveProgress { waits_for, ..*progress }, error, ..row }
}

fn without_runner(mut row: Move) -> Move {
    row.progress.waits_for.clear();
    Move { runner: None, ..unlocked(row) }
}

fn released(scope: &mut Scope<'_>, row: Move, failure: Option<&MoveFailure>) -> Move {
    let Some(failure) = failure.filter(|_| row.runner.is_some_and(|runner| !runner.is_recalled)) else {
        return without_runner(row);
    };
    let failures = if failure.has_advanced { 1 } else { row.failures + 1 };
    let (is_paused, error) =
        (failure.is_lasting || failures >= MAX_FAILURES, validate::shortened(&failure.why, MAX_TEXT));
    if is_paused {
        emit_event(scope, &row, MoveTransition::Failed(error.clone()));
    }
    let retry_at = LogTime(scope.time.0 + MAX_BACKOFF_MS.min(1_000 << failures));
    Move { failures, error, is_paused, retry_at, ..without_runner(row) }
}

fn lock(scope: &mut Scope<'_>, row: Move) -> Result<Move, Refusal> {
    let mut user = User::clone(&*change_user::expect(scope, &row.username, None)?);
    change_user::cut_all(scope, &mut user, CutReason::FilesMoving);
    scope.put(user);
    scope.effect(Effect::User(row.username.clone()));
    Ok(Move { stage: MoveStage::Switching, ..row })
}

/// Switches the user to the new home, whose usage is `found`. The user gets the new home's storage credentials, and the
/// move retains those of the old home.
fn switch(scope: &mut Scope<'_>, row: Move, found: Amount) -> Result<Move, Refusal> {
    let user = change_user::expect(scope, &row.username, None)?;
    account::check_idle_and_fenced(scope.state, user.account)?;
    let notes = scope.state.noted_uploads(user.account).to_vec();
    let (old, new) =
        (scope.state.filesystem(&row.username).cloned(), scope.state.other_filesystem(&row.username).cloned());
    let switched =
        Move { stage: MoveStage::Removing, failures: 0, error: String::new(), ..without_runner(row.clone()) };
    // Store the new stage first. Otherwise the move itself would keep the user out of the new home.
    scope.put(switched.clone());
    change_user::apply(scope, &user, UserSpec { home: row.to.clone(), ..user.spec() })
        .inspect_err(|_| scope.put(row.clone()))?;
    let own = SealedSecret::name_for(&row.username);
    for (name, secret) in [(own, new), (SealedSecret::name_for_move(&row.username), old)] {
        match secret {
            Some(secret) => scope.put(SealedSecret { name, sealed: secret.sealed.clone(), revision: scope.index }),
            None => _ = scope.remove::<SealedSecret>(&name),
        }
    }
    let moved = change_user::expect(scope, &row.username, None)?;
    account::hand_over(scope, user.account, moved.account, found, notes);
    emit_event(scope, &switched, MoveTransition::Switched);
    Ok(switched)
}

fn finish(scope: &mut Scope<'_>, row: Move, stage: MoveStage) -> Move {
    scope.remove::<SealedSecret>(&SealedSecret::name_for_move(&row.username));
    emit_event(scope, &row, MoveTransition::Ended);
    Move { stage, error: String::new(), ..without_runner(row) }
}
