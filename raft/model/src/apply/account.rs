//! The replicated side of quota accounting (protocol rules 4 to 8.5).
//!
//! Each command has a module, and `decide` handles the uploads that wait for quota.
//!
//! A node reserves quota (a grant) before it writes. A grant is issued only if the usage plus all reservations stays
//! within the user's limit. The reservations of a node that lost its lease still count, because it may have used them.

mod answer;
mod confirm;
mod credit;
mod decide;
mod fenced;
mod grant;
mod inspected;
mod limits;
mod loan;
mod moved;
mod noted;
mod presence;
mod scan;
mod scan_live;
mod scan_schedule;
mod settle;
mod settle_dead;
mod update;
mod visit;
mod wait_over;

pub(super) use limits::{folder_changed, user_changed};
pub(super) use moved::{check_idle_and_fenced, hand_over};
pub(super) use noted::remove_upload;
pub(crate) use presence::MAX_ENDED;
pub(super) use presence::{may_open, session_closed, session_opened, session_swept};
use update::{Sender, edit};

use super::Scope;
use crate::command::{AccountCommand, UploadCommand};
use crate::reply::AccountRefusal;
use crate::{AccountId, CommandId, Refusal, Reply, Session, SessionId};

pub(super) fn apply(scope: &mut Scope<'_>, id: CommandId, command: &AccountCommand) -> Reply {
    match command {
        AccountCommand::Grant(command) => grant::apply(scope, Sender::of(id)?, command),
        AccountCommand::Settle(command) => settle::apply(scope, Sender::of(id)?, command),
        AccountCommand::Answer(command) => answer::apply(scope, Sender::of(id)?, command),
        AccountCommand::WaitOver(command) => wait_over::apply(scope, Sender::of(id)?, command),
        AccountCommand::Confirm(command) => confirm::apply(scope, Sender::of(id)?, command),
        AccountCommand::SettleDead(command) => settle_dead::apply(scope, command),
        AccountCommand::Fenced(command) => fenced::apply(scope, command),
        AccountCommand::Inspected(command) => inspected::apply(scope, command),
        AccountCommand::ScanBegin(command) => scan::begin(scope, command),
        AccountCommand::ScanCommit(command) => scan::commit(scope, command),
        AccountCommand::ScanConfirm(command) => scan_live::confirm(scope, Sender::of(id)?, command),
        AccountCommand::ScanWalked(command) => scan_live::walked(scope, command),
        AccountCommand::ScanReport(command) => scan_live::report(scope, Sender::of(id)?, command),
        AccountCommand::ScanGiveUp(command) => scan_live::give_up(scope, command),
        AccountCommand::WantScan { account, force } => scan::want(scope, *account, *force),
        AccountCommand::Upload { session, command } => upload(scope, Sender::of(id)?.session(*session), None, command),
        AccountCommand::Visit { session, account, step } => {
            visit::apply(scope, Sender::of(id)?, *session, *account, step)
        }
        AccountCommand::Recount { account, cause } => scan::recount(scope, *account, *cause),
        AccountCommand::ExpireUploads(account) => edit(scope, *account, noted::expire),
    }
}

/// Applies a command about an upload in the `visited` account, or else in the session's home.
fn upload(scope: &mut Scope<'_>, session: SessionId, visited: Option<AccountId>, command: &UploadCommand) -> Reply {
    let session = scope.get::<Session>(&session).ok_or(Refusal::Account(AccountRefusal::NoSession))?;
    edit(scope, visited.unwrap_or(session.account), |update| match command {
        UploadCommand::Note { file, step } => noted::apply(update, &session, file, step),
        UploadCommand::Loan { file, step } => loan::apply(update, &session, *file, *step),
    })
}
