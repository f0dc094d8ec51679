//! The form that loads a dump, and its result.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Bytes, to_bytes};
use flotilla_api::sources::dumps::{
    DumpInput, Dumps, LoadMode, LoadOptions, LoadOutcome, MAX_DUMP_BYTES, ScanAfterLoad, SectionCounts, SftpgoOptions,
};
use flotilla_api::{ApiError, Code};
use maud::{Html, html};

use super::LOAD;
use crate::context::Context;
use crate::fields::Fields;
use crate::reply::{Outcome, Page};
use crate::ui::{self, Form, Icon, Tone};

const UPLOAD_TIMEOUT: Duration = Duration::from_secs(300);
const MODES: &[(&str, &str, &str)] = &[
    ("skip", "Skip it", "Only new records are added."),
    ("replace", "Replace it", "Sessions end only if their user loses access."),
    ("disconnect", "Replace and disconnect", "All users in the dump lose their sessions."),
];
const SCANS: &[(&str, &str)] = &[("", "No scan"), ("quota", "Users with a quota"), ("all", "All users in the dump")];

pub fn card(cx: &Context, error: Option<&ApiError>) -> Html {
    let defaults = Fields::from_iter([("mode", "skip")]);
    let form = Form::new(if error.is_some() { &cx.form } else { &defaults }, error);
    let file_hint = format!("From SFTPGo or Flotilla, up to {} MiB.", MAX_DUMP_BYTES >> 20);
    let consent = html! {
        "Allow records to be replaced "
        small { "This cannot be undone, and includes admins, you too. Save a backup first." }
    };
    let content = html! {
        noscript { p.pad { "Loading a dump needs JavaScript, or " code { "POST /api/v2/loaddata" } "." } }
        form.form.pad.scripted method="post" action=(ui::url(LOAD, &[])) {
            @if let Some(error) = error { (problem(error)) }
            p { "The whole file is checked before anything is written. Records that it does not name stay." }
            (form.field("file", "Dump file").hint(file_hint).required().input("file"))
            (form.choices("mode", "If a record exists", MODES))
            (form.checkbox("may_replace", "yes", consent))
            div.columns {
                (form.field("scan", "Scan afterwards").hint("A scan counts the files in a home.").select(SCANS))
                (form.field("home", "Rewrite homes (optional)").hint("As /old=/new. No file is moved.").text())
            }
            (cx.form_tokens())
            div.row { (cx.submit("", html! { (Icon::Up) "Load the dump" })) }
        }
    };
    ui::card("Load a dump", "", content)
}

fn problem(error: &ApiError) -> Html {
    let text = html! {
        b { @if error.definite { "Nothing was loaded." } @else { "Some or all of the dump may be loaded." } }
        " " (ui::text(ui::sentence(&error.message))) " Choose the file again to retry."
    };
    html! { div role="alert" tabindex="-1" autofocus { (ui::notice(Tone::Bad, text, "")) } }
}

/// Loads the uploaded file. The result is no redirect, because the dump may have ended this admin's login.
pub async fn load(cx: Arc<Context>) -> Outcome {
    let loaded = async {
        let dump = DumpInput::parse(&receive(&cx).await?)?;
        Dumps::new(&cx.service).load_dump(&cx.caller, cx.request_id(), dump, options(&cx.form)?).await
    };
    Ok(match loaded.await {
        Ok(outcome) => Page::new("Load a dump", result(&cx, &outcome)).into(),
        Err(error) => super::page(&cx, Some(&error)),
    })
}

async fn receive(cx: &Context) -> Result<Bytes, ApiError> {
    let body = std::mem::take(&mut *cx.upload.lock());
    let file = tokio::time::timeout(UPLOAD_TIMEOUT, to_bytes(body, MAX_DUMP_BYTES)).await;
    let file = file.map_err(|_| ApiError::invalid("the file did not arrive in time"))?;
    file.map_err(|_| {
        ApiError::new(Code::TooLarge, format!("the file broke off or exceeds {} MiB", MAX_DUMP_BYTES >> 20))
    })
}

fn options(form: &Fields) -> Result<LoadOptions, ApiError> {
    let mode = match form.get("mode") {
        "skip" => LoadMode::Skip,
        "replace" => LoadMode::Replace,
        "disconnect" => LoadMode::ReplaceAndDisconnect,
        _ => return Err(ApiError::invalid("choose what happens if a record exists")),
    };
    // The tick stands in for a question, whose page could not hold the file.
    if mode != LoadMode::Skip && !form.has("may_replace") {
        return Err(ApiError::invalid("tick \"Allow records to be replaced\", or choose to skip them"));
    }
    let scan = match form.get("scan") {
        "" => ScanAfterLoad::Nobody,
        "quota" => ScanAfterLoad::WithQuota,
        "all" => ScanAfterLoad::All,
        _ => return Err(ApiError::field("scan", "choose one from the list")),
    };
    Ok(LoadOptions { mode, scan, home: form.get("home").trim().to_owned(), sftpgo: SftpgoOptions::default() })
}

fn result(cx: &Context, outcome: &LoadOutcome) -> Html {
    let text = match outcome.sections.as_deref() {
        None => "The dump is loaded. This form was sent before, so nothing was written again.",
        Some([]) => "The dump has no records, so nothing has changed.",
        Some(_) => "The dump is loaded.",
    };
    html! {
        div.card.narrow.form {
            h1 { "Load a dump" }
            (cx.changed(&outcome.changed, text))
            @if let Some(sections @ [_, ..]) = outcome.sections.as_deref() { (counts(sections)) }
            @if !outcome.without_effect.is_empty() {
                p { "These settings are stored, but have no effect. At most 100 records are listed." }
                ul { @for record in &outcome.without_effect { li { (ui::code(record)) } } }
            }
            @if !outcome.notes.is_empty() {
                p { "These records do not work as they did in SFTPGo." }
                ul { @for note in &outcome.notes { li { (ui::text(note)) } } }
            }
            div.row {
                a.button.main href=(ui::url("/users", &[])) { "See the users" }
                a.button href=(ui::url("/maintenance", &[])) { "Back" }
            }
        }
    }
}

fn counts(sections: &[SectionCounts]) -> Html {
    let rows = html! {
        @for SectionCounts { kind, created, replaced, skipped } in sections {
            @let title = format!("{}s", kind.word()).replace("ip_list_entrys", "listed addresses");
            tr { td { (title) } @for count in [created, replaced, skipped] { td.n { (ui::count(count)) } } }
        }
    };
    ui::table("Records", &[("Records", ""), ("Created", "n"), ("Replaced", "n"), ("Skipped", "n")], rows)
}
