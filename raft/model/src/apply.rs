//! [`State::apply`] runs the commands of one log entry in order. It then deletes a batch of the rows that nodes left
//! behind when their leases ended.

mod account;
mod actions;
mod activity;
mod add_slot;
mod admit_node;
mod adopt_storage;
mod automations;
mod bans;
mod before_level_17;
mod bounds;
mod change_of_role;
mod change_user;
mod close_session;
mod create_user;
mod cut;
mod delete_token;
mod delete_user;
mod directory;
mod expire;
mod files;
mod filesystem;
mod import;
mod init_cluster;
mod issue_token;
mod kill_session;
mod login;
mod make_join_token;
mod marker_written;
mod moves;
mod named;
mod narrowing;
mod note;
mod once;
mod open_session;
mod personal_tokens;
mod portal;
mod put_api_key;
mod put_node;
mod put_secret;
mod put_token;
mod raise_feature_level;
mod register_node;
mod remove_node;
mod renew;
mod replace_user;
mod reseal_secrets;
mod reused_names;
mod root;
mod rules;
mod scope;
mod sign_on;
mod ssh_clients;
mod status;
mod storage_break;
mod sweep;
mod tenancy;
mod tokens;
mod update_members;
mod update_user;
mod upgrade_password;
mod validate;

pub(crate) use account::MAX_ENDED;
pub(crate) use admit_node::MAX_NODES;
pub use directory::{FollowedAnswer, Leftovers};
pub use import::{Difference, DroppedEdits, PlannedRound, RowChange, RowOutcome, Unapplied};
pub(crate) use once::{MAX_ANSWERED, NUMBER_WINDOW};
pub(crate) use reseal_secrets::MAX_RESEALED as MAX_SECRETS;
use scope::Scope;
pub use tenancy::Overlap;

use crate::{
    AdminSpec, ApplyOutput, Command, CommandId, Entry, Envelope, FolderSpec, GroupSpec, LogIndex, Refusal, Reply,
    RoleSpec, State,
};

impl State {
    /// Applies one entry deterministically. A refused command gets a reply, but makes none of its changes.
    pub fn apply(&mut self, index: LogIndex, entry: &Entry) -> ApplyOutput {
        let mut scope = Scope::begin(self, index, entry);
        let mut replies = Vec::with_capacity(entry.commands.len());
        let mut most_rows = 0;
        for envelope in &entry.commands {
            let before = scope.meter.rows();
            scope.actor.clone_from(&envelope.actor);
            scope.writer = tenancy::Writer::of(&envelope.command);
            replies.push(command(&mut scope, envelope));
            let rows = scope.meter.rows() - before;
            debug_assert!(rows <= envelope.max_rows(), "{rows} rows touched by {envelope:?}");
            most_rows = most_rows.max(rows);
        }
        sweep::sweep(&mut scope);
        scope.finish(replies, most_rows)
    }

    /// Applies an entry without commands, such as a Raft blank or a membership change. Such an entry has no timestamp,
    /// so the cleanup that follows every entry uses the time of the last event.
    pub fn skip(&mut self, index: LogIndex) -> ApplyOutput {
        let (time, wall) = (self.meta.time, self.history.last_wall());
        self.apply(index, &Entry { time, wall, commands: Vec::new() })
    }
}

fn command(scope: &mut Scope<'_>, envelope: &Envelope) -> Reply {
    validate::actor(&envelope.actor, scope.state.feature_level())?;
    if scope.state.settings.is_none() && !matches!(envelope.command, Command::InitCluster(_)) {
        return Err(Refusal::NotInitialised);
    }
    once::apply(scope, envelope)
}

/// Routes a command to its module.
fn dispatch(scope: &mut Scope<'_>, id: CommandId, command: &Command) -> Reply {
    match command {
        Command::InitCluster(command) => init_cluster::apply(scope, command),
        Command::PutNode(command) => put_node::apply(scope, command),
        Command::RegisterNode(command) => register_node::apply(scope, command),
        Command::Renew(command) => renew::apply(scope, command),
        Command::Expire(command) => expire::apply(scope, command),
        Command::CreateUser(command) => create_user::apply(scope, command),
        Command::UpdateUser(command) => update_user::apply(scope, command),
        Command::ReplaceUser(command) => replace_user::apply(scope, command),
        Command::DeleteUser(command) => delete_user::for_admin(scope, command),
        Command::OpenSession(command) => open_session::apply(scope, id, command),
        Command::AddSlot(command) => add_slot::apply(scope, id, command),
        Command::CloseSession(command) => close_session::apply(scope, id, command),
        Command::KillSession(command) => kill_session::apply(scope, command),
        Command::PutSecret(command) => put_secret::apply(scope, command),
        Command::PutToken(command) => put_token::apply(scope, command, None),
        Command::DeleteToken(command) => delete_token::apply(scope, command),
        Command::AdoptStorage(command) => adopt_storage::apply(scope, command),
        Command::MarkerWritten(command) => marker_written::apply(scope, command),
        Command::Account(command) => account::apply(scope, id, command),
        Command::PutAdmin(command) => named::put(scope, command),
        Command::DeleteAdmin(command) => named::delete::<AdminSpec>(scope, command),
        Command::PutGroup(command) => named::put(scope, command),
        Command::DeleteGroup(command) => named::delete::<GroupSpec>(scope, command),
        Command::PutFolder(command) => named::put(scope, command),
        Command::DeleteFolder(command) => named::delete::<FolderSpec>(scope, command),
        Command::PutRole(command) => named::put(scope, command),
        Command::DeleteRole(command) => named::delete::<RoleSpec>(scope, command),
        Command::IssueToken(command) => issue_token::apply(scope, command, None),
        Command::PutApiKey(command) => put_api_key::apply(scope, command, None),
        Command::MakeJoinToken(command) => make_join_token::apply(scope, command),
        Command::AdmitNode(command) => admit_node::apply(scope, command),
        Command::AdmitWithSecret(node) => admit_node::with_secret(scope, node),
        Command::RemoveNode(command) => remove_node::apply(scope, command),
        Command::RemoveMember(command) => remove_node::with_voters(scope, command),
        Command::ResealSecrets(command) => reseal_secrets::apply(scope, command),
        Command::ChangeOfRole(command) => change_of_role::apply(scope, command),
        Command::StorageOpened { name, copy_id } => storage_break::opened(scope, name, *copy_id),
        Command::Note(command) => note::apply(scope, command),
        Command::BackupSaved => note::backup_saved(scope),
        Command::ChangeOfRoleSeen(command) => change_of_role::apply_inspected(scope, command),
        Command::RaiseFeatureLevel(to) => raise_feature_level::apply(scope, *to),
        Command::UpgradePassword(command) => upgrade_password::apply(scope, command),
        Command::BeginRun(command) => import::begin(scope, command),
        Command::AdvanceRun(command) => import::advance(scope, command),
        Command::WithFilesystem(command) => filesystem::apply(scope, command),
        Command::Directory(command) => directory::apply(scope, command),
        Command::Move(command) => moves::apply(scope, id, command),
        Command::Login(command) => login::apply(scope, command),
        Command::Files(command) => files::apply(scope, command),
        Command::Ban(command) => bans::apply(scope, command),
        Command::RemoveUpload(command) => account::remove_upload(scope, command),
        Command::Rules(command) => rules::apply(scope, id, command),
        Command::ReleaseHome(command) => tenancy::release(scope, command),
        Command::PutAutomation(command) => named::put(scope, &**command),
        Command::DeleteAutomation(command) => named::delete::<crate::AutomationSpec>(scope, command),
        Command::Automation(command) => automations::apply(scope, id, command),
        Command::Portal(command) => portal::apply(scope, command),
        Command::SignOn(command) => sign_on::apply(scope, command),
        Command::TakeOverUser(username) => import::take_over(scope, username),
        Command::SettleLeftovers(command) => before_level_17::settle_leftovers(scope, command),
        Command::UpdateMembers(group) => update_members::apply(scope, group),
    }
}
