//! The sentences for changes and for the cluster's own events.

use flotilla_api::human::event::{actor, template};
use flotilla_api::human::size;
use flotilla_api::service::activity::events::EventView;
use flotilla_model::AccountId;
use maud::{Html, ToHtml, html};

use super::entry::{detail, node, number, username};
use crate::context::Context;
use crate::ui::{self, Icon, Tone};

pub fn of(cx: &Context, event: &EventView) -> Html {
    html! {
        @for (position, part) in template(&event.kind, detail(event, "outcome")).split(['{', '}']).enumerate() {
            @if position % 2 == 0 { (part) } @else { (placeholder(cx, event, part)) }
        }
    }
}

fn placeholder(cx: &Context, event: &EventView, name: &str) -> Html {
    match name {
        "actor" => ui::text(actor(&event.actor)),
        "user" => cx.user_link(username(event)),
        "object" if event.object_type == "group" && !event.kind.ends_with("_deleted") => {
            let url = ui::url("/group", &[("name", &event.object_name)]);
            html! { a.name href=(url) { (ui::text(&event.object_name)) } }
        }
        "object" if event.object_type == "link" => link(&event.object_name),
        "object" => ui::text(&event.object_name),
        "node" => node(cx, &event.object_name),
        "home" => match event.object_name.parse().ok().and_then(|id| cx.service.home_name(&cx.caller, AccountId(id))) {
            Some(home) => ui::code(home),
            None => html! { "with the number " (ui::text(&event.object_name)) },
        },
        "kind" => ui::code(&event.kind),
        "type" => event.object_type.replace("api_", "API ").to_html(),
        "changed_how" => match event.changes.as_slice() {
            [only] if only.field == "status" => if only.after == "1" { "enabled" } else { "disabled" }.to_html(),
            _ => "changed".to_html(),
        },
        "since" => ui::time(number(event, name)),
        "size" | "bytes" => size::display(number(event, name)).to_html(),
        "files" | "records" => ui::plural(number(event, name), name.trim_end_matches('s')).to_html(),
        "calls" => ui::plural(number(event, "count"), "hook call").to_html(),
        "root" | "from" | "to" | "moved_to" | "copied_to" => ui::code(detail(event, name)),
        _ => ui::text(detail(event, name)),
    }
}

/// Renders a link's id, which leads to the link's events.
pub fn link(id: &str) -> Html {
    html! { a href=(super::link::url(id)) { (ui::code(id)) } }
}

pub fn mark(event: &EventView) -> Html {
    if event.kind == "link_refused" {
        return ui::mark(Tone::Bad, Icon::Bad);
    }
    if ["_failed", "_given_up", "_stuck", "_down", "_in_doubt", "_lost"].iter().any(|end| event.kind.ends_with(end)) {
        return ui::mark(Tone::Warn, Icon::Warn);
    }
    let icon = match event.object_type {
        _ if event.kind.ends_with("_created") => Icon::Plus,
        _ if event.kind == "admin_logged_in" => Icon::Key,
        "node" | "cluster" | "storage" => Icon::Nodes,
        "account" | "import" => Icon::Work,
        _ => Icon::Edit,
    };
    ui::mark(Tone::Soft, icon)
}
