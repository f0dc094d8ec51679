//! Upper bounds on the number of state rows that a command touches, computed from the command alone. Proposers use them
//! to decide how many commands fit into one log entry.

use super::PortalStep::{
    BeginArchive, BeginTransfer, EndDrop, EndTransfer, IssueTicket, IssueToken, LeaveArchive, PassUse, ReturnUse,
    SettleDrop, SignOn, SpendFolder,
};
use super::{AccountCommand, Command, CommandId, Envelope, MAX_SETTLED_ACCOUNTS, MoveCommand, MoveStep, RunnerStep};
use crate::apply::{MAX_NODES, MAX_SECRETS};

/// The maximum number of rows that any command may touch.
pub const COMMAND_ROWS: u64 = 2_000;
/// The maximum number of rows that one entry may touch. This keeps apply within 20 ms at a million users.
pub const ENTRY_ROWS: u64 = 20_000;
/// The number of rows touched by appending an event, including the old events that it evicts.
const EVENT: u64 = 5;
/// The number of rows touched by updating a quota account: the account, its index, its uploads, and the `AccountMarked`
/// and `AccountRemoved` events.
const ACCOUNT: u64 = 3 + 2 * EVENT;
/// The number of rows touched by writing a secret and its event.
const SECRET: u64 = 1 + EVENT;
/// The number of rows touched by deduplicating a node's command: the deleted old replies, the new reply and the node.
const ONCE: u64 = 66;
/// The number of rows touched by storing a request's reply and digest, including the old ones that are evicted.
const REQUEST: u64 = 10;
/// The number of rows touched by writing an admin, group, folder or role, including the index of its references.
const RECORD: u64 = 66;
/// The number of rows touched by deleting all tokens and API keys of an admin, including their indices.
const TOKENS: u64 = 3 * 128;
/// The default bound on the rows that a small command touches, including indices and events.
const FEW: u64 = 40;
/// The number of rows touched by one file event or action: two events, the user's activity and two action rows.
const FILE_ITEM: u64 = 3 + 2 * EVENT;

// The most expensive commands whose cost grows with their item count.
const _: () = assert!(ONCE + FEW + FILE_ITEM * super::MAX_BATCH as u64 <= COMMAND_ROWS);
const _: () = assert!(ONCE + FEW + FEW * super::MAX_STEPS as u64 <= COMMAND_ROWS);
const _: () = assert!(ONCE + ACCOUNT * MAX_SETTLED_ACCOUNTS as u64 <= COMMAND_ROWS);
const _: () = assert!(ONCE + FEW + SECRET * MAX_SECRETS as u64 <= COMMAND_ROWS);

impl Envelope {
    /// Returns an upper bound on the rows that the command touches in any state. `State::apply` asserts it in debug
    /// builds.
    pub fn max_rows(&self) -> u64 {
        let once = match self.id {
            CommandId::Request(_) | CommandId::Marked { .. } => REQUEST,
            CommandId::Node { .. } => ONCE,
            CommandId::Unnumbered => 0,
        };
        (once + self.command.max_rows()).min(COMMAND_ROWS)
    }
}

impl Command {
    fn max_rows(&self) -> u64 {
        match self {
            // These may mark the sessions of a user or end those of a node.
            Command::RegisterNode(_)
            | Command::Expire(_)
            | Command::UpdateUser(_)
            | Command::ReplaceUser(_)
            | Command::DeleteUser(_)
            | Command::AdvanceRun(_)
            | Command::Login(super::LoginCommand::SetTotp(_))
            | Command::UpdateMembers(_)
            | Command::WithFilesystem(_)
            | Command::Directory(_)
            | Command::TakeOverUser(_)
            | Command::SettleLeftovers(_)
            | Command::Move(MoveCommand { step: MoveStep::Run(RunnerStep::Lock | RunnerStep::Switch(_)), .. })
            | Command::ReleaseHome(_)
            | Command::KillSession(_)
            | Command::ChangeOfRole(_)
            | Command::ChangeOfRoleSeen(_) => COMMAND_ROWS,
            Command::Portal(command) => match command.step {
                IssueTicket(_) | IssueToken(_) | BeginTransfer { .. } | EndTransfer { .. } => FEW,
                EndDrop { .. } | SettleDrop { .. } | SignOn { .. } => FEW,
                ReturnUse { .. } | PassUse { .. } | SpendFolder(_) | BeginArchive { .. } | LeaveArchive { .. } => FEW,
                _ => COMMAND_ROWS,
            },
            Command::Ban(command) => FEW + command.max_rows(),
            Command::Renew(renew) => 1 + renew.renewals.len() as u64,
            Command::Account(AccountCommand::Settle(settle)) => ACCOUNT * settle.accounts.len() as u64,
            // These may revoke all tokens of an admin.
            Command::PutAdmin(_) | Command::DeleteAdmin(_) | Command::IssueToken(_) | Command::SignOn(_) => {
                FEW + RECORD + TOKENS
            }
            Command::PutGroup(_)
            | Command::DeleteGroup(_)
            | Command::PutFolder(_)
            | Command::DeleteFolder(_)
            | Command::UpgradePassword(_)
            | Command::PutAutomation(_)
            | Command::DeleteAutomation(_)
            | Command::PutRole(_)
            | Command::DeleteRole(_) => FEW + RECORD,
            Command::ResealSecrets(reseal) => FEW + SECRET * reseal.secrets.len() as u64,
            Command::Files(command) => FEW + FILE_ITEM * command.item_count() as u64,
            Command::Automation(command) => match &command.step {
                super::AutomationStep::QueueFiles(files) => FEW + FILE_ITEM * files.len() as u64,
                super::AutomationStep::RunAll(_, steps) => FEW + FEW * steps.len() as u64,
                _ => FEW,
            },
            // An admission compares the new name with every node's, so a smaller cost would let an entry pass its bound.
            Command::AdmitNode(_) | Command::AdmitWithSecret(_) => FEW + MAX_NODES as u64,
            _ => FEW,
        }
    }
}
