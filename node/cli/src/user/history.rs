//! `flotilla user history` and `user show --at`: who changed an account, and what it was.

use std::num::NonZeroUsize;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use flotilla_proto::admin::v1;
use serde_json::{Value, json};

use crate::connect::Client;
use crate::events::{self, Filter, ListArgs, Times};
use crate::failure::CliError;
use crate::output::{Format, Output};

const KINDS: [&str; 6] =
    ["user_created", "user_updated", "group_updated", "user_deleted", "user_imported", "user_import_undone"];

#[derive(Args, Clone, Debug)]
pub struct HistoryArgs {
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    username: String,
    /// Also shows logins, refusals, transfers and moves.
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    times: Times,
    /// Stops after this many events.
    #[arg(long)]
    limit: Option<NonZeroUsize>,
    /// Reads the node's local state, which may be stale. Works without a quorum.
    #[arg(long)]
    stale: bool,
}

pub(super) async fn list(client: &Client, arguments: HistoryArgs, format: Format) -> Result<Output, CliError> {
    let HistoryArgs { username, all, times, limit, stale } = arguments;
    let kind = if all { Vec::new() } else { KINDS.map(String::from).into() };
    let filter = Filter { user: Some(username), kind, times, ..Filter::default() };
    let arguments = ListArgs { filter, newest_first: true, limit, stale, with_groups: true, ..ListArgs::default() };
    events::list(client, &arguments, format, &mut std::io::stdout()).await
}

pub(super) async fn show_at(client: &Client, username: String, time: u64) -> Result<Output, CliError> {
    let (mut user, mut notes) = (json!({"username": username}), Vec::new());
    let request = v1::GetPastUserRequest { username, time, ..Default::default() };
    let answer = client.events().get_past_user(request).await?;

    for (field, text) in answer.into_inner().fields {
        user[&field] = serde_json::from_str(&text).unwrap_or_else(|_| {
            notes.push(format!("{field}: the history has only the start of this value"));
            Value::String(text)
        });
    }
    Ok(Output { notes, ..Output::one(user) })
}
