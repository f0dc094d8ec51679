//! The `flotilla upload` commands, which list and remove interrupted uploads.

use clap::Subcommand;
use flotilla_proto::admin::v1;

use super::connect::Client;
use super::failure::CliError;
use super::output::{Output, to_json};

#[derive(Subcommand, Clone, Debug)]
pub enum UploadCommand {
    /// Lists the interrupted uploads that can be resumed.
    List {
        /// Lists only this user's uploads.
        #[arg(long)]
        user: Option<String>,
    },
    /// Discards an interrupted upload. A scan follows, which deletes its data and frees its quota.
    Remove {
        username: String,
        /// The upload's id, as shown by `list`.
        id: String,
    },
}

const COLUMNS: &[&str] = &["username", "id", "name", "kept_size", "in_use", "modified_at"];

pub(super) async fn run(client: &Client, command: UploadCommand) -> Result<Output, CliError> {
    match command {
        UploadCommand::List { user } => list(client, user).await,
        UploadCommand::Remove { username, id } => {
            let request = v1::RemoveUploadRequest { username, id, request_id: client.request_id.clone() };
            let answer = client.uploads().remove_upload(request).await;
            let answer = answer.map_err(|status| CliError::of_change(status, &client.request_id))?.into_inner();
            Ok(Output::changed("the upload is removed, and a scan will free its space", answer.result))
        }
    }
}

async fn list(client: &Client, username: Option<String>) -> Result<Output, CliError> {
    let (mut rows, mut page_token) = (Vec::new(), String::new());
    loop {
        let request = v1::ListUploadsRequest { page_size: 1000, page_token, username: username.clone() };
        let page = client.uploads().list_uploads(request).await?.into_inner();
        rows.extend(page.uploads.into_iter().map(to_json));
        if page.next_page_token.is_empty() {
            return Ok(Output::many(COLUMNS, rows));
        }
        page_token = page.next_page_token;
    }
}
