//! `flotilla login clients`, which lists each user's latest SSH clients.

use flotilla_proto::admin::v1;
use serde_json::{Value, json};

use super::connect::Client;
use super::failure::CliError;
use super::output::Output;

const COLUMNS: &[&str] = &[
    "username",
    "address",
    "software",
    "last_login_at",
    "has_next_key",
    "kex",
    "host_key_algorithm",
    "cipher",
    "mac",
    "compression",
    "signature",
];

pub(super) async fn list(client: &Client, username: String, uses: String) -> Result<Output, CliError> {
    let mut request = v1::ListSshClientsRequest { page_size: 1000, page_token: String::new(), username, uses };
    let (mut rows, mut notes) = (Vec::new(), Vec::new());
    loop {
        let page = client.sessions().list_ssh_clients(request.clone()).await?.into_inner();
        rows.extend(page.clients.into_iter().map(to_json));
        if !page.unrecorded_users.is_empty() {
            let users = page.unrecorded_users.join(", ");
            notes.push(format!("the list lacks the users who have not logged in since the upgrade, such as {users}"));
        }
        if page.next_page_token.is_empty() {
            return Ok(Output { notes, ..Output::many(COLUMNS, rows) });
        }
        request.page_token = page.next_page_token;
    }
}

fn to_json(v1::SshClient { username, address, last_login_at, ssh, has_next_key }: v1::SshClient) -> Value {
    let mut row = json!(ssh.unwrap_or_default());
    row["username"] = username.into();
    row["address"] = address.into();
    row["last_login_at"] = last_login_at.into();
    row["has_next_key"] = has_next_key.into();
    row
}
