//! Applies the commands of transfer quotas and retention (protocol section 20).

mod retention;
mod transfer;

pub(super) use retention::open_runner;

use super::scope::Scope;
use crate::command::{RulesCommand, RulesEvent, RulesStep};
use crate::event::EventKind;
use crate::{CommandId, Refusal, Reply, RetentionRun, RetentionStage, TransferUsage, User, Username, level};

pub(super) fn apply(scope: &mut Scope<'_>, id: CommandId, command: &RulesCommand) -> Reply {
    let RulesCommand { username, role, step } = command;
    if scope.state.feature_level() < level::ACCOUNTS {
        return Err(Refusal::Invalid("transfer quotas and retention need every node to be upgraded".into()));
    }
    let user = scope.state.user(username).filter(|user| role.is_none() || user.role == *role).cloned();
    let user = user.ok_or_else(|| Refusal::UserNotFound { username: username.clone() })?;
    match step {
        RulesStep::ExchangeShare(exchange) => transfer::exchange(scope, id, &user, *exchange),
        RulesStep::SetTransferred { bytes, adds } => {
            super::tenancy::check_counters(scope.state, role.as_ref().filter(|_| !adds))?;
            transfer::set(scope, &user, *bytes, *adds)
        }
        RulesStep::RequestRetention => retention::request(scope, &user),
        RulesStep::ReportRetention(report) => retention::report(scope, &user, report),
    }
}

pub(super) fn user_deleted(scope: &mut Scope<'_>, username: &Username) {
    scope.remove::<TransferUsage>(username);
    for stage in [RetentionStage::Open, RetentionStage::Finished] {
        scope.remove::<RetentionRun>(&(stage, username.clone()));
    }
}

fn emit(scope: &mut Scope<'_>, user: &User, event: RulesEvent) {
    scope.event(EventKind::Rules { username: user.username.clone(), event });
}
