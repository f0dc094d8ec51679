//! Lets a session use the account of a folder that its user has mounted (protocol rule 17.4).
//!
//! Each visit is ended by a command of its own or with its epoch. So `CloseSession` touches one account, however many
//! mounts the session has.

use super::update::{Sender, edit};
use super::{Scope, presence};
use crate::command::VisitStep;
use crate::reply::{AccountOutput, AccountRefusal};
use crate::{AccountId, CommandOutput, Refusal, Reply, SessionId, State, Visit};

/// The maximum number of visits of one session. It exceeds the 576 mounts of a user, because a visit that a node has
/// given up may not have ended yet.
const MAX_VISITS: usize = 1_024;

pub(super) fn apply(
    scope: &mut Scope<'_>,
    sender: Sender,
    session: u64,
    account: AccountId,
    step: &VisitStep,
) -> Reply {
    let session = sender.session(session);
    match step {
        VisitStep::Enter => enter(scope, Visit { session, number: sender.number, account }),
        VisitStep::Leave(number) => {
            if let Some(visit) = scope.remove::<Visit>(&(session, *number)) {
                presence::leave(scope, visit.account, session);
            }
            Ok(CommandOutput::Account(AccountOutput::Nothing))
        }
        VisitStep::Upload(command) => {
            if !scope.state.visits_of_session(session).any(|visit| visit.account == account) {
                return Err(Refusal::Account(AccountRefusal::NoSession));
            }
            super::upload(scope, session, Some(account), command)
        }
    }
}

fn enter(scope: &mut Scope<'_>, visit: Visit) -> Reply {
    check(scope.state, visit.session, visit.account)?;
    scope.put(visit);
    edit(scope, visit.account, |update| {
        presence::enter(update, visit.session);
        Ok(AccountOutput::Nothing)
    })
}

fn check(state: &State, session: SessionId, account: AccountId) -> Result<(), Refusal> {
    let row = state.session(session).filter(|row| state.session_cut(row).is_none());
    let user = row.and_then(|row| state.user(&row.username)).ok_or(Refusal::SessionNotFound { session })?;
    let is_job = row.is_some_and(|row| row.protocol == crate::AutomationSpec::PROTOCOL);
    if state.mounted_in(user, account).next().is_none()
        && !(is_job && state.destination_limits(user, account).is_some())
    {
        return Err(Refusal::Account(AccountRefusal::NotMounted));
    }
    if state.visits_of_session(session).count() >= MAX_VISITS {
        return Err(Refusal::Account(AccountRefusal::TooManyVisits));
    }
    presence::may_open(state, account, session.node, session.epoch)
}
