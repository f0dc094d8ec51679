//! `flotilla events`: lists or follows the event history.

use std::io::Write;

use clap::Args;
use flotilla_api::human::{date, value};
use flotilla_proto::admin::v1;
use serde_json::{Value, json};

use super::connect::Client;
use super::failure::CliError;
use super::output::{Data, Format, Output};

#[derive(Args, Clone, Debug)]
pub struct EventsArgs {
    /// Shows the events after this event number. Default: the last 100, or only new events with --follow.
    #[arg(long)]
    since: Option<u64>,
    /// Only changes by admins. These are retained for 400 days, regardless of the number of logins.
    #[arg(long, conflicts_with = "resume")]
    changes: bool,
    /// Continues after the event with this resume token. The token works on any node.
    #[arg(long, conflicts_with = "since")]
    resume: Option<String>,
    /// Prints new events until interrupted, one per line (as JSON with -o json).
    #[arg(long, short)]
    follow: bool,
    /// Only events of this user.
    #[arg(long)]
    user: Option<String>,
    /// Only events of this file, or of files below this folder, as its user sees it.
    #[arg(long)]
    path: Option<String>,
    /// Only events from this time on: 2027-01-31, or "2027-01-31 14:00" (UTC).
    #[arg(long, value_parser = date::parse_beginning)]
    from: Option<u64>,
    /// Only events up to this time, or to the end of this day.
    #[arg(long, value_parser = date::parse)]
    until: Option<u64>,
}

impl EventsArgs {
    fn search(&self) -> Option<v1::EventSearch> {
        let (username, path) = (self.user.clone().unwrap_or_default(), self.path.clone().unwrap_or_default());
        let (from_time, until_time) = (self.from.unwrap_or_default(), self.until.unwrap_or_default());
        Some(v1::EventSearch { username, path, from_time, until_time }).filter(|search| *search != Default::default())
    }
}

const COLUMNS: &[&str] = &["number", "time", "kind", "object", "actor", "source", "changes"];
const TAIL_EVENTS: u64 = 100;
/// A special value for a request's `resume_token`. It limits the listed events to changes made by admins.
const CHANGES: &str = "changes";

pub(super) async fn run(client: &Client, arguments: EventsArgs, format: Format) -> Result<Output, CliError> {
    if arguments.follow {
        return follow(client, arguments, format).await;
    }
    let mut rows = Vec::new();
    let is_tail = arguments.changes && arguments.since.is_none();
    let mut token = resume_token(&arguments);
    let mut since = match arguments.since {
        Some(since) => since,
        None if token.is_empty() && arguments.search().is_none() => {
            let list_request = v1::ListEventsRequest { page_size: 1, ..Default::default() };
            let page = client.events().list_events(list_request).await?.into_inner();
            page.compacted_through.max(page.last.saturating_sub(TAIL_EVENTS))
        }
        None => 0,
    };
    loop {
        let list_request =
            v1::ListEventsRequest { since, resume_token: token, page_size: 1000, search: arguments.search() };
        let page = client.events().list_events(list_request).await?.into_inner();
        let done = page.events.len() < 1000;
        rows.extend(page.events.iter().map(to_json));
        if is_tail {
            rows.drain(..rows.len().saturating_sub(TAIL_EVENTS as usize));
        }
        if done {
            return Ok(Output::many(COLUMNS, rows));
        }
        (since, token) = (0, page.resume_token);
    }
}

/// Prints events as they arrive, until the stream ends or stdout is closed (`| head`).
async fn follow(client: &Client, arguments: EventsArgs, format: Format) -> Result<Output, CliError> {
    let (mut since, resume_token) = (arguments.since, resume_token(&arguments));
    if arguments.changes && since.is_none() {
        let list_request = v1::ListEventsRequest { page_size: 1, ..Default::default() };
        since = Some(client.events().list_events(list_request).await?.into_inner().last);
    }
    let request = v1::WatchEventsRequest { since, resume_token, search: arguments.search() };
    let mut events = client.events().watch_events(request).await?.into_inner();
    while let Some(event) = events.message().await? {
        let line = match format {
            Format::Table => line(&event),
            Format::Json | Format::Yaml => to_json(&event).to_string(),
        };
        let mut out = std::io::stdout().lock();
        if writeln!(out, "{line}").and_then(|()| out.flush()).is_err() {
            break;
        }
    }
    Ok(Output { data: Data::None, notes: Vec::new() })
}

fn resume_token(arguments: &EventsArgs) -> String {
    if arguments.changes { CHANGES.to_owned() } else { arguments.resume.clone().unwrap_or_default() }
}

fn line(event: &v1::Event) -> String {
    let row = to_json(event);
    let texts = ["time", "kind", "object", "actor", "changes"].map(|name| value::cell(name, &row[name]));
    format!("{:>8}  {}", event.number, texts.join("  "))
}

fn to_json(event: &v1::Event) -> Value {
    let change = |change: &v1::FieldChange| {
        format!("{}: {} -> {}", change.field, or_none(&change.before), or_none(&change.after))
    };
    let changes: Vec<String> = event.changes.iter().map(change).collect();
    json!({
        "number": event.number,
        "time": time(event.timestamp),
        "timestamp": event.timestamp,
        "kind": event.kind,
        "object": format!("{} {}", event.object_type, event.object_name),
        "object_type": event.object_type,
        "object_name": event.object_name,
        "actor": event.actor,
        "source": event.source,
        "changes": changes,
        "details": event.details,
        "log_index": event.log_index,
        "resume_token": event.resume_token,
    })
}

fn or_none(text: &str) -> &str {
    if text.is_empty() { "(none)" } else { text }
}

fn time(ms: u64) -> String {
    flotilla_proto::Timestamp { seconds: (ms / 1_000) as i64, nanos: 0 }.to_string()
}
