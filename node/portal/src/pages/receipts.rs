//! A user's own transfers over all protocols, from the history.

use std::ops::RangeInclusive;

use axum::response::IntoResponse;
use flotilla_archive::text::{BYTE_ORDER_MARK, csv_rows};
use flotilla_html::{self as ui, Icon, Tone};
use flotilla_model::event::{Detail, Event};
use flotilla_model::{FileEvent, FileStatus, FileVerb, HTTP, PortalRight};
use flotilla_session::FileError;
use flotilla_session::login::portal::{Holder, Receipts};
use maud::html;

use super::{framed, sum};
use crate::access::require_right;
use crate::call::Call;
use crate::failure::Outcome;
use crate::listing::rfc3339;
use crate::{conditions, path};

const PAGE_ROWS: usize = 100;
const EXPORT_ROWS: usize = 10_000;
const COLUMNS: [&str; 9] = ["number", "time", "action", "result", "path", "target", "bytes", "protocol", "sha256"];

async fn read(call: &Call, limit: usize) -> Outcome<(Holder, Receipts)> {
    let holder = if call.header("authorization").is_empty() { call.visitor().await } else { call.bearer().await }?;
    require_right(&holder, PortalRight::Files)?;
    let receipts =
        call.core().receipts(&holder.user, call.query.get("before").parse().unwrap_or(u64::MAX), limit).await?;
    Ok((holder, receipts))
}

fn action(file: &FileEvent) -> &'static str {
    match file.verb {
        FileVerb::Upload => "Upload",
        FileVerb::Download => "Download",
        FileVerb::Rename => "Rename",
        // An automation removes only what it has delivered.
        _ if file.protocol().name == flotilla_model::AutomationSpec::PROTOCOL => "Move",
        _ => "Removal",
    }
}

fn result(event: &Event, file: &FileEvent) -> (Tone, &'static str) {
    match (file.status, file.verb) {
        (FileStatus::QuotaExceeded, _) => (Tone::Bad, "No room"),
        (FileStatus::Failed, _) if event.details.contains(&Detail::Refused) => (Tone::Bad, "Refused"),
        (FileStatus::Failed, _) => (Tone::Bad, "Failed"),
        _ if event.details.contains(&Detail::ReachedEnd(false)) => (Tone::Warn, "In part"),
        _ if event.details.contains(&Detail::Skipped) => (Tone::Soft, "Last part"),
        (_, FileVerb::Upload) => (Tone::Good, "Stored"),
        // These clients confirm no download, and a balancer acknowledges bytes that it has not passed on yet.
        (_, FileVerb::Download) if matches!(file.protocol().name, HTTP | "FTP") => (Tone::Good, "Sent"),
        _ => (Tone::Good, "Done"),
    }
}

/// Returns the page's tone and words for what was done. Scripts read the export, so that keeps its own words.
fn summary(event: &Event, file: &FileEvent) -> (Tone, String) {
    let is_automation = file.protocol().name == flotilla_model::AutomationSpec::PROTOCOL;
    if is_automation && file.status == FileStatus::Ok {
        return (Tone::Good, if file.verb == FileVerb::Upload { "Copy made" } else { "Delivered" }.to_owned());
    }

    // A click on a collected file leaves this receipt. In red, it would suggest that the file is lost.
    let is_missing = event.details.contains(&Detail::Reason(FileError::NotFound.to_string()));
    if is_missing && file.verb == FileVerb::Download {
        return (Tone::Soft, "Download · The file was not there".to_owned());
    }

    let (tone, word) = result(event, file);
    (tone, format!("{} · {word}", action(file)))
}

fn sha256(event: &Event) -> Option<String> {
    event
        .details
        .iter()
        .find_map(|detail| if let Detail::Sha256(digest) = detail { Some(hex::encode(digest)) } else { None })
}

fn protocol(file: &FileEvent) -> String {
    file.protocol().link.map_or_else(|| file.protocol().name.to_owned(), |link| format!("link {link}"))
}

pub(crate) async fn show(call: &Call) -> Outcome {
    let (holder, Receipts { events, gaps, next }) = read(call, PAGE_ROWS).await?;
    let rows = html! {
        @for (event, file) in events.iter().filter_map(|event| Some((event, event.file()?))) {
            @let (tone, summary) = summary(event, file);
            li {
                (ui::mark(tone, tone.icon()))
                div {
                    div.between {
                        b {
                            (ui::text(path::shown(&file.path)))
                            @if !file.target.is_empty() { " → " (ui::text(path::shown(&file.target))) }
                        }
                        (ui::time(file.at_ms))
                    }
                    small {
                        b.result { (summary) }
                        @if matches!(file.verb, FileVerb::Upload | FileVerb::Download) { " · " (ui::bytes(file.size)) }
                        " · " (protocol(file)) " · No. " (event.number)
                    }
                    @if let Some(sha256) = sha256(event) { (sum(&sha256)) }
                }
            }
        }
    };
    let export = html! { a.button href="/receipts.csv?bom=true" data-file { (Icon::Down) "Save as CSV" } };
    let content = html! {
        (ui::heading("Receipts", "What was done with your files, over every protocol. A new one can take a moment.",
            export))
        @for gap in &gaps {
            (ui::notice(Tone::Warn,
                html! {
                    "Receipts from " (ui::time(*gap.start())) " to " (ui::time(*gap.end())) " may be missing."
                }, ""))
        }
        section.card.receipts aria-label="Receipts" {
            ul.list { (rows) }
            @if events.is_empty() {
                (ui::empty(Icon::Clock, "No receipts here", "Each upload and download leaves one.", ""))
            }
            @if let Some(next) = next { footer { a href={ "?before=" (next) } { "Older receipts" } } }
        }
    };
    Ok(framed(call, &holder, "Receipts", content))
}

/// Sends the newest receipts as CSV. Rows of their own name the gaps, and the address of the older receipts.
pub(crate) async fn export(call: &Call) -> Outcome {
    let (_, Receipts { events, gaps, next }) = read(call, EXPORT_ROWS).await?;
    conditions::check_read(&call.head.headers, None)?;
    let (mark, flag) = if call.flag("bom")? { (BYTE_ORDER_MARK, "&bom=true") } else { ("", "") };
    let time = |ms: u64| rfc3339((ms / 1_000).cast_signed());
    let note = |at: String, action: &str, text: String| {
        Vec::from_iter(
            [String::new(), at, action.into(), text]
                .into_iter()
                .chain(std::iter::repeat(String::new()))
                .take(COLUMNS.len()),
        )
    };
    let rows = events.iter().filter_map(|event| {
        let file = event.file()?;
        let (number, action, result) = (event.number.to_string(), action(file).into(), result(event, file).1.into());
        let (path, target, size) = (path::shown(&file.path), path::shown(&file.target), file.size.to_string());
        Some(vec![
            number,
            time(file.at_ms),
            action,
            result,
            path,
            target,
            size,
            protocol(file),
            sha256(event).unwrap_or_default(),
        ])
    });
    let gap = |gap: &RangeInclusive<u64>| {
        note(time(*gap.start()), "Gap", format!("Receipts may be missing until {}", time(*gap.end())))
    };
    let older = next
        .map(|next| note(String::new(), "More", format!("Older receipts are at /receipts.csv?before={next}{flag}")));
    let all = [COLUMNS.map(String::from).into()].into_iter().chain(gaps.iter().map(gap)).chain(rows).chain(older);
    let headers = [
        ("content-type", "text/csv; charset=utf-8".into()),
        ("content-disposition", path::attachment(b"receipts.csv")),
    ];
    Ok((headers, [mark.as_bytes(), &csv_rows(all)].concat()).into_response())
}
