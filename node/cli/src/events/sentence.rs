//! Describes an event for a terminal, in the console's words.

use flotilla_api::human::change::ChangeView;
use flotilla_api::human::event::{actor, cut_reason, file_words, job, session_verb, template};
use flotilla_api::human::{change, date, size};
use flotilla_proto::admin::v1;

/// The most changed values that a sentence names, and the characters of each.
const MAX_CHANGES: usize = 8;
const MAX_CHANGE_CHARS: usize = 200;

pub(super) fn of(event: &v1::Event) -> String {
    let detail = |name: &str| event.details.get(name).map_or("", String::as_str);
    let (user, object) = (detail("username"), &event.object_name);
    let main = match event.object_type.as_str() {
        "file" => {
            let target = event.details.get("target").or(event.details.get("moved_to"));
            let (verb, place) = file_words(&event.kind, detail("protocol"), target.is_some());
            let target = target.map(|target| format!(" to {target}")).unwrap_or_default();
            let is_transfer = ["upload", "download"].contains(&event.kind.as_str());
            let bytes = if is_transfer { format!(", {}", placeholder(event, "size")) } else { String::new() };
            let what = Vec::from_iter([detail("command"), object].into_iter().filter(|text| !text.is_empty()));
            let job = job(detail("protocol")).map(|job| format!(", done by {job}")).unwrap_or_default();
            let guest =
                event.details.get("link").map(|id| format!(", by a guest of the link {id}")).unwrap_or_default();
            format!("{user} {verb} {}{place}{target}{bytes}{job}{guest}", what.join(" "))
        }
        _ if event.kind.starts_with("session_") => {
            let user = if event.object_type == "user" { object } else { user };
            let address = detail("remote_address").parse().map(|at: std::net::SocketAddr| at.ip());
            let from =
                address.ok().filter(|address| !address.is_unspecified()).map(|address| format!(" from {address}"));
            format!("{user} {}{}", session_verb(&event.kind, detail("protocol")), from.unwrap_or_default())
        }
        _ => {
            let parts = template(&event.kind, detail("outcome")).split(['{', '}']).enumerate();
            parts.map(|(at, part)| if at % 2 == 0 { part.to_owned() } else { placeholder(event, part) }).collect()
        }
    };
    let reason = [cut_reason(detail("reason")), detail("error")].into_iter().find(|text| !text.is_empty());
    let notes = Vec::from_iter(reason.map(str::to_owned).into_iter().chain(changes(event)));
    if notes.is_empty() { main } else { format!("{main}: {}", notes.join("; ")) }
}

fn placeholder(event: &v1::Event, name: &str) -> String {
    let detail = event.details.get(name).map_or("", String::as_str);
    let count = |name: &str| event.details.get(name).map_or("0", String::as_str);
    match name {
        "actor" => actor(&event.actor),
        "user" if event.object_type != "user" => placeholder(event, "username"),
        "user" | "object" | "home" => event.object_name.clone(),
        "node" => format!("Node {}", event.object_name.split('-').next().unwrap_or_default()),
        "kind" => event.kind.clone(),
        "type" => event.object_type.replace("api_", "API "),
        "changed_how" => "changed".to_owned(),
        "since" => date::display(detail.parse().unwrap_or(0)),
        "size" | "bytes" => size::display(detail.parse().unwrap_or(0)),
        "files" | "records" => format!("{} {name}", count(name)),
        "calls" => format!("{} hook calls", count("count")),
        _ => detail.to_owned(),
    }
}

/// Lists what an update has changed. `-o json` has the values of a new record.
fn changes(event: &v1::Event) -> Vec<String> {
    let view = |one: &v1::FieldChange| ChangeView {
        field: one.field.clone(),
        before: one.before.clone(),
        after: one.after.clone(),
    };
    let updated = event.changes.iter().filter(|_| event.kind.ends_with("_updated"));
    let rows = Vec::from_iter(updated.flat_map(|one| change::rows(&view(one))));
    let text = |ChangeView { field, before, after }: &ChangeView| {
        format!("{field} {before:.MAX_CHANGE_CHARS$} → {after:.MAX_CHANGE_CHARS$}")
    };
    let more = (rows.len() > MAX_CHANGES).then(|| format!("and {} more", rows.len() - MAX_CHANGES));
    rows.iter().take(MAX_CHANGES).map(text).chain(more).collect()
}
