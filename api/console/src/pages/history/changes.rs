//! Shows the fields of a change before and after it.

use flotilla_api::human::change::{ChangeView, rows, setting};
use flotilla_api::service::activity::events::EventView;
use maud::{Html, html};

use crate::ui;

const MAX_ROWS: usize = 24;
const MAX_VALUE_CHARS: usize = 300;

/// Renders at most `limit` differences of an update. A new or deleted record gets one line with its settings.
pub fn differences(event: &EventView, limit: usize) -> Html {
    if !event.kind.ends_with("_updated") {
        return settings(event, limit);
    }
    let (rows, limit) = (Vec::from_iter(event.changes.iter().flat_map(rows)), limit.min(MAX_ROWS));
    html! {
        @for ChangeView { field, before, after } in rows.iter().take(limit) {
            p.diff {
                (ui::text(field)) " " del { (shortened(before)) } " "
                span role="img" aria-label="became" { "→" } " " ins { (shortened(after)) }
            }
        }
        @if rows.len() > limit { small { "And " (ui::plural(rows.len() - limit, "more difference")) "." } }
    }
}

fn settings(event: &EventView, limit: usize) -> Html {
    let settings = event.changes.iter().filter(|change| change.field != "status").take(limit).map(setting);
    html! { @if !event.changes.is_empty() { small { (shortened(&Vec::from_iter(settings).join(" · "))) } } }
}

fn shortened(text: &str) -> Html {
    let start = format!("{text:.MAX_VALUE_CHARS$}");
    html! { (ui::text(&start)) @if start.len() < text.len() { "…" } }
}
