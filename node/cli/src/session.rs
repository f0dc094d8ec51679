//! The `flotilla session` commands, which list and end users' sessions.

use std::collections::BTreeMap;

use clap::Subcommand;
use flotilla_api::human::size;
use flotilla_proto::admin::v1;
use serde_json::{Value, json};

use super::cluster;
use super::connect::Client;
use super::failure::CliError;
use super::output::Output;

#[derive(Subcommand, Clone, Debug)]
pub enum SessionCommand {
    /// Lists the sessions of all nodes, with their running transfers.
    List {
        /// Only sessions of this user.
        #[arg(long)]
        user: Option<String>,
        /// Reads the node's local state, which may be stale. Works without a quorum.
        #[arg(long)]
        stale: bool,
    },
    /// Ends a session. Waits for its node to confirm, and reports the node if it does not.
    Kill { id: String },
}

const COLUMNS: &[&str] = &[
    "id",
    "username",
    "node",
    "node_name",
    "opened_at",
    "remote_address",
    "protocol",
    "login_method",
    "slots",
    "cut_reason",
    "activity",
    "tls",
    "algorithms",
];

pub(super) async fn run(client: &Client, command: SessionCommand) -> Result<Output, CliError> {
    match command {
        SessionCommand::List { user, stale } => list(client, user.unwrap_or_default(), stale).await,
        SessionCommand::Kill { id } => {
            let request = v1::KillSessionRequest { id: id.clone(), request_id: client.request_id.clone() };
            let answer = client.sessions().kill_session(request).await;
            let answer = answer.map_err(|status| CliError::of_change(status, &client.request_id))?.into_inner();
            Ok(Output::changed(&format!("session {id} is ended"), answer.result))
        }
    }
}

async fn list(client: &Client, username: String, stale: bool) -> Result<Output, CliError> {
    let names = cluster::names(client).await;
    let mut rows = Vec::new();
    let mut page_token = String::new();
    loop {
        let consistency = super::user::consistency(stale);
        let request = v1::ListSessionsRequest {
            page_size: 1000,
            page_token,
            consistency,
            username: username.clone(),
            with_activity: true,
        };
        let page = client.sessions().list_sessions(request).await?.into_inner();
        rows.extend(page.sessions.iter().map(|session| to_json(session, &names)));
        if page.next_page_token.is_empty() {
            return Ok(Output::many(COLUMNS, rows));
        }
        page_token = page.next_page_token;
    }
}

fn to_json(session: &v1::Session, names: &BTreeMap<u64, String>) -> Value {
    let activity = session.activity.as_ref();
    json!({
        "id": session.id,
        "username": session.username,
        "node": session.node,
        "node_name": names.get(&session.node),
        "remote_address": session.remote_address,
        "protocol": session.protocol,
        "tls": session.tls,
        "ssh": session.ssh,
        "algorithms": session.ssh.as_ref().map(algorithms),
        "login_method": session.login_method,
        "opened_at": session.opened_at,
        "slots": session.slots,
        "cut_reason": session.cut_reason,
        "activity": summary(activity),
        "last_request_at": activity.map(|activity| activity.last_request_at).filter(|at| *at > 0),
        "transfers": activity.map(|activity| Value::from_iter(activity.transfers.iter().map(transfer_json))),
    })
}

/// Joins a session's algorithms for one table cell.
fn algorithms(ssh: &v1::SshHandshake) -> String {
    let all = [&ssh.kex, &ssh.host_key_algorithm, &ssh.cipher, &ssh.mac, &ssh.compression];
    Vec::from_iter(all.into_iter().map(String::as_str).filter(|name| !name.is_empty())).join(",")
}

fn transfer_json(v1::ActiveTransfer { operation, path, size, started_at, rate }: &v1::ActiveTransfer) -> Value {
    json!({"operation": operation, "path": path, "size": size, "started_at": started_at, "rate": rate})
}

/// Summarizes a session's transfers for one table cell.
fn summary(activity: Option<&v1::SessionActivity>) -> String {
    let Some(activity) = activity else { return "unknown".to_owned() };
    let Some((first, others)) = activity.transfers.split_first() else { return String::new() };
    let rate = first.rate.map(|rate| format!(", {}/s", size::display(rate))).unwrap_or_default();
    let text = format!("{} {} ({}{rate})", first.operation, first.path, size::display(first.size));
    if others.is_empty() { text } else { format!("{text} and {} more", others.len()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_names_the_first_transfer_and_counts_the_others() {
        let upload = v1::ActiveTransfer {
            operation: "upload".into(),
            path: "/a".into(),
            size: 10 << 20,
            started_at: 7,
            rate: Some(2 << 20),
        };
        let of =
            |count| summary(Some(&v1::SessionActivity { transfers: vec![upload.clone(); count], last_request_at: 0 }));
        assert_eq!([0, 1, 3].map(of), ["", "upload /a (10 MiB, 2 MiB/s)", "upload /a (10 MiB, 2 MiB/s) and 2 more"]);
        assert_eq!(summary(None), "unknown");
    }
}
