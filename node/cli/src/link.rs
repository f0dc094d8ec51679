//! The `flotilla link` commands, which list and revoke a user's links.

use clap::Subcommand;
use flotilla_proto::admin::v1;

use super::connect::Client;
use super::failure::CliError;
use super::output::{Output, to_json};

#[derive(Subcommand, Clone, Debug)]
pub enum LinkCommand {
    /// Lists a user's links, or those of all users. Their secrets are not stored.
    List { username: Option<String> },
    /// Ends a link, and interrupts the transfers of its guests.
    Revoke {
        username: String,
        /// The link's id, as shown by `list` and in the history.
        id: String,
    },
}

const COLUMNS: &[&str] =
    &["id", "kind", "path", "uses", "max_uses", "expires_at", "ended", "username", "label", "restrictions"];

pub(super) async fn run(client: &Client, command: LinkCommand) -> Result<Output, CliError> {
    match command {
        LinkCommand::List { username } => list(client, username).await,
        LinkCommand::Revoke { username, id } => {
            let request = v1::RevokeLinkRequest { username, id, request_id: client.request_id.clone() };
            let answer = client.links().revoke_link(request).await;
            let answer = answer.map_err(|status| CliError::of_change(status, &client.request_id))?.into_inner();
            Ok(Output::changed("the link has ended", answer.result))
        }
    }
}

async fn list(client: &Client, username: Option<String>) -> Result<Output, CliError> {
    let mut request = match username {
        Some(username) => v1::ListLinksRequest { username, ..Default::default() },
        None => v1::ListLinksRequest { all_users: true, page_size: 1000, ..Default::default() },
    };

    let mut rows = Vec::new();
    loop {
        let page = client.links().list_links(request.clone()).await?.into_inner();
        rows.extend(page.links.into_iter().map(to_json));

        if page.next_page_token.is_empty() {
            return Ok(Output::many(COLUMNS, rows));
        }
        request.page_token = page.next_page_token;
    }
}
