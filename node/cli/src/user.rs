//! The `flotilla user` commands, which manage SFTP users.

mod dry_run;
mod folders;
mod history;
mod key;
mod list;
mod setup;
pub(super) mod shown;

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use flotilla_api::human::date;
use flotilla_proto::FieldMask;
use flotilla_proto::admin::v1;

use self::key::KeyCommand;
use self::shown::to_json;
use super::connect::Client;
use super::failure::CliError;
use super::mounts::{MountCommand, forget_quotas};
use super::output::{Data, Format, Output};
use super::preview;
use super::secret;
use super::user_fields::UserFields;
use crate::confirm::confirm;

#[derive(Subcommand, Clone, Debug)]
pub enum UserCommand {
    /// Creates a user. Prompts for a password by default.
    #[command(after_help = "Examples:
  flotilla user add partner --quota-size 10GiB --max-sessions 2
  flotilla user add partner --key-file partner.pub --no-password --preset drop-box
  flotilla user add partner --key-file partner.pub --no-password --permission /=list,download")]
    Add {
        username: String,
        #[command(flatten)]
        fields: Box<UserFields>,
        #[command(flatten)]
        password: PasswordSource,
        /// Format of the given password.
        #[arg(long, value_enum, default_value_t)]
        password_kind: PasswordKind,
        /// Binds the user to this name at the identity provider. It then gets no password unless you give one.
        #[arg(long, value_name = "NAME")]
        sign_on: Option<String>,
        /// Creates the user in the disabled state.
        #[arg(long)]
        disabled: bool,
        #[command(flatten)]
        folders: folders::FolderOptions,
        /// Shows the values that would change, the sessions that would end and the warnings. Changes nothing.
        #[arg(long)]
        dry_run: bool,
    },
    /// Makes the home and the missing folders that a user's permissions name.
    MakeFolders { username: String },
    /// Checks whether a user may log in and do something in a folder, and names the rules that decide.
    #[command(after_help = "Example:\n  flotilla user check partner --permission upload --folder /in")]
    Check(dry_run::CheckArgs),
    /// Lists, filters and sorts users.
    List(list::ListArgs),
    /// Lists the users who are over 90 % of a quota or expire within 14 days.
    Watchlist {
        /// Reads the node's local state, which may be stale. Works without a quorum.
        #[arg(long)]
        stale: bool,
    },
    /// Shows a user's values in force, and the groups that they come from.
    Show {
        username: String,
        /// Shows the settings as they were at this time, or at the end of this day: 2027-01-31, yesterday, 2h.
        #[arg(long, value_parser = date::parse_until)]
        at: Option<u64>,
    },
    /// Shows who changed a user or its groups, and how, newest first.
    History(history::HistoryArgs),
    /// Changes the given fields. A change that takes access away ends the affected sessions before it returns.
    #[command(after_help = "Examples:
  flotilla user update partner --disable
  flotilla user update partner --permission /=list --permission /in=upload")]
    Update {
        username: String,
        #[command(flatten)]
        fields: Box<UserFields>,
        /// Allows the user to log in again.
        #[arg(long, conflicts_with = "disable")]
        enable: bool,
        /// Disables the user and ends their sessions.
        #[arg(long)]
        disable: bool,
        /// Shows the values that would change, the sessions that would end and the files that retention would remove.
        /// Changes nothing.
        #[arg(long)]
        dry_run: bool,
        /// Fails unless the record still has this revision.
        #[arg(long)]
        expected_revision: Option<u64>,
    },
    /// Takes a user from its import or its directory, which then revokes nothing. Its held fields stay.
    TakeOver { username: String },
    /// Deletes a user and ends their sessions. Their files stay.
    Remove {
        username: String,
        /// Fails unless the record still has this revision.
        #[arg(long)]
        expected_revision: Option<u64>,
        /// Deletes the user even if its directory would create it again at its next login.
        #[arg(long)]
        may_return: bool,
        /// Shows the values that would change, the sessions that would end and the warnings. Changes nothing.
        #[arg(long)]
        dry_run: bool,
    },
    /// Sets or removes the password. Sessions opened with the old one end.
    #[command(after_help = "Example:\n  flotilla user passwd partner --password-file password.txt")]
    Passwd {
        username: String,
        #[command(flatten)]
        password: PasswordSource,
        /// Format of the given password.
        #[arg(long, value_enum, default_value_t)]
        password_kind: PasswordKind,
        /// The user must change the password in the portal within 7 days. The password works for nothing else.
        #[arg(long, conflicts_with = "no_password")]
        temporary: bool,
    },
    /// Manages a user's public keys.
    #[command(subcommand)]
    Key(KeyCommand),
    #[command(flatten)]
    Mounts(MountCommand),
    /// Makes the user change its password or set up one-time codes at its next login to the portal.
    #[command(after_help = "Example:\n  flotilla user setup partner --password --codes --within 3d")]
    Setup(setup::SetupArgs),
    /// Sets a secret for one-time codes, prints its otpauth: address, and ends the user's sessions.
    Totp {
        #[command(flatten)]
        arguments: super::totp::TotpArgs,
        /// Asks for a code only over this protocol, and always in the portal (HTTP). Default: all.
        #[arg(long, value_parser = flotilla_model::Protocol::FILTER_NAMES, conflicts_with = "remove")]
        protocol: Vec<String>,
    },
}

/// The format of a given password.
#[derive(ValueEnum, Clone, Copy, Debug, Default)]
pub enum PasswordKind {
    /// Detect the format: keep a supported hash, refuse other hashes, and treat anything else as cleartext
    #[default]
    Auto,
    /// Cleartext, even if it looks like a hash
    Clear,
    /// A password hash
    Hash,
}

impl PasswordKind {
    pub(super) fn wire(self) -> i32 {
        match self {
            PasswordKind::Auto => v1::PasswordKind::Unspecified,
            PasswordKind::Clear => v1::PasswordKind::Clear,
            PasswordKind::Hash => v1::PasswordKind::Hash,
        }
        .into()
    }
}

/// The source of a password, which is never passed as an argument.
#[derive(Args, Clone, Debug, Default)]
#[group(multiple = false)]
pub struct PasswordSource {
    /// File that holds the password; - is stdin.
    #[arg(long)]
    pub(super) password_file: Option<PathBuf>,
    /// Sets no password, so logging in requires a key.
    #[arg(long)]
    pub(super) no_password: bool,
}

impl PasswordSource {
    pub(super) fn read(&self, username: &str) -> Result<Option<String>, CliError> {
        match (&self.password_file, self.no_password) {
            (_, true) => Ok(None),
            (Some(path), _) => secret::from_file(path).map(Some),
            (None, _) => secret::prompt(username),
        }
    }
}

const COLUMNS: &[&str] = &[
    "username",
    "status",
    "home_dir",
    "max_sessions",
    "quota_size",
    "used_quota_size",
    "quota_files",
    "used_quota_files",
    "revision",
];

pub(super) async fn run(client: &Client, command: UserCommand, format: Format) -> Result<Output, CliError> {
    match command {
        UserCommand::Add { username, fields, password, password_kind, sign_on, disabled, folders, dry_run } => {
            let no_password = password.no_password || (sign_on.is_some() && password.password_file.is_none());
            let password = PasswordSource { no_password, ..password };
            let request = creation(client, username, *fields, (password, password_kind), disabled, folders)?;
            if sign_on.is_none() && lacks_login(&request) {
                return Err(CliError::usage("a user needs a password or a public key to log in"));
            }

            if dry_run {
                return preview::output(client.previews().create_user(request).await, false);
            }
            add(client, request, sign_on.as_deref()).await
        }
        UserCommand::MakeFolders { username } => folders::make(client, username).await,
        UserCommand::Check(arguments) => dry_run::check(client, arguments).await,
        UserCommand::List(arguments) => list::list(client, arguments).await,
        UserCommand::Watchlist { stale } => list::watchlist(client, stale).await,
        UserCommand::History(arguments) => history::list(client, arguments, format).await,
        UserCommand::Show { username, at: Some(time) } => history::show_at(client, username, time).await,
        UserCommand::Show { username, at: None } => Ok(shown::show(&get(client, username).await?)),
        UserCommand::Update { username, fields, enable, disable, dry_run, expected_revision } => {
            let mut change = UserEdit { expected_revision, ..UserEdit::of(&username) };
            if fields.needs_current() {
                let current = get(client, username.clone()).await?;
                (change.user.filters, change.user.rules, change.user.groups) =
                    (current.filters, current.rules, current.groups);
                change.expected_revision.get_or_insert(current.revision);
            }
            fields.apply(&mut change.user, &mut change.mask)?;
            if enable || disable {
                let status = if enable { v1::UserStatus::Enabled } else { v1::UserStatus::Disabled };
                change.user.status = status.into();
                change.mask.push("status".to_owned());
            }
            if change.mask.is_empty() {
                return Err(CliError::usage("nothing to change: give an option, `--help` lists them"));
            }
            if dry_run {
                return dry_run::update(client, change).await;
            }
            confirm_dropped_store(client, &change).await?;
            update(client, change, &format!("user {username} is updated")).await
        }
        UserCommand::TakeOver { username } => {
            let done = format!("user {username} is taken over");
            let request = v1::TakeOverUserRequest { username, request_id: client.request_id.clone() };
            Ok(Output::changed(&done, client.changed(client.users().take_over_user(request).await)?.result))
        }
        UserCommand::Remove { username, expected_revision, may_return, dry_run } => {
            let request_id = client.request_id.clone();
            let request = v1::DeleteUserRequest { username, expected_revision, request_id, may_return };
            if dry_run {
                return preview::output(client.previews().delete_user(request).await, false);
            }
            remove(client, request).await
        }
        UserCommand::Passwd { username, password, password_kind, temporary: true } => {
            setup::give_temporary_password(client, username, password, password_kind).await
        }
        UserCommand::Passwd { username, password, password_kind, temporary: false } => {
            passwd(client, &username, password, password_kind).await
        }
        UserCommand::Setup(arguments) => setup::run(client, arguments).await,
        UserCommand::Totp { arguments, protocol } => super::totp::user(client, arguments, protocol).await,
        UserCommand::Mounts(command) => change_mounts(client, command).await,
        UserCommand::Key(command) => key::run(client, command).await,
    }
}

async fn passwd(
    client: &Client,
    username: &str,
    source: PasswordSource,
    kind: PasswordKind,
) -> Result<Output, CliError> {
    let password = source.read(username)?;
    if password.is_none() && !source.no_password {
        confirm(&format!("an empty answer removes the password of {username}"))?;
    }
    let outcome = format!("password of {username} is {}", if password.is_some() { "changed" } else { "removed" });
    let mut change = UserEdit { mask: vec!["password".to_owned()], password, ..UserEdit::of(username) };
    change.user.password_kind = kind.wire();
    let request = change.request(client);

    // UpdateUser can also remove a password, so only a caller without edit_users gets the narrower call.
    let answer = client.users().update_user(request.clone()).await;
    let is_forbidden = answer.as_ref().is_err_and(|status| status.code() == tonic::Code::PermissionDenied);
    if is_forbidden && let Some(password) = request.password {
        let reset = v1::ResetPasswordRequest {
            username: username.to_owned(),
            password,
            password_kind: kind.wire(),
            request_id: request.request_id,
            temporary: false,
        };
        let answer = client.users().reset_password(reset).await;
        return Ok(Output::changed(&outcome, client.changed(answer)?.result));
    }

    let answer = client.changed(answer)?;
    Ok(with_user(Output::changed(&outcome, answer.result), answer.user))
}

fn creation(
    client: &Client,
    username: String,
    fields: UserFields,
    (password, kind): (PasswordSource, PasswordKind),
    disabled: bool,
    folders::FolderOptions { preset, make_folders }: folders::FolderOptions,
) -> Result<v1::CreateUserRequest, CliError> {
    let mut user = v1::User { username: username.clone(), ..Default::default() };
    if preset.is_none() {
        user.permissions.insert("/".to_owned(), v1::Permissions { names: vec!["*".to_owned()] });
    }
    fields.apply(&mut user, &mut Vec::new())?;
    user.password_kind = kind.wire();
    if disabled {
        user.status = v1::UserStatus::Disabled.into();
    }
    let password = password.read(&username)?;
    let (make_folders, preset) = (make_folders || preset.is_some(), preset.unwrap_or_default());
    let request_id = client.request_id.clone();
    Ok(v1::CreateUserRequest { user: Some(user), password, request_id, preset, make_folders })
}

fn lacks_login(request: &v1::CreateUserRequest) -> bool {
    let has_login = |user: &v1::User| !user.public_keys.is_empty() || has_other_login(user);
    request.password.is_none() && !request.user.as_ref().is_some_and(has_login)
}

/// Returns whether a certificate, a directory or sshd may let the user in. A group may allow certificates.
fn has_other_login(user: &v1::User) -> bool {
    let denied = user.filters.as_ref().map_or(&[][..], |filters| &filters.denied_login_methods);
    user.rules.as_ref().is_some_and(|rules| rules.allow_certificates || !rules.checked_by.is_empty())
        || !user.groups.is_empty()
        || flotilla_model::LoginMethods::denies_all(denied)
}

async fn add(client: &Client, request: v1::CreateUserRequest, sign_on: Option<&str>) -> Result<Output, CliError> {
    let username = request.user.as_ref().map(|user| user.username.clone()).unwrap_or_default();
    let make_folders = request.make_folders;
    let answer = client.users().create_user(request).await;
    let answer = answer.map_err(|status| CliError::of_change(status, &client.request_id))?.into_inner();
    let mut warnings = Vec::new();
    if let Some(name) = sign_on {
        warnings = super::sign_on::bind_new_user(client, &username, name).await?;
    }
    if make_folders {
        folders::require_made(&username, &answer)?;
    }

    let output = Output::changed(&format!("user {username} is created"), answer.result).with_warnings(&warnings);
    Ok(with_user(output, answer.user))
}

async fn change_mounts(client: &Client, command: MountCommand) -> Result<Output, CliError> {
    let v1::User { username, mut virtual_folders, revision, .. } = get(client, command.name().to_owned()).await?;
    forget_quotas(&mut virtual_folders);
    command.apply(&mut virtual_folders)?;
    let mask = vec!["virtual_folders".to_owned()];
    let mut change = UserEdit { mask, expected_revision: Some(revision), ..UserEdit::of(&username) };
    change.user.virtual_folders = virtual_folders;
    update(client, change, &format!("mounts of {username} are changed")).await
}

/// Asks for confirmation if the update would erase the address and credentials of the user's own object store.
///
/// The check reads the current user record. If the admin may not read it, there is no prompt, only the warning in the
/// server's response.
async fn confirm_dropped_store(client: &Client, UserEdit { user, mask, .. }: &UserEdit) -> Result<(), CliError> {
    let has_store = |user: &v1::User| to_json(user)["filesystem"]["provider"].as_u64() > Some(0);
    let leaves_store = mask.iter().any(|field| field == "home_dir" || field == "filesystem") && !has_store(user);
    if leaves_store && get(client, user.username.clone()).await.is_ok_and(|before| has_store(&before)) {
        confirm(&format!(
            "this drops the address, keys and passphrase of the store of {}, and leaves the files there. \
             `flotilla move start` brings them along",
            user.username
        ))?;
    }
    Ok(())
}

/// A partial update of a user.
pub(super) struct UserEdit {
    pub(super) user: v1::User,
    pub(super) mask: Vec<String>,
    pub(super) password: Option<String>,
    pub(super) expected_revision: Option<u64>,
}

impl UserEdit {
    pub(super) fn of(username: &str) -> UserEdit {
        let user = v1::User { username: username.to_owned(), ..Default::default() };
        UserEdit { user, mask: Vec::new(), password: None, expected_revision: None }
    }

    fn request(self, client: &Client) -> v1::UpdateUserRequest {
        v1::UpdateUserRequest {
            user: Some(self.user),
            update_mask: Some(FieldMask { paths: self.mask }),
            password: self.password,
            expected_revision: self.expected_revision,
            request_id: client.request_id.clone(),
        }
    }
}

pub(super) async fn update(client: &Client, change: UserEdit, what: &str) -> Result<Output, CliError> {
    let answer = client.users().update_user(change.request(client)).await;
    let answer = answer.map_err(|status| CliError::of_change(status, &client.request_id))?.into_inner();
    Ok(with_user(Output::changed(what, answer.result), answer.user))
}

async fn remove(client: &Client, request: v1::DeleteUserRequest) -> Result<Output, CliError> {
    let username = request.username.clone();
    let answer = client.users().delete_user(request).await;
    let answer = answer.map_err(|status| CliError::of_change(status, &client.request_id))?.into_inner();
    Ok(Output::changed(&format!("user {username} is deleted"), answer.result))
}

pub(super) async fn get(client: &Client, username: String) -> Result<v1::User, CliError> {
    let request = v1::GetUserRequest { username, consistency: 0 };
    Ok(client.users().get_user(request).await?.into_inner().user.unwrap_or_default())
}

/// Fetches all users in order of name, and converts each with `row`.
pub(super) async fn all<T>(client: &Client, stale: bool, row: fn(&v1::User) -> T) -> Result<Vec<T>, CliError> {
    let mut rows = Vec::new();
    let mut page_token = String::new();
    loop {
        let request = v1::ListUsersRequest { page_size: 1000, page_token, consistency: consistency(stale) };
        let page = client.users().list_users(request).await?.into_inner();
        rows.extend(page.users.iter().map(row));
        if page.next_page_token.is_empty() {
            return Ok(rows);
        }
        page_token = page.next_page_token;
    }
}

pub(super) fn consistency(stale: bool) -> i32 {
    if stale { v1::Consistency::Stale.into() } else { v1::Consistency::Unspecified.into() }
}

/// Adds the user record to JSON and YAML output. The table format omits it.
fn with_user(output: Output, user: Option<v1::User>) -> Output {
    match user {
        Some(user) => output.with(Data::Preformatted(to_json(&user), String::new())),
        None => output,
    }
}
