//! Gives each retention run to one session, and records its result (protocol rule 20.3).

use crate::RetentionStage::Open;
use crate::apply::scope::Scope;
use crate::apply::{account, validate};
use crate::command::{OpenSession, RetentionReport, RulesEvent};
use crate::{CommandOutput, MoveRefusal, Refusal, Reply, RetentionRun, SessionId, User};

pub(super) fn request(scope: &mut Scope<'_>, user: &User) -> Reply {
    if scope.state.retention_run(Open, &user.username).is_some() {
        return Ok(CommandOutput::Nothing);
    }
    let run = new_run(scope, user)?;
    scope.put(run);
    super::emit(scope, user, RulesEvent::RetentionRequested);
    Ok(CommandOutput::Revision(scope.index))
}

fn new_run(scope: &Scope<'_>, user: &User) -> Result<RetentionRun, Refusal> {
    let username = user.username.clone();
    if !user.has_retention() {
        return Err(Refusal::Invalid(format!("retention: {username} has no rule in force")));
    }
    scope.state.check_removals_allowed()?;
    let (removed, error) = Default::default();
    Ok(RetentionRun { username, runner: None, started_at: scope.wall, finished_at: None, removed, error })
}

/// Opens the session of a run.
pub(in crate::apply) fn open_runner(scope: &mut Scope<'_>, id: SessionId, command: &OpenSession) -> Reply {
    let username = command.username.clone();
    let user = scope.state.user(&username).filter(|user| user.incarnation == command.incarnation).cloned();
    let user = user.ok_or_else(|| Refusal::UserNotFound { username: username.clone() })?;
    if scope.state.move_stops_retention(&username) {
        return Err(MoveRefusal::Moving { username }.into());
    }
    let run = match scope.state.retention_run(Open, &username) {
        Some(run) if scope.state.retention_runner(run).is_none() => RetentionRun::clone(run),
        None if command.method == RetentionRun::START => new_run(scope, &user)?,
        _ => return Err(overtaken()),
    };
    account::may_open(scope.state, user.account, id.node, id.epoch)?;
    scope.put(RetentionRun { runner: Some(id), ..run });
    Ok(crate::apply::open_session::open_without_slot(scope, id, command, &user))
}

pub(super) fn report(scope: &mut Scope<'_>, user: &User, report: &RetentionReport) -> Reply {
    let run = scope.state.retention_run(Open, &user.username).filter(|run| run.runner == Some(report.runner));
    let mut run = RetentionRun::clone(run.ok_or_else(overtaken)?);
    run.removed += report.removed;
    if let Some(outcome) = &report.outcome {
        scope.remove::<RetentionRun>(&(Open, user.username.clone()));
        run.finished_at = Some(scope.wall);
        run.error = outcome.as_ref().err().map(|error| validate::shortened(error, 512)).unwrap_or_default();
        super::emit(scope, user, RulesEvent::RetentionFinished { removed: run.removed, error: run.error.clone() });
    }
    scope.put(run);
    Ok(CommandOutput::Revision(scope.index))
}

fn overtaken() -> Refusal {
    Refusal::Invalid("retention: another session has the run, or has finished it".into())
}
