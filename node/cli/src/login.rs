//! `flotilla login …`: refused logins, SSH clients and banned addresses.

use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

use clap::Subcommand;
use flotilla_api::human::date;
use flotilla_auth::algorithms::AlgorithmList;
use flotilla_proto::admin::v1;
use serde_json::{Value, json};

use super::cluster;
use super::connect::Client;
use super::failure::CliError;
use super::output::Output;
use super::user::consistency;

#[derive(Subcommand, Clone, Debug)]
pub enum LoginCommand {
    /// Lists refused user logins with their reasons, newest first. Each node retains its latest ones until it restarts.
    #[command(after_help = "Example:\n  flotilla login refused --user partner --since 2h")]
    Refused {
        /// Only logins of this user.
        #[arg(long)]
        user: Option<String>,
        /// Only from this address or range (ADDRESS/BITS).
        #[arg(long)]
        address: Option<String>,
        /// Only logins since this time: 30m, 2h, 7d, 2027-01-31 or "2027-01-31 18:00" (UTC).
        #[arg(long, value_parser = since)]
        since: Option<u64>,
        /// Maximum number of rows, up to 1000.
        #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1000))]
        limit: u32,
        /// Reads the node's local state, which may be stale. Works without a quorum.
        #[arg(long)]
        stale: bool,
    },
    /// Lists each user's latest SSH clients, with their algorithms and whether they have the announced host key.
    #[command(after_help = "Example:\n  flotilla login clients --uses hmac-sha1")]
    Clients {
        /// Only clients of this user.
        #[arg(long)]
        user: Option<String>,
        /// Only clients that have negotiated this algorithm.
        #[arg(long, value_name = "ALGORITHM", value_parser = algorithms(), hide_possible_values = true)]
        uses: Option<String>,
    },
    /// Lists temporarily banned addresses, with the end and the reason of each ban.
    Held {
        /// Reads the node's local state, which may be stale. Works without a quorum.
        #[arg(long)]
        stale: bool,
    },
    /// Lifts the ban on an address, on all nodes.
    Release {
        /// An address or a range (ADDRESS/BITS). An IPv6 address stands for its /64.
        address: String,
    },
}

const REFUSAL_COLUMNS: &[&str] =
    &["refused_at", "times", "node", "node_name", "username", "address", "method", "client", "protocol", "reason"];
const BAN_COLUMNS: &[&str] = &["address", "node", "node_name", "door", "ends_at", "reason"];

/// Returns the names for `--uses`. A misspelt one would show that nobody needs the algorithm.
fn algorithms() -> Vec<&'static str> {
    AlgorithmList::ALL.into_iter().flat_map(|list| list.available()).chain(["zlib@openssh.com"]).collect()
}

pub(super) async fn run(client: &Client, command: LoginCommand) -> Result<Output, CliError> {
    match command {
        LoginCommand::Refused { user, address, since, limit, stale } => {
            let request = v1::ListRefusedLoginsRequest {
                username: user.unwrap_or_default(),
                address: address.unwrap_or_default(),
                since: since.unwrap_or_default(),
                page_size: limit,
                consistency: consistency(stale),
            };
            let response = client.logins().list_refused_logins(request).await?.into_inner();
            let left = response.total.saturating_sub(response.logins.len() as u64);
            let names = cluster::names(client).await;
            let output = Output::many(
                REFUSAL_COLUMNS,
                response.logins.iter().map(|login| refusal_json(login, &names)).collect(),
            );
            let output = note_unanswered(output, &response.unanswered_nodes, "its refused logins are missing");
            Ok(if left > 0 {
                output.with_note(&format!("{left} older ones are not shown: --limit, --since"))
            } else {
                output
            })
        }
        LoginCommand::Clients { user, uses } => {
            super::ssh_clients::list(client, user.unwrap_or_default(), uses.unwrap_or_default()).await
        }
        LoginCommand::Held { stale } => {
            let request = v1::ListHeldAddressesRequest { consistency: consistency(stale) };
            let response = client.logins().list_held_addresses(request).await?.into_inner();
            let names = cluster::names(client).await;
            let output =
                Output::many(BAN_COLUMNS, response.addresses.iter().map(|address| ban_json(address, &names)).collect());
            Ok(note_unanswered(output, &response.unanswered_nodes, "its banned addresses are missing"))
        }
        LoginCommand::Release { address } => {
            let request = v1::ReleaseAddressRequest { address: address.clone(), request_id: client.request_id.clone() };
            let result = client.changed(client.logins().release_address(request).await)?.result;
            Ok(changed_on_nodes(&format!("{address} is no longer banned"), result, "it may still ban the address"))
        }
    }
}

/// Reports a change that ends no session. `so` says what follows for a node that has not confirmed it.
pub(super) fn changed_on_nodes(what: &str, result: Option<v1::ChangeResult>, so: &str) -> Output {
    let mut result = result.unwrap_or_default();
    let silent_nodes = std::mem::take(&mut result.unconfirmed_nodes);
    note_unanswered(Output::changed(what, Some(result)), &silent_nodes, so)
}

fn note_unanswered(output: Output, nodes: &[u64], so: &str) -> Output {
    nodes.iter().fold(output, |output, node| output.with_note(&format!("node {node} does not answer: {so}")))
}

fn refusal_json(login: &v1::RefusedLogin, names: &BTreeMap<u64, String>) -> Value {
    let mut row = json!(login);
    row["node_name"] = json!(names.get(&login.node));
    // A node that names no protocol serves only SFTP.
    if login.protocol.is_empty() {
        row["protocol"] = "SFTP".into();
    }
    row
}

fn ban_json(held: &v1::HeldAddress, names: &BTreeMap<u64, String>) -> Value {
    let mut row = json!(held);
    row["node_name"] = json!(names.get(&held.node));
    row
}

/// Parses an age such as `2h`, or a date, into milliseconds since 1970. A bare date means the start of that day.
fn since(text: &str) -> Result<u64, String> {
    let text = text.trim();
    if let Some(ago) = ago_ms(text) {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64);
        return Ok(now.saturating_sub(ago));
    }
    let is_day = text.len() == "2027-01-31".len();
    date::parse(&if is_day { format!("{text} 00:00") } else { text.to_owned() })
        .map_err(|error| format!("{error}; or 30m, 2h, 7d"))
}

fn ago_ms(text: &str) -> Option<u64> {
    let (unit, ms) = [('s', 1_000), ('m', 60_000), ('h', 3_600_000), ('d', 86_400_000)]
        .into_iter()
        .find(|(unit, _)| text.ends_with(*unit))?;
    text.strip_suffix(unit)?.parse::<u64>().ok()?.checked_mul(ms)
}

#[cfg(test)]
mod tests {
    use super::{ago_ms, since};

    #[test]
    fn times_are_read_as_people_write_them() {
        assert_eq!([ago_ms("90s"), ago_ms("2h"), ago_ms("7d")], [Some(90_000), Some(7_200_000), Some(604_800_000)]);
        assert_eq!(since("2027-01-30"), Ok(1_801_267_200_000), "the whole day");
        assert_eq!(since("2027-01-30 12:00"), Ok(1_801_310_400_000));
        for text in ["yesterday", "5", "h", "-2h", "99999999999999999999d"] {
            assert!(since(text).is_err_and(|error| error.contains("30m")), "{text}");
        }
    }
}
