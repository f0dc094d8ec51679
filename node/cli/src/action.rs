//! The `flotilla action` commands, which list, resend and dismiss hook calls.

use clap::{Args, Subcommand};
use flotilla_api::human::date;
use flotilla_proto::admin::v1;
use serde_json::{Value, json};

use super::connect::Client;
use super::failure::CliError;
use super::output::Output;

#[derive(Subcommand, Clone, Debug)]
pub enum ActionCommand {
    /// Lists the hook calls that are pending or given up, oldest first.
    List {
        /// Lists only the given-up calls.
        #[arg(long)]
        given_up: bool,
        /// Lists at most this many calls.
        #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(1..))]
        limit: u32,
    },
    /// Queues given-up calls again.
    #[command(after_help = "Example:\n  flotilla action resend --all")]
    Resend(ActionSelection),
    /// Forgets given-up calls. Their events stay in the history.
    Dismiss(ActionSelection),
}

#[derive(Args, Clone, Debug)]
#[group(required = true, multiple = false)]
pub struct ActionSelection {
    /// Ids of given-up calls, as shown by `list`.
    #[arg(value_name = "ID")]
    ids: Vec<u64>,
    /// Selects all given-up calls, up to 100,000 at a time.
    #[arg(long)]
    all: bool,
}

const COLUMNS: &[&str] = &["id", "state", "action", "username", "path", "time"];

pub(super) async fn run(client: &Client, command: ActionCommand) -> Result<Output, CliError> {
    let request =
        |ActionSelection { ids, all }| v1::ChangeActionsRequest { ids, all, request_id: client.request_id.clone() };
    let (what, answer) = match command {
        ActionCommand::List { given_up, limit } => return list(client, given_up, limit).await,
        ActionCommand::Resend(chosen) => ("queued again", client.actions().resend_actions(request(chosen)).await),
        ActionCommand::Dismiss(chosen) => ("dismissed", client.actions().dismiss_actions(request(chosen)).await),
    };
    let answer = answer.map_err(|status| CliError::of_change(status, &client.request_id))?.into_inner();
    if answer.unchanged {
        return Ok(Output::changed("no hook call is given up, so nothing has changed", answer.result));
    }
    Ok(Output::changed(&format!("the hook calls are {what}"), answer.result))
}

async fn list(client: &Client, given_up: bool, limit: u32) -> Result<Output, CliError> {
    let (mut rows, mut page_token) = (Vec::new(), String::new());
    while let left @ 1.. = limit.saturating_sub(rows.len() as u32) {
        let request = v1::ListActionsRequest { page_size: left.min(200), page_token, given_up };
        let page = client.actions().list_actions(request).await?.into_inner();
        rows.extend(page.actions.into_iter().map(row));
        if page.next_page_token.is_empty() {
            return Ok(Output::many(COLUMNS, rows));
        }
        page_token = page.next_page_token;
    }
    Ok(Output::many(COLUMNS, rows).with_note("more calls follow: raise --limit to see them"))
}

fn row(action: v1::Action) -> Value {
    let mut row = json!(action);
    row["time"] = (action.timestamp > 0).then(|| date::rfc3339(action.timestamp)).into();
    row
}
