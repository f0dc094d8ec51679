//! `flotilla events file`, `totals` and `export`, which each show the answer of one call.

use std::io::Write;

use flotilla_proto::admin::v1;
use serde_json::{Value, json};

use super::printer::write;
use super::{Filter, Times, gaps, row};
use crate::connect::Client;
use crate::failure::CliError;
use crate::output::Output;
use crate::user::consistency;

const TOTAL_COLUMNS: &[&str] =
    &["day", "username", "logins", "uploads", "bytes_uploaded", "downloads", "bytes_downloaded", "failures"];

pub(super) async fn file(
    client: &Client,
    username: String,
    path: String,
    until: Option<u64>,
    stale: bool,
) -> Result<Output, CliError> {
    let request = v1::GetFileLifeRequest {
        username,
        path,
        until_time: until.unwrap_or_default(),
        consistency: consistency(stale),
    };
    let life = client.events().get_file_life(request).await?.into_inner();
    let mut output = row::output(&life.events);
    if life.truncated {
        output = output.with_note("the file has more events than these: `flotilla events --name NAME` lists them");
    }
    // Any user who sees the file may have lost an event of it.
    let from_time = life.events.first().map_or(0, |event| event.timestamp);
    output.notes.extend(gaps::doubts(client, &v1::EventSearch { from_time, ..Default::default() }, stale).await?);
    gaps::report(output, life.events.is_empty(), &life.missing)
}

/// Lists the totals. The node bounds their number.
pub(super) async fn totals(
    client: &Client,
    user: Option<String>,
    times: Times,
    stale: bool,
) -> Result<Output, CliError> {
    times.warn_if_empty();
    let (from_time, until_time) = (times.from.unwrap_or_default(), times.until.unwrap_or_default());
    let request = v1::ListTotalsRequest {
        username: user.unwrap_or_default(),
        from_time,
        until_time,
        consistency: consistency(stale),
    };
    let mut parts = client.events().list_totals(request).await?.into_inner();
    let (mut rows, mut missing) = (Vec::new(), Vec::new());
    while let Some(part) = parts.message().await? {
        rows.extend(part.totals.iter().map(total_row));
        missing.extend(part.missing);
    }
    let is_empty = rows.is_empty();
    gaps::report(Output::many(TOTAL_COLUMNS, rows), is_empty, &missing)
}

fn total_row(total: &v1::DayTotal) -> Value {
    json!({
        "day": total.day, "username": total.username, "logins": total.logins, "failures": total.failures,
        "uploads": total.uploads, "bytes_uploaded": total.bytes_uploaded,
        "downloads": total.downloads, "bytes_downloaded": total.bytes_downloaded,
    })
}

pub(super) async fn export(
    client: &Client,
    filter: &Filter,
    format: String,
    out: &mut impl Write,
) -> Result<Output, CliError> {
    filter.times.warn_if_empty();
    let (since, resume_token) = (filter.since.unwrap_or_default(), filter.resume_token());
    let request = v1::ExportEventsRequest { search: filter.search(), format, since, resume_token };
    let mut parts = client.events().export_events(request).await?.into_inner();
    let (mut events, mut missing) = (0, Vec::new());
    let incomplete = |status: tonic::Status| CliError::from(status).with_advice("the export is incomplete");
    while let Some(part) = parts.message().await.map_err(incomplete)? {
        events += part.events;
        missing.extend(part.missing);
        if !write(out, part.data)? {
            break;
        }
    }
    gaps::report(Output::from_notes(Vec::new()), events == 0, &missing)
}
