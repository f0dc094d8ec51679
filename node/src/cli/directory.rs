//! The `flotilla directory` commands.

use clap::Subcommand;
use flotilla_proto::admin::v1;
use serde_json::{Map, Value, json};

use super::connect::Client;
use super::failure::CliError;
use super::output::Output;

#[derive(Subcommand, Clone, Debug)]
pub enum DirectoryCommand {
    /// Lists the directories as the answering node finds them, and the users whom admins have edited.
    List,
    /// Lets a user's directory replace the fields that admins have edited, at the next login.
    Reset { username: String },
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
    }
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
