//! The `flotilla directory` commands.

use clap::Subcommand;
use flotilla_proto::admin::v1;
use serde_json::{Map, Value, json};

use super::connect::Client;
use super::failure::CliError;
use super::output::{Data, Format, Output};

#[derive(Subcommand, Clone, Debug)]
pub enum DirectoryCommand {
    /// Lists the directories as the answering node finds them, and the users with held fields.
    List,
    /// Hands a user to its directory. Its held fields get the directory's values, and its suspension ends.
    Reset { username: String },
    /// Shows what the directories say about a name, and the user that a login would store. It changes nothing.
    #[command(after_help = "Example:\n  flotilla directory check smith")]
    Check {
        /// The name as a client would type it.
        name: String,
    },
    /// Ties a user to the LDAP entry that currently has its name. That entry gets the user's files.
    #[command(after_help = "Example:\n  flotilla directory link smith --login jones")]
    Link {
        username: String,
        /// The name that finds the entry, if it is not the user's.
        #[arg(long)]
        login: Option<String>,
    },
}

const COLUMNS: &[&str] = &["name", "kind", "users", "state", "failed_at", "last_error"];

pub(super) async fn run(client: &Client, command: DirectoryCommand) -> Result<Output, CliError> {
    match command {
        DirectoryCommand::List => {
            let all = client.directories().list_directories(v1::ListDirectoriesRequest {}).await?.into_inner();
            let output = Output::many(COLUMNS, all.directories.iter().map(row).collect());
            Ok(all.directories.iter().flat_map(|one| &one.edited_users).fold(output, |output, user| {
                output.with_note(&format!("{} keeps an admin's {}", user.username, user.fields.join(", ")))
            }))
        }
        DirectoryCommand::Reset { username } => {
            let done = format!("{username} follows its directory from the next login on");
            let request = v1::ResetDirectoryUserRequest { username, request_id: client.request_id.clone() };
            Ok(Output::changed(&done, client.changed(client.directories().reset_directory_user(request).await)?.result))
        }
        DirectoryCommand::Check { name } => {
            let request = v1::CheckDirectoriesRequest { username: name.clone() };
            let findings = client.directories().check_directories(request).await?.into_inner().findings;
            let rows = Vec::from_iter(findings.iter().map(finding));
            let texts = Vec::from_iter(rows.iter().map(|row| Data::One(row.clone()).text(Format::Table)));
            let output = Output::preformatted(rows.into(), texts.join("\n"));
            Ok(if texts.is_empty() {
                output.with_note(&format!("this node asks no directory about {name}"))
            } else {
                output
            })
        }
        DirectoryCommand::Link { username, login } => {
            let done = format!("{username} belongs to the entry of {}", login.as_ref().unwrap_or(&username));
            let (login, request_id) = (login.unwrap_or_default(), client.request_id.clone());
            let request = v1::LinkDirectoryUserRequest { username, login, request_id };
            Ok(Output::changed(&done, client.changed(client.directories().link_directory_user(request).await)?.result))
        }
    }
}

/// Leaves out the empty fields, and those of a user who was not found.
fn finding(row: &v1::DirectoryFinding) -> Value {
    let mut all = json!(row);
    if row.username.is_empty() {
        (all["is_new"], all["is_enabled"]) = (Value::Null, Value::Null);
    }
    if let Some(fields) = all.as_object_mut() {
        fields.retain(|_, value| ![Value::Null, json!(""), json!([])].contains(value));
    }
    all
}

fn row(directory: &v1::Directory) -> Value {
    let edited = directory.edited_users.iter().map(|user| (user.username.clone(), json!(user.fields)));
    json!({
        "name": directory.name,
        "kind": directory.kind,
        "users": directory.users,
        "state": directory.state,
        "failed_at": directory.failed_at,
        "last_error": directory.last_error,
        "edited_users": Map::from_iter(edited),
    })
}
