//! Lists and requests quota scans.

use std::sync::Arc;

use flotilla_model::{Name, RecordKind};
use flotilla_proto::admin::v1::{FolderScan, Quota};
use maud::{Html, html};

use super::{Content, ROWS, cut_note, page_url};
use crate::context::Context;
use crate::pages::records;
use crate::reply::Outcome;
use crate::ui::{self, Icon, Tone};

pub async fn list(cx: &Context) -> Content {
    let (state, users) = cx.service.scans(&cx.caller).await?;
    let (_, folders) = cx.service.folder_scans(&cx.caller).await?;
    if users.is_empty() && folders.is_empty() {
        return Ok(ui::empty(
            Icon::Find,
            "No scan is waiting",
            "A scan recounts a home or a folder. Start one on its page.",
            "",
        ));
    }
    let mut scans = Vec::from_iter(users.iter().map(|user| cx.service.quota_message(&state, user)));
    scans.sort_by_key(|scan| (!scan.scanning, scan.scan_wanted_at));
    Ok(html! {
        ul.list {
            @for scan in scans.iter().take(ROWS) { (row(cx, scan)) }
            @for scan in &folders { (folder_row(cx, scan)) }
        }
        (cut_note(ROWS, scans.len(), "flotilla quota scans"))
    })
}

fn row(cx: &Context, scan: &Quota) -> Html {
    let (word, since) =
        if scan.scanning { ("Scanning", scan.scan_started_at) } else { ("Waiting", scan.scan_wanted_at) };
    html! {
        li {
            div {
                (cx.user_link(&scan.username))
                @if since > 0 { small { "Since " (ui::time(since)) } }
                @if !scan.scan_waits_for.is_empty() { small { "Waits for: " (ui::text(&scan.scan_waits_for)) } }
                @if scan.uncertain { small { "The usage is unknown until this scan ends." } }
            }
            @if scan.scan_waits_for.is_empty() { span.pill { (word) } } @else { (ui::pill(Tone::Warn, word)) }
        }
    }
}

fn folder_row(cx: &Context, scan: &FolderScan) -> Html {
    html! { li {
        div {
            "Folder " @if let Ok(name) = Name::parse(&scan.name) { (records::link(cx, RecordKind::Folder, &name)) }
            @if scan.start_time > 0 { small { "Since " (ui::time(scan.start_time)) } }
            @if !scan.waits_for.is_empty() { small { "Waits for: " (ui::text(&scan.waits_for)) } }
        }
        span.pill { @if scan.running { "Scanning" } @else { "Waiting" } }
    } }
}

pub async fn request(cx: Arc<Context>) -> Outcome {
    let name = cx.form.get("name");
    let change = cx.service.request_scan(&cx.caller, cx.request_id(), name, false).await?;
    Ok(cx.changed(&change, format!("A scan of {name} is requested. It is listed here until it ends.")).at(page_url()))
}
