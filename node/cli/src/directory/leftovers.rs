//! `flotilla directory leftovers`: lists, adopts and drops the groups and keys that a directory gave.

use clap::Args;
use flotilla_proto::admin::v1;
use serde_json::json;

use crate::connect::Client;
use crate::failure::CliError;
use crate::output::Output;

const COLUMNS: &[&str] = &["username", "groups", "keys", "restricted"];

#[derive(Args, Clone, Debug)]
pub struct LeftoversArgs {
    /// The name of an LDAP directory.
    directory: String,
    /// Only these users.
    usernames: Vec<String>,
    /// Makes the groups and keys an admin's. The directory can then no longer take them away.
    #[arg(long, conflicts_with = "drop")]
    adopt: bool,
    /// Removes the groups and keys, with the restrictions of those groups. Each user keeps its home.
    #[arg(long)]
    drop: bool,
}

pub(super) async fn run(client: &Client, args: LeftoversArgs) -> Result<Output, CliError> {
    let mut users = all(client, &args.directory).await?;
    users.retain(|user| args.usernames.is_empty() || args.usernames.contains(&user.username));

    let mut output = Output::many(COLUMNS, users.iter().map(|user| json!(user)).collect());
    for name in args.usernames.iter().filter(|name| users.iter().all(|user| user.username != **name)) {
        output = output.with_note(&format!("no user {name} has leftovers of {}", args.directory));
    }
    if !args.adopt && !args.drop {
        return Ok(output);
    }

    for user in &users {
        // The request has no id, because the node would take a second user with the same id for a repeat of the first.
        let username = user.username.clone();
        let request = v1::SettleLeftoversRequest { username, adopt: args.adopt, request_id: String::new() };
        let settled = client.directories().settle_leftovers(request).await.map_err(CliError::from);
        let advice = format!("the command has stopped at {}: list the leftovers to see who is left", user.username);
        settled.map_err(|error| error.with_advice(&advice))?;
    }

    let done = if args.adopt { "adopted" } else { "dropped" };
    Ok(output.with_note(&format!("the leftovers of {} users are {done}", users.len())))
}

async fn all(client: &Client, directory: &str) -> Result<Vec<v1::Leftovers>, CliError> {
    let mut request = v1::ListLeftoversRequest { directory: directory.into(), after: String::new() };
    let mut users = Vec::new();
    loop {
        let page = client.directories().list_leftovers(request.clone()).await?.into_inner();
        users.extend(page.users);
        request.after = page.next_after;
        if request.after.is_empty() {
            return Ok(users);
        }
    }
}
