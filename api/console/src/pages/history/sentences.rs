//! The sentences for changes and for the cluster's own events.

use flotilla_api::human::size;
use flotilla_api::service::events::EventView;
use flotilla_model::AccountId;
use maud::{Markup, Render, html};

use super::entry::{detail, node, number, username};
use crate::context::Context;
use crate::ui::{self, Icon, Tone};

/// The sentence for each kind. [`placeholder`] fills in the words in braces.
const TEMPLATES: &[(&str, &str)] = &[
    ("user_created", "{actor} added {user}"),
    ("user_updated", "{actor} {changed_how} {user}"),
    ("user_deleted", "{actor} deleted the user {object}"),
    ("user_imported", "{user} was imported from {source}"),
    ("user_import_undone", "The import of {object} from {source} was undone"),
    ("totp_set", "{actor} set a secret for the one-time codes of {object}"),
    ("totp_removed", "{actor} removed the secret for the one-time codes of {object}"),
    ("authority_added", "{actor} added the SSH authority {object}"),
    ("authority_removed", "{actor} removed the SSH authority {object}"),
    ("certificates_revoked", "{actor} revoked certificates of {object}: {certificates}"),
    ("admin_logged_in", "{object} logged in as an admin"),
    ("file_events_in_doubt", "{node} failed during a session of {user}. File events since {since} may be missing"),
    ("file_events_lost", "A node may have lost file events: up to {count}"),
    ("action_given_up", "The hook call for event {object} was given up"),
    ("actions_resent", "{actor} sent {calls} again"),
    ("actions_dismissed", "{actor} dismissed {calls}"),
    ("upload_removed", "{actor} removed the interrupted upload {name} of {user}, with {size}"),
    ("transfer_usage_set", "{actor} set the transfer counters of {user}"),
    ("retention_requested", "{actor} asked for a retention run of {user}"),
    ("retention_finished", "Retention removed {files} of {user}, with {bytes}"),
    ("retention_failed", "Retention removed {files} of {user}, and had a problem"),
    ("account_scanned", "A scan of the home {home} counted {files} with {bytes}"),
    ("account_marked", "The home {home} needs a scan"),
    ("account_removed", "The home {root} is no longer counted. Its files remain"),
    ("scan_asked", "{actor} asked for a scan of {root}"),
    ("scan_given_up", "The scan of the home {home} was given up"),
    ("epoch_fenced", "A stopped node can no longer write to the home {home}"),
    ("import_begun", "{actor} began an import from {object}"),
    ("import_shown", "The import from {object} made its new users visible: {created}"),
    ("import_finished", "The import from {object} finished: {created} added, {changed} changed"),
    ("import_undone", "The import from {object} was undone: {undone} reverted, {left} left"),
    ("dump_loaded", "{actor} loaded a dump with {records}"),
    ("move_begun", "{actor} began to move {user} from {from} to {to}"),
    ("move_paused", "{actor} paused the move of {user}"),
    ("move_resumed", "{actor} resumed the move of {user}"),
    ("move_cancelled", "{actor} cancelled the move of {user}"),
    ("move_failed", "The move of {user} stopped at an error"),
    ("move_switched", "{user} switched to the new home {to}"),
    ("move_ended", "The move of {user} ended"),
    ("cluster_initialised", "The cluster was created"),
    ("cluster_restored", "The cluster was restored from a backup of {from}"),
    ("cluster_recovered", "The cluster was recovered from a lost quorum"),
    ("node_added", "{name} joined the cluster"),
    ("node_removed", "{name} was removed from the cluster"),
    ("node_up", "{node} came up"),
    ("node_down", "{node} went down"),
    ("join_token_made", "{actor} made a token for a new node"),
    ("transfer_asked", "{actor} asked to hand the leadership to {node}"),
    ("drain_asked", "{actor} asked {node} to drain"),
    ("secret_changed", "{actor} set the secret {object}"),
    ("storage_adopted", "The storage {object} came into use"),
    ("marker_restored", "{actor} restored the marker of the storage {object}"),
    ("ip_list_entry_created", "{actor} listed the address {object}"),
    ("ip_list_entry_updated", "{actor} changed the list entry for {object}"),
    ("ip_list_entry_deleted", "{actor} removed the list entry for {object}"),
    ("address_released", "{actor} released {object}"),
];

pub fn of(cx: &Context, event: &EventView) -> Markup {
    html! {
        @for (position, part) in template(&event.kind).split(['{', '}']).enumerate() {
            @if position % 2 == 0 { (part) } @else { (placeholder(cx, event, part)) }
        }
    }
}

fn template(kind: &str) -> &'static str {
    match (TEMPLATES.iter().find(|(known, _)| *known == kind), kind.rsplit('_').next()) {
        (Some((_, template)), _) => template,
        (_, Some("created")) => "{actor} added the {type} {object}",
        (_, Some("updated")) => "{actor} changed the {type} {object}",
        (_, Some("deleted")) => "{actor} deleted the {type} {object}",
        _ => "{kind}: {type} {object}",
    }
}

fn placeholder(cx: &Context, event: &EventView, name: &str) -> Markup {
    match name {
        "actor" => ui::text(event.actor.strip_prefix("admin ").unwrap_or(&event.actor)),
        "user" => cx.user_link(username(event)),
        "object" => ui::text(&event.object_name),
        "node" => node(cx, &event.object_name),
        "home" => match event.object_name.parse().ok().and_then(|id| cx.service.home_name(&cx.caller, AccountId(id))) {
            Some(home) => ui::code(home),
            None => html! { "with the number " (ui::text(&event.object_name)) },
        },
        "kind" => ui::code(&event.kind),
        "type" => event.object_type.replace("api_", "API ").render(),
        "changed_how" => match event.changes.as_slice() {
            [only] if only.field == "status" => if only.after == "1" { "enabled" } else { "disabled" }.render(),
            _ => "changed".render(),
        },
        "since" => ui::time(number(event, name)),
        "size" | "bytes" => size::display(number(event, name)).render(),
        "files" | "records" => ui::plural(number(event, name), name.trim_end_matches('s')).render(),
        "calls" => ui::plural(number(event, "count"), "hook call").render(),
        "root" | "from" | "to" => ui::code(detail(event, name)),
        _ => ui::text(detail(event, name)),
    }
}

pub fn mark(event: &EventView) -> Markup {
    if ["_failed", "_given_up", "_down", "_in_doubt", "_lost"].iter().any(|end| event.kind.ends_with(end)) {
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
