//! The `flotilla admin` commands, which manage admin accounts.

use clap::{Args, Subcommand};
use flotilla_proto::FieldMask;
use flotilla_proto::admin::v1;
use serde_json::{Value, json};

use super::api_key;
use super::connect::Client;
use super::failure::CliError;
use super::output::{Data, Output};
use super::own_password::ChangePasswordArgs;
use super::user::{PasswordKind, PasswordSource};

#[derive(Subcommand, Clone, Debug)]
pub enum AdminsCommand {
    /// Creates an admin. Prompts for a password by default.
    #[command(after_help = "Example:\n  flotilla admin add support --permission view_users --permission view_conns")]
    Add {
        username: String,
        #[command(flatten)]
        fields: AdminFields,
        #[command(flatten)]
        password: PasswordSource,
        /// Format of the given password.
        #[arg(long, value_enum, default_value_t)]
        password_kind: PasswordKind,
        /// Creates the admin in the disabled state.
        #[arg(long)]
        disabled: bool,
    },
    /// Lists admins in order of name.
    List,
    /// Shows an admin.
    Show { username: String },
    /// Changes the given fields. The change applies to the admin's next call, on every node.
    Update {
        username: String,
        #[command(flatten)]
        fields: AdminFields,
        /// Allows the admin to log in again.
        #[arg(long, conflicts_with = "disable")]
        enable: bool,
        /// Disables the admin and revokes their login tokens.
        #[arg(long)]
        disable: bool,
        /// Fails unless the record still has this revision.
        #[arg(long)]
        expected_revision: Option<u64>,
    },
    /// Deletes an admin with their tokens and API keys.
    Remove {
        username: String,
        /// Fails unless the record still has this revision.
        #[arg(long)]
        expected_revision: Option<u64>,
    },
    /// Changes your own password. Asks for the current one, and needs no token.
    ChangePassword(ChangePasswordArgs),
    /// Sets a secret for one-time codes, prints its otpauth: address, and ends the admin's logins.
    Totp(super::totp::TotpArgs),
    /// Sets the password and revokes the admin's login tokens. Lists their API keys, which stay valid.
    Passwd {
        username: String,
        #[command(flatten)]
        password: PasswordSource,
        /// Format of the given password.
        #[arg(long, value_enum, default_value_t)]
        password_kind: PasswordKind,
    },
}

#[derive(Args, Clone, Debug, Default)]
pub struct AdminFields {
    /// Admin permission, such as view_users, or "*" for all. Can be repeated.
    #[arg(long = "permission")]
    permissions: Vec<String>,
    /// Email address, for reference only. No mail is sent.
    #[arg(long)]
    email: Option<String>,
    /// Free-text description.
    #[arg(long)]
    description: Option<String>,
    /// Free text for use by other programs.
    #[arg(long)]
    additional_info: Option<String>,
    /// Restricts the admin to users with this role. "" removes the role.
    #[arg(long)]
    role: Option<String>,
    /// Address or network that the admin may connect from. Can be repeated. Replaces the current list. "" allows all.
    #[arg(long = "allowed-ip")]
    allow_list: Vec<String>,
    /// Whether an API key that is not bound to an admin may act as this admin. Turning it off removes the admin's own
    /// keys.
    #[arg(long)]
    allow_api_key_auth: Option<bool>,
}

impl AdminFields {
    /// Copies the options given on the command line into `admin`, and adds their field names to the update mask.
    fn apply(self, admin: &mut v1::Admin, mask: &mut Vec<String>) {
        let mut named = |name: &str| mask.push(name.to_owned());
        if !self.permissions.is_empty() {
            admin.permissions = self.permissions;
            named("permissions");
        }
        if !self.allow_list.is_empty() {
            admin.allow_list = self.allow_list.into_iter().filter(|text| !text.is_empty()).collect();
            named("allow_list");
        }
        if let Some(allow) = self.allow_api_key_auth {
            admin.allow_api_key_auth = allow;
            named("allow_api_key_auth");
        }
        let texts = [
            ("email", self.email, &mut admin.email),
            ("description", self.description, &mut admin.description),
            ("additional_info", self.additional_info, &mut admin.additional_info),
            ("role", self.role, &mut admin.role),
        ];
        for (name, given, field) in texts {
            if let Some(text) = given {
                *field = text;
                named(name);
            }
        }
    }
}

const COLUMNS: &[&str] = &["username", "status", "permissions", "role", "email", "revision"];

pub(super) async fn run(client: &Client, command: AdminsCommand) -> Result<Output, CliError> {
    match command {
        AdminsCommand::Add { username, fields, password, password_kind, disabled } => {
            let password_kind = password_kind.wire();
            let mut admin = v1::Admin { username: username.clone(), password_kind, ..Default::default() };
            fields.apply(&mut admin, &mut Vec::new());
            if admin.permissions.is_empty() {
                return Err(CliError::usage("--permission: none given; \"*\" is all"));
            }
            if disabled {
                admin.status = v1::UserStatus::Disabled.into();
            }
            let password = password.read(&username)?;
            let request_id = client.request_id.clone();
            let request = v1::CreateAdminRequest { admin: Some(admin), password, request_id };
            let answer = client.changed(client.admins().create_admin(request).await)?;
            Ok(with_admin(Output::changed(&format!("admin {username} is created"), answer.result), answer.admin))
        }
        AdminsCommand::List => list(client).await,
        AdminsCommand::Show { username } => {
            let request = v1::GetAdminRequest { username, consistency: 0 };
            let admin = client.admins().get_admin(request).await?.into_inner().admin;
            Ok(Output::one(to_json(&admin.unwrap_or_default())))
        }
        AdminsCommand::Update { username, fields, enable, disable, expected_revision } => {
            let mut admin = v1::Admin { username: username.clone(), ..Default::default() };
            let mut mask = Vec::new();
            fields.apply(&mut admin, &mut mask);
            if enable || disable {
                let status = if enable { v1::UserStatus::Enabled } else { v1::UserStatus::Disabled };
                admin.status = status.into();
                mask.push("status".to_owned());
            }
            if mask.is_empty() {
                return Err(CliError::usage("nothing to change: give an option, `--help` lists them"));
            }
            update(client, admin, mask, None, expected_revision, &format!("admin {username} is updated")).await
        }
        AdminsCommand::Remove { username, expected_revision } => {
            let request_id = client.request_id.clone();
            let request = v1::DeleteAdminRequest { username: username.clone(), expected_revision, request_id };
            let answer = client.changed(client.admins().delete_admin(request).await)?;
            Ok(Output::changed(&format!("admin {username} is deleted"), answer.result))
        }
        AdminsCommand::Totp(arguments) => super::totp::admin(client, arguments).await,
        AdminsCommand::ChangePassword(_) => unreachable!("it makes its own connection"),
        AdminsCommand::Passwd { username, password, password_kind } => {
            let password = password.read(&username)?;
            let password = password.ok_or_else(|| CliError::usage("--no-password: disable the admin instead"))?;
            passwd(client, &username, password, password_kind).await
        }
    }
}

async fn update(
    client: &Client,
    admin: v1::Admin,
    paths: Vec<String>,
    password: Option<String>,
    expected_revision: Option<u64>,
    what: &str,
) -> Result<Output, CliError> {
    let request = v1::UpdateAdminRequest {
        admin: Some(admin),
        update_mask: Some(FieldMask { paths }),
        expected_revision,
        request_id: client.request_id.clone(),
        password,
    };
    let answer = client.changed(client.admins().update_admin(request).await)?;
    Ok(with_admin(Output::changed(what, answer.result), answer.admin))
}

/// Changes the password and lists the admin's API keys, since anyone with the old password could have created some.
async fn passwd(client: &Client, username: &str, password: String, kind: PasswordKind) -> Result<Output, CliError> {
    let admin = v1::Admin { username: username.to_owned(), password_kind: kind.wire(), ..Default::default() };
    let (mask, what) = (vec!["password".to_owned()], format!("password of admin {username} is changed"));
    let mut output = update(client, admin, mask, Some(password), None, &what).await?;
    let of_admin = |keys: Vec<v1::ApiKey>| keys.into_iter().filter(|key| key.admin == username).map(|key| key.id);
    match api_key::all(client).await.map(|keys| of_admin(keys).collect::<Vec<_>>()) {
        Ok(keys) if keys.is_empty() => {}
        Ok(keys) => output.notes.push(format!(
            "API keys of {username} stay valid: {} (revoke one with flotilla api-key remove ID)",
            keys.join(", ")
        )),
        Err(_) => output.notes.push(format!("API keys of {username} stay valid: see flotilla api-key list")),
    }
    Ok(output)
}

async fn list(client: &Client) -> Result<Output, CliError> {
    let mut rows = Vec::new();
    let mut token = String::new();
    loop {
        let page = Some(v1::Page { size: 1000, token, consistency: 0 });
        let page = client.admins().list_admins(v1::ListAdminsRequest { page }).await?.into_inner();
        rows.extend(page.admins.iter().map(to_json));
        if page.next_page_token.is_empty() {
            return Ok(Output::many(COLUMNS, rows));
        }
        token = page.next_page_token;
    }
}

fn with_admin(output: Output, admin: Option<v1::Admin>) -> Output {
    match admin {
        Some(admin) => output.with(Data::Preformatted(to_json(&admin), String::new())),
        None => output,
    }
}

/// Converts an admin to JSON, with the REST API's field names.
fn to_json(admin: &v1::Admin) -> Value {
    let mut filters = json!({"allow_list": admin.allow_list, "allow_api_key_auth": admin.allow_api_key_auth});
    if admin.has_totp {
        filters["totp_config"] = json!({"enabled": true});
    }
    json!({
        "username": admin.username,
        "status": i32::from(admin.status == i32::from(v1::UserStatus::Enabled)),
        "permissions": admin.permissions,
        "role": admin.role,
        "email": admin.email,
        "description": admin.description,
        "additional_info": admin.additional_info,
        "filters": filters,
        "has_password": admin.has_password,
        "created_at": admin.created_at,
        "updated_at": admin.updated_at,
        "revision": admin.revision,
    })
}
