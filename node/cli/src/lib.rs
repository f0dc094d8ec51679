//! The admin commands of the command line, as a client of the gRPC interface.
//!
//! Data goes to stdout, messages to stderr. Exit codes: 0, 1 failure, 2 usage, 3 not found, 4 conflict, 5 no quorum,
//! and on request 6 for a plan with changes.

mod action;
mod admin;
mod api_key;
mod authority;
mod automation;
pub mod backup;
mod ban;
mod checked_channel;
mod cluster;
mod confirm;
mod connect;
mod directory;
mod events;
mod failure;
mod host_key;
mod import;
mod link;
mod login;
mod machine;
mod mounts;
mod moves;
mod output;
mod own_password;
mod preview;
mod progress;
mod quota;
mod records;
mod retention;
mod rule_fields;
mod secret;
mod session;
mod shared_fields;
mod sign_on;
mod ssh_clients;
#[cfg(test)]
mod tests;
mod tls;
mod token;
mod totp;
mod transfer_quota;
mod upload;
mod user;
mod user_fields;
mod values;
mod yaml;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Subcommand};
use futures::FutureExt;
use tokio::runtime::Runtime;

pub use self::confirm::confirm;
use self::connect::Client;
use self::failure::CliError;
pub use self::machine::{Machine, Recovery, RestoreArgs, SignOnSite};
pub use self::output::Output;

const CONNECTION_HEADING: &str = "Connection";
const GLOBAL_HEADING: &str = "Global options";

/// Options shared by all admin commands.
#[derive(Args, Clone, Debug)]
pub struct Globals {
    /// Admin addresses of nodes, separated by commas. The first reachable one is used. unix:DATA/admin.sock is the
    /// socket in a node's data folder, which needs no token. Default: the local node, through its socket if possible.
    #[arg(long, global = true, env = "FLOTILLA_ENDPOINT", help_heading = CONNECTION_HEADING)]
    pub endpoint: Option<String>,
    /// File that holds the admin token. Default: the token in the environment variable FLOTILLA_TOKEN.
    #[arg(long, global = true, help_heading = CONNECTION_HEADING)]
    pub token_file: Option<PathBuf>,
    /// PEM file of the CAs to trust for https endpoints: the cluster's CA, or your own.
    #[arg(long, global = true, env = "FLOTILLA_CA_FILE", help_heading = CONNECTION_HEADING)]
    pub ca_file: Option<PathBuf>,
    /// PEM chain of a client certificate that authenticates an admin.
    #[arg(long, global = true, env = "FLOTILLA_CERT", requires = "key", help_heading = CONNECTION_HEADING)]
    pub cert: Option<PathBuf>,
    /// PEM key of the client certificate.
    #[arg(long, global = true, env = "FLOTILLA_KEY", help_heading = CONNECTION_HEADING)]
    pub key: Option<PathBuf>,
    /// Output format.
    #[arg(short, long, global = true, value_enum, default_value_t, help_heading = GLOBAL_HEADING)]
    pub output: output::Format,
    /// Request id (UUIDv7) for retrying a change whose outcome is unknown. A retry with the same id returns the same
    /// result and is not applied twice.
    #[arg(long, global = true, help_heading = GLOBAL_HEADING)]
    pub request_id: Option<String>,
}

/// The admin commands.
#[derive(Subcommand, Clone, Debug)]
pub enum AdminCommand {
    /// Manages users, their credentials and their permissions.
    #[command(subcommand)]
    User(user::UserCommand),
    /// Imports users and passwords from another server's SQL tables, dumps or password files.
    #[command(subcommand)]
    Import(Box<import::ImportCommand>),
    /// Lists and ends sessions on all nodes.
    #[command(subcommand)]
    Session(session::SessionCommand),
    /// Shows refused logins, and manages banned addresses.
    #[command(subcommand)]
    Login(login::LoginCommand),
    /// Shows the hooks and servers that check logins.
    #[command(subcommand)]
    Directory(directory::DirectoryCommand),
    /// Checks single sign-on, binds users to people, and revokes a person's tokens.
    #[command(subcommand)]
    SignOn(sign_on::SignOnCommand),
    /// Manages the lists of blocked and safe addresses.
    #[command(subcommand)]
    Ban(ban::BanCommand),
    /// Manages quota limits, usage and scans.
    #[command(subcommand)]
    Quota(quota::QuotaCommand),
    /// Moves a user's files to another storage.
    #[command(subcommand)]
    Move(moves::MoveCommand),
    /// Lists hook calls that are pending or given up, and sends them again.
    #[command(subcommand)]
    Action(action::ActionCommand),
    /// Moves files and sends notices when a file comes, or when it does not.
    #[command(subcommand)]
    Automation(Box<automation::AutomationCommand>),
    /// Lists and removes interrupted uploads.
    #[command(subcommand)]
    Upload(upload::UploadCommand),
    /// Lists and revokes the links that users have made in the portal.
    #[command(subcommand)]
    Link(link::LinkCommand),
    /// Shows and resets what users have transferred.
    #[command(subcommand)]
    TransferQuota(transfer_quota::TransferQuotaCommand),
    /// Lists and removes users' expired files.
    #[command(subcommand)]
    Retention(retention::RetentionCommand),
    /// Manages the cluster and its nodes.
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    /// Manages admins and their permissions.
    #[command(subcommand)]
    Admin(admin::AdminsCommand),
    /// Manages groups, whose members inherit their settings and folders.
    #[command(subcommand)]
    Group(records::GroupCommand),
    /// Manages virtual folders, which users and groups mount.
    #[command(subcommand)]
    Folder(records::FolderCommand),
    /// Manages roles. An admin with a role can see and change only users with that role.
    #[command(subcommand)]
    Role(records::RoleCommand),
    /// Manages the SSH host keys that all nodes share.
    #[command(subcommand)]
    HostKey(host_key::HostKeyCommand),
    /// Manages the authorities of SSH user certificates, and revokes certificates.
    #[command(subcommand)]
    Authority(authority::AuthorityCommand),
    /// Manages admin tokens.
    #[command(subcommand)]
    Token(token::TokenCommand),
    /// Manages API keys for programs that act as an admin.
    #[command(subcommand)]
    ApiKey(api_key::ApiKeyCommand),
    /// Searches the history of files, logins, admin changes and nodes.
    #[command(after_help = "Examples:
  flotilla events --user partner --path /in --from 2027-01-31
  flotilla events --name 'invoice-*.csv' --kind upload
  flotilla events --name-part 4711
  flotilla events --changes --follow")]
    Events(events::EventsArgs),
    /// Saves, inspects and restores backups of users, quotas and settings.
    #[command(subcommand)]
    Backup(backup::BackupCommand),
    /// Checks that a node responds and can reach a quorum.
    Ping,
}

impl AdminCommand {
    /// Returns whether the command generates a secret and sends its hash to the cluster.
    fn makes_secret(&self) -> bool {
        matches!(
            self,
            AdminCommand::Token(token::TokenCommand::Create { .. } | token::TokenCommand::Reset { .. })
                | AdminCommand::ApiKey(api_key::ApiKeyCommand::Add { .. })
                | AdminCommand::Cluster(cluster::ClusterCommand::Token { .. })
        )
    }
}

/// Runs a command, prints its output or error, and returns the exit code.
pub fn run(runtime: &Runtime, command: AdminCommand, mut globals: Globals, machine: &Machine) -> ExitCode {
    let format = globals.output;
    output::terminal::detect();
    if globals.endpoint.is_none() {
        globals.endpoint = connect::local_endpoint(&globals, machine);
    }
    match runtime.block_on(execute(command, globals, machine).boxed_local()) {
        Ok(output) => output.print(format),
        Err(failure) => {
            eprintln!("flotilla: {failure}");
            failure.exit_code()
        }
    }
}

async fn execute(command: AdminCommand, globals: Globals, machine: &Machine) -> Result<Output, CliError> {
    let format = globals.output;
    if globals.request_id.is_some() && command.makes_secret() {
        return Err(CliError::usage(
            "--request-id: not allowed with a command that generates a secret. If the first call succeeded, the \
             cluster keeps the first secret. Delete anything that call created, and run the command again without \
             --request-id",
        ));
    }
    if globals.key.is_some() && globals.cert.is_none() {
        return Err(CliError::usage(
            "--key is the key of an admin's client certificate and needs --cert; for a user's public keys, use \
             --key-file FILE",
        ));
    }
    if let AdminCommand::Cluster(cluster::ClusterCommand::Recover { config, others_are_lost, keep_join_secret }) =
        &command
    {
        return cluster::recover(machine, config, *others_are_lost, *keep_join_secret);
    }
    if let AdminCommand::SignOn(sign_on::SignOnCommand::Check { config }) = &command {
        return sign_on::check(machine, config).await;
    }
    // Some of these commands need no cluster.
    if let AdminCommand::Events(arguments) = command {
        return events::run(arguments, &globals, &mut std::io::stdout()).boxed_local().await;
    }
    if let AdminCommand::Backup(command) = command {
        return backup::run(command, &globals, machine).boxed_local().await;
    }
    if let AdminCommand::Import(command) = command {
        return import::run(*command, &globals).boxed_local().await;
    }
    if let AdminCommand::Token(token::TokenCommand::Reset { name, data, out }) = command {
        return token::reset(name, &data, out, globals).boxed_local().await;
    }
    if let AdminCommand::Admin(admin::AdminsCommand::ChangePassword(arguments)) = command {
        return own_password::run(arguments, &globals).boxed_local().await;
    }
    let client = match &command {
        // A node refuses to remove itself.
        AdminCommand::Cluster(cluster::ClusterCommand::Remove { node, .. }) => {
            Client::connect_to_other_than(*node, &globals).boxed_local().await?
        }
        _ => Client::connect(&globals).await?,
    };
    // The compiler copies an unboxed future into each unit of code that polls it.
    let answer = match command {
        AdminCommand::User(command) => user::run(&client, command, format).boxed_local(),
        AdminCommand::Session(command) => session::run(&client, command).boxed_local(),
        AdminCommand::Directory(command) => directory::run(&client, command).boxed_local(),
        AdminCommand::Login(command) => login::run(&client, command).boxed_local(),
        AdminCommand::SignOn(command) => sign_on::run(&client, command).boxed_local(),
        AdminCommand::Ban(command) => ban::run(&client, command).boxed_local(),
        AdminCommand::Quota(command) => quota::run(&client, command).boxed_local(),
        AdminCommand::Move(command) => moves::run(&client, command).boxed_local(),
        AdminCommand::Action(command) => action::run(&client, command).boxed_local(),
        AdminCommand::Automation(command) => automation::run(&client, *command).boxed_local(),
        AdminCommand::TransferQuota(command) => transfer_quota::run(&client, command).boxed_local(),
        AdminCommand::Retention(command) => retention::run(&client, command).boxed_local(),
        AdminCommand::Link(command) => link::run(&client, command).boxed_local(),
        AdminCommand::Upload(command) => upload::run(&client, command).boxed_local(),
        AdminCommand::Cluster(command) => cluster::run(&client, command, format).boxed_local(),
        AdminCommand::Authority(command) => authority::run(&client, command).boxed_local(),
        AdminCommand::HostKey(command) => host_key::run(&client, command).boxed_local(),
        AdminCommand::Token(command) => token::run(&client, command).boxed_local(),
        AdminCommand::Admin(command) => admin::run(&client, command).boxed_local(),
        AdminCommand::Group(command) => records::group(&client, command).boxed_local(),
        AdminCommand::Folder(command) => records::folder(&client, command).boxed_local(),
        AdminCommand::Role(command) => records::role(&client, command).boxed_local(),
        AdminCommand::ApiKey(command) => api_key::run(&client, command).boxed_local(),
        AdminCommand::Backup(_) | AdminCommand::Events(_) | AdminCommand::Import(_) => unreachable!("answered above"),
        AdminCommand::Ping => cluster::ping(&client).boxed_local(),
    };
    answer.await
}
