//! The `flotilla link` commands, which list and revoke a user's links.

use clap::Subcommand;
use flotilla_proto::admin::v1;

use super::connect::Client;
use super::failure::CliError;
use super::output::{Output, to_json};

#[derive(Subcommand, Clone, Debug)]
pub enum LinkCommand {
    /// Lists a user's links. Their secrets are not stored.
    List { username: String },
    /// Ends a link, and cuts the transfers of its guests.
    Revoke {
        username: String,
        /// The link's id, as shown by `list` and in the history.
        id: String,
    },
}

const COLUMNS: &[&str] = &["id", "kind", "path", "uses", "max_uses", "expires_at", "ended"];

pub(super) async fn run(client: &Client, command: LinkCommand) -> Result<Output, CliError> {
    match command {
        LinkCommand::List { username } => {
            let links = client.links().list_links(v1::ListLinksRequest { username }).await?.into_inner().links;
            Ok(Output::many(COLUMNS, links.into_iter().map(to_json).collect()))
        }
        LinkCommand::Revoke { username, id } => {
            let request = v1::RevokeLinkRequest { username, id, request_id: client.request_id.clone() };
            let answer = client.links().revoke_link(request).await;
            let answer = answer.map_err(|status| CliError::of_change(status, &client.request_id))?.into_inner();
            Ok(Output::changed("the link has ended", answer.result))
        }
    }
}
