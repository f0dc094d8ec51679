//! Describes file operations, alone and in runs.

use flotilla_api::human::event::{file_words, is_move_to_folder};
use flotilla_api::human::size;
use flotilla_api::service::activity::events::EventView;
use maud::{Html, html};

use super::deliveries::is_delivery;
use super::entry::{Entry, detail, number, origin, reason, subject, username};
use super::time_input;
use crate::context::Context;
use crate::ui::{self, Icon, Tone};

pub fn single(cx: &Context, event: &EventView, names_user: bool) -> Entry {
    let target = event.details.get("target");
    let moved_to = event.details.get("moved_to");
    let (verb, place) = file_words(&event.kind, detail(event, "protocol"), moved_to.is_some());
    let sentence = html! {
        (subject(cx, event, verb, names_user)) " "
        @if event.kind.starts_with("ssh_cmd") { (ui::code(detail(event, "command"))) " " }
        (ui::code(&event.object_name)) (place)
        @if let Some(target) = target.or(moved_to) {
            @if ["upload", "download", "truncate"].iter().any(|kind| event.kind.starts_with(kind)) {
                ", which leads"
            }
            " to " (ui::code(target))
        }
    };
    let life = life_url(event, target.unwrap_or(&event.object_name));
    let bytes = size::display(number(event, "size"));
    let notes = html! {
        small {
            (reason(event))
            @match event.kind.as_str() {
                "download" if detail(event, "reached_end") == "false" => { (bytes) ", not to the file's end. " },
                "upload" | "download" => { (bytes) ". " },
                "truncate" => { "It now has " (bytes) ". " },
                "upload_failed" | "download_failed" => { "It stopped after " (bytes) ". " },
                _ => {},
            }
            @if number(event, "resumed_at") > 0 {
                "It resumed after " (size::display(number(event, "resumed_at")))
                ", which had been stored for " (number(event, "part_age_seconds")) " s. "
            }
            @if let Some(path) = event.details.get("sent_as") { "The guest sent it as " (ui::code(path)) ". " }
            @if let Some(origin) = origin(event) { (origin) ". " }
            @if moved_to.is_none() && is_move_to_folder(&event.kind, detail(event, "protocol")) {
                a href=(outcomes_url(event)) { "Show the target" } " "
            }
            @if is_about_one_file(event) && cx.path != "/history/file" { a href=(life) { "Follow the file" } }
        }
    };
    Entry { at: event.timestamp, mark: mark(event), sentence, notes }
}

/// Renders the link to the life of the file that an automation has copied or moved, if the event is such an outcome.
pub fn delivered_file(cx: &Context, event: &EventView) -> Html {
    html! {
        @if is_delivery(event) && cx.path != "/history/file" {
            a href=(life_url(event, detail(event, "path"))) { "Follow the file" }
        }
    }
}

/// The event's time selects its file, and not a later one of the same name.
fn life_url(event: &EventView, path: &str) -> String {
    let until = time_input(event.timestamp + 1_000);
    let exact = (event.timestamp + 1).to_string();
    ui::url("/history/file", &[("user", username(event)), ("path", path), ("until", &until), ("until_ms", &exact)])
}

/// Returns the address of the outcomes that automations had around an event. Only an outcome names a move's target.
fn outcomes_url(event: &EventView) -> String {
    const MARGIN_MS: u64 = 60_000;

    let from = time_input(event.timestamp.saturating_sub(MARGIN_MS));
    let until = time_input(event.timestamp + MARGIN_MS);
    ui::url("/history", &[("user", username(event)), ("kind", "automation_fired"), ("from", &from), ("until", &until)])
}

/// Returns whether two events are the same successful operation by one user in one folder, over one protocol.
pub fn are_similar(one: &EventView, other: &EventView) -> bool {
    is_about_one_file(one)
        && (&one.kind, username(one), folder(one)) == (&other.kind, username(other), folder(other))
        && detail(one, "protocol") == detail(other, "protocol")
        && detail(one, "link") == detail(other, "link")
}

/// Describes similar events, which are newest first and not empty. With `may_go_on`, older ones may belong to them.
pub fn folded(cx: &Context, run: &[EventView], may_go_on: bool, names_user: bool) -> Entry {
    let (newest, oldest) = (&run[0], &run[run.len() - 1]);
    let (verb, place) = file_words(&newest.kind, detail(newest, "protocol"), false);
    let sentence = html! {
        (subject(cx, newest, verb, names_user)) " " @if may_go_on { "at least " }
        (ui::plural(run.len(), "file"))
        @match newest.kind.as_str() { "upload" => " to ", "rename" => " in ", _ => " from " }
        (ui::code(folder(newest))) (place)
    };
    let from = if may_go_on { String::new() } else { time_input(oldest.timestamp) };
    let until = time_input(newest.timestamp + 1_000);
    let files = [
        ("user", username(newest)),
        ("kind", &newest.kind),
        ("name", folder(newest)),
        ("match", "exact"),
        ("from", &from),
        ("until", &until),
    ];
    let bytes = run.iter().map(|event| number(event, "size")).fold(0, u64::saturating_add);
    let elapsed = newest.timestamp.saturating_sub(oldest.timestamp).saturating_add(number(oldest, "elapsed_ms"));
    let partial = run.iter().filter(|event| detail(event, "reached_end") == "false").count();
    let notes = html! {
        small {
            @if bytes > 0 { (size::display(bytes)) " within " } @else { "Within " }
            (ui::duration(elapsed.max(1_000))) ", over " (ui::text(detail(newest, "protocol"))) ". "
            @if let Some(link) = newest.details.get("link") { "By a guest of the link " (ui::code(link)) ". " }
            @if partial > 0 { (ui::count(partial)) " not to the file's end. " }
            a href=(ui::url("/history", &files)) { "Show the files" }
        }
    };
    Entry { at: newest.timestamp, mark: mark(newest), sentence, notes }
}

fn is_about_one_file(event: &EventView) -> bool {
    ["upload", "download", "rename", "delete"].contains(&event.kind.as_str())
}

fn folder(event: &EventView) -> &str {
    event.object_name.rsplit_once('/').map(|(folder, _)| folder).filter(|folder| !folder.is_empty()).unwrap_or("/")
}

fn mark(event: &EventView) -> Html {
    match event.kind.as_str() {
        "upload" => html! { span.mark.up { (Icon::Up) } },
        "download" => html! { span.mark.down { (Icon::Down) } },
        kind if kind.ends_with("_refused") => ui::mark(Tone::Bad, Icon::Bad),
        kind if kind.ends_with("_failed") => ui::mark(Tone::Warn, Icon::Warn),
        _ => ui::mark(Tone::Soft, Icon::Box),
    }
}
