//! `flotilla ban …`: the block and safe lists.

use clap::Subcommand;
use flotilla_model::BanSpec;
use flotilla_proto::admin::v1;
use serde_json::{Value, json};

use super::connect::Client;
use super::failure::CliError;
use super::login::changed_on_nodes;
use super::output::Output;
use super::preview;
use super::user::consistency;

#[derive(Subcommand, Clone, Debug)]
pub enum BanCommand {
    /// Blocks an address or a range on all nodes, or makes it safe. The narrowest entry decides.
    /// Open sessions continue.
    #[command(after_help = "Examples:\n  flotilla ban add 203.0.113.0/24\n  flotilla ban add 203.0.113.7 --safe")]
    Add {
        /// An address or a range (ADDRESS/BITS). It has one entry, on one of the two lists.
        address: String,
        /// Puts it on the safe list. It is then never banned, and a wider block does not apply.
        #[arg(long)]
        safe: bool,
        /// Applies the entry only to this protocol. An existing entry on the same list also keeps its other protocols.
        #[arg(long, ignore_case = true, value_parser = BanSpec::PROTOCOLS)]
        protocol: Option<String>,
        /// Why the entry exists.
        #[arg(long)]
        description: Option<String>,
        /// Shows the entry and its warnings. Changes nothing.
        #[arg(long)]
        dry_run: bool,
    },
    /// Lists the blocked and the safe ranges. `flotilla login held` lists the temporary bans.
    List {
        /// Reads the node's local state, which may be stale. Works without a quorum.
        #[arg(long)]
        stale: bool,
    },
    /// Removes an entry from its list. `flotilla login release` lifts a temporary ban.
    Remove {
        /// The address or range, as listed.
        address: String,
        /// Shows the entry and its warnings. Changes nothing.
        #[arg(long)]
        dry_run: bool,
    },
}

const COLUMNS: &[&str] = &["address", "list", "protocols", "updated_at", "author", "description"];
const UNCONFIRMED: &str = "it may not know the change yet";

pub(super) async fn run(client: &Client, command: BanCommand) -> Result<Output, CliError> {
    let request_id = client.request_id.clone();
    match command {
        BanCommand::Add { address, safe, protocol, description, dry_run } => {
            let done = format!("{} is on the {} list", as_understood(&address), list_name(safe));
            let protocols = Vec::from_iter(protocol.map(|name| name.to_uppercase()));
            let ban = v1::Ban {
                address,
                safe,
                protocols,
                description: description.unwrap_or_default(),
                ..Default::default()
            };
            let request = v1::PutBanRequest { ban: Some(ban), request_id, add: true };
            if dry_run {
                return preview::output(client.previews().put_ban(request).await, false);
            }
            let response = client.logins().put_ban(request).await;
            Ok(changed_on_nodes(&done, client.changed(response)?.result, UNCONFIRMED))
        }
        BanCommand::List { stale } => list(client, stale).await,
        BanCommand::Remove { address, dry_run } => {
            let done = format!("the entry for {} is removed", as_understood(&address));
            let request = v1::DeleteBanRequest { address, request_id };
            if dry_run {
                return preview::output(client.previews().delete_ban(request).await, false);
            }
            let response = client.logins().delete_ban(request).await;
            Ok(changed_on_nodes(&done, client.changed(response)?.result, UNCONFIRMED))
        }
    }
}

async fn list(client: &Client, stale: bool) -> Result<Output, CliError> {
    let (mut rows, mut page_token) = (Vec::new(), String::new());
    loop {
        let request = v1::ListBansRequest { page_size: 1_000, page_token, consistency: consistency(stale) };
        let page = client.logins().list_bans(request).await?.into_inner();
        rows.extend(page.bans.iter().map(entry_json));
        page_token = page.next_page_token;
        if page_token.is_empty() {
            return Ok(Output::many(COLUMNS, rows));
        }
    }
}

fn as_understood(address: &str) -> String {
    flotilla_api::service::records::bans::parse_range("address", address)
        .map_or_else(|_| address.to_owned(), |it| it.to_string())
}

fn list_name(safe: bool) -> &'static str {
    if safe { "safe" } else { "block" }
}

fn entry_json(ban: &v1::Ban) -> Value {
    json!({
        "address": ban.address,
        "list": list_name(ban.safe),
        "protocols": if ban.protocols.is_empty() { json!(BanSpec::PROTOCOLS) } else { json!(ban.protocols) },
        "updated_at": ban.updated_at,
        "author": ban.author,
        "description": ban.description,
    })
}
