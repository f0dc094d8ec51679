//! The Sessions page: who is connected, and what they transfer.

mod end;

use std::collections::BTreeSet;
use std::sync::Arc;

use flotilla_api::service::nodes::monitor::{LiveSession, MeteredTransfer};
use flotilla_api::{ApiError, Verb};
use maud::{Html, html};

use crate::context::Context;
use crate::reply::{Outcome, Page};
use crate::route::Route;
use crate::ui::{self, Icon, Tone};

const MAX_ROWS: usize = 100;

pub fn routes() -> Vec<Route> {
    vec![Route::get("/sessions", Verb::ListSessions, show), Route::post("/sessions/end", Verb::KillSession, end::post)]
}

async fn show(cx: Arc<Context>) -> Outcome {
    let (user, only_transfers) = (cx.query("user").trim(), cx.query("show") == "transfers");
    let mut sessions = cx.service.live_sessions(&cx.caller, user).await?;
    let users = user_count(&sessions);
    let title = format!("{} of {}", ui::plural(sessions.len(), "session"), ui::plural(users, "user"));
    let corner = html! { @if !user.is_empty() && !sessions.is_empty() { div { (end_all_button(&cx, user)) } } };
    sessions.retain(|row| !only_transfers || row.transfers.as_ref().is_none_or(|all| !all.is_empty()));
    let list = match (sessions.is_empty(), only_transfers || !user.is_empty()) {
        (false, _) => rows(&cx, &sessions, true),
        (true, _) if !cx.caller.has_quorum() => {
            ui::empty(Icon::Warn, "No session is known", "Nodes that this one cannot reach may have some.", "")
        }
        (true, false) => ui::empty(Icon::Sessions, "Nobody is connected", "A session appears here at its login.", ""),
        (true, true) => {
            let clear = html! { a.button href=(ui::url("/sessions", &[])) { "Clear the filter" } };
            ui::empty(Icon::Find, "No match", "No session fits this filter now.", clear)
        }
    };
    let content = html! {
        (ui::heading("Sessions", "Who is connected to any node, newest first.", filter(&cx, only_transfers)))
        (cx.live("sessions", ui::card(title, corner, list)))
    };
    Ok(Page::new("Sessions", content).into())
}

fn filter(cx: &Context, only_transfers: bool) -> Html {
    let tabs = [
        ("All", cx.url_with(&[("show", "")]), !only_transfers),
        ("Transferring", cx.url_with(&[("show", "transfers")]), only_transfers),
    ];
    html! {
        (ui::tabs("Sessions to show", tabs))
        form.session-filter action=(ui::url("/sessions", &[])) {
            input name="user" value=(cx.query("user")) aria-label="User name" placeholder="User name"
                autocapitalize="off" spellcheck="false";
            (ui::hidden(only_transfers.then_some(("show", "transfers"))))
            button.button { "Filter" }
        }
    }
}

pub fn user_count(sessions: &[LiveSession]) -> usize {
    BTreeSet::from_iter(sessions.iter().map(|row| &row.session.username)).len()
}

/// Renders the card of one user's sessions, for the user's page.
pub fn user_card(cx: &Context, user: &str, sessions: &Result<Vec<LiveSession>, ApiError>) -> Html {
    match sessions.as_deref() {
        Ok([]) => ui::card("Sessions", "", html! { p.pad.soft { "Not connected now." } }),
        Ok(all) => ui::card("Sessions", html! { div { (end_all_button(cx, user)) } }, rows(cx, all, false)),
        Err(error) => ui::card("Sessions", "", ui::unavailable(error)),
    }
}

fn end_all_button(cx: &Context, user: &str) -> Html {
    end::button(cx, ("user", user), html! { "End all…" })
}

/// Renders the table. Unless `is_full`, it lacks the user and the login time.
fn rows(cx: &Context, sessions: &[LiveSession], is_full: bool) -> Html {
    let first: &[_] = if is_full {
        &[("User", ""), ("Protocol", "wide"), ("Since", "wide"), ("Address", "wide")]
    } else {
        &[("Address", "wide")]
    };
    let others = [("Node", "wide"), ("File", ""), ("Moved", "n wide"), ("Rate", "n"), ("Idle", "n wide"), ("", "n")];
    let shown = html! { @for session in sessions.iter().take(MAX_ROWS) { (row(cx, session, is_full)) } };
    html! {
        (ui::table("Sessions", &[first, &others].concat(), shown))
        @if sessions.len() > MAX_ROWS {
            footer.small {
                "These are the newest " (MAX_ROWS) " of " (ui::count(sessions.len())) ". "
                code { "flotilla session list" } " shows all."
            }
        }
    }
}

fn row(cx: &Context, row: &LiveSession, is_full: bool) -> Html {
    let (session, id) = (&row.session, row.session.id.to_string());
    let algorithms = session.handshake.iter().flat_map(|handshake| handshake.algorithms()).map(|(_, name)| name);
    let protocol = html! {
        span title=[super::history::negotiated(algorithms)] {
            (super::history::protocol(session.protocol().name, session.protocol().tls))
        }
    };
    let label = html! { "End…" span.unseen { " session " (id) " of " (ui::text(&session.username)) } };
    html! {
        tr {
            @if is_full {
                td { (cx.user_link(session.username.as_str())) }
                td.wide { (protocol) }
                td.wide { (ui::time(session.opened_wall.0)) }
            }
            td.wide { (ui::code(&session.remote)) @if !is_full { " " small { (protocol) } } }
            td.wide { (ui::text(&row.node_name)) }
            (transfer_cells(row.transfers.as_deref()))
            td.n.wide { @if let Some(idle) = row.idle_ms { (ui::duration(idle)) } @else { (ui::unknown()) } }
            td.n {
                @if row.is_closing { (ui::pill(Tone::Soft, "Ending")) } @else { (end::button(cx, ("id", &id), label)) }
            }
        }
    }
}

/// Renders the fastest file of a session, and the bytes and the rate of all its files.
fn transfer_cells(transfers: Option<&[MeteredTransfer]>) -> Html {
    match transfers {
        None => html! { td.cut { (ui::unknown()) } td.wide {} td {} },
        Some([]) => html! { td.cut.soft { "No transfer" } td.wide {} td {} },
        Some(all) => html! {
            (file_cell(&all[0], all.len() - 1))
            td.n.wide { (ui::bytes(all.iter().map(|one| one.transfer.size).sum())) }
            td.n { (ui::rate(all.iter().map(|one| one.rate).sum())) }
        },
    }
}

/// Renders a transfer's direction and path, and the number of further files.
pub fn file_cell(MeteredTransfer { transfer, .. }: &MeteredTransfer, further: usize) -> Html {
    let arrow =
        if transfer.upload { Icon::Up.labelled("up", "upload") } else { Icon::Down.labelled("down", "download") };
    html! {
        td.cut title=(ui::visible(&transfer.path)) {
            (arrow) " " (ui::code(&transfer.path))
            @if further > 0 { span.soft { " and " (further) " more" } }
        }
    }
}
