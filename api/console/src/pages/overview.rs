//! The Overview: whether the service is well. Each admin sees the cards that its permissions allow.

mod attention;
mod concerns;
mod figures;
mod imports;
mod traffic;

use std::sync::Arc;

use flotilla_api::service::nodes::monitor::{LiveSession, MeteredTransfer, RefusedUser, Traffic};
use flotilla_api::{ApiError, Code, Verb};
use maud::{Html, html};

use super::cluster::Status;
use super::history;
use crate::context::Context;
use crate::reply::{Outcome, Page};
use crate::route::Route;
use crate::ui::{self, Icon};

const MAX_EXPECTED: usize = 5;

/// A card and the id of its live part. It is `None` if the caller may not see it.
type Card = (&'static str, Option<Html>);

/// What several cards are drawn from.
struct Facts {
    status: Result<Status, ApiError>,
    sessions: Result<Vec<LiveSession>, ApiError>,
    refused: Result<Option<Vec<RefusedUser>>, ApiError>,
}

impl Facts {
    fn traffic(&self) -> Option<&Traffic> {
        self.status.as_ref().ok()?.activity.traffic.as_ref()
    }

    fn transfers(&self) -> impl Iterator<Item = (&LiveSession, &MeteredTransfer)> {
        self.sessions.iter().flatten().flat_map(|row| row.transfers.iter().flatten().map(move |one| (row, one)))
    }

    /// Returns whether the nodes have reported the transfers of every session.
    fn knows_transfers(&self) -> bool {
        self.sessions.as_ref().is_ok_and(|all| all.iter().all(|row| row.transfers.is_some()))
    }
}

pub fn routes() -> Vec<Route> {
    vec![Route::get("/", Verb::Inspect, show)]
}

async fn show(cx: Arc<Context>) -> Outcome {
    let (status, sessions, refused, stored_concerns, changes, expected) = tokio::join!(
        Status::read(&cx),
        cx.service.live_sessions(&cx.caller, ""),
        cx.service.refused_users(&cx.caller),
        concerns::of_records(&cx),
        history::latest_changes(&cx),
        super::automations::expected_card(&cx, MAX_EXPECTED),
    );
    let facts = Facts { status, sessions, refused };
    let wide = [
        ("traffic", traffic::chart_card(&cx, &facts)),
        ("transfers", card_of("Fastest transfers", &facts.sessions, |_| traffic::transfers_card(&cx, &facts))),
        ("nodes", card_of("Nodes", &facts.status, Status::nodes_card)),
    ];
    let stored_concerns = stored_concerns.into_iter().chain([imports::concerns(&cx)]);
    let narrow = [
        ("attention", attention::card(&cx, concerns::of_reports(&cx, &facts).into_iter().chain(stored_concerns))),
        ("changes", cx.may(Verb::ReadEvents).then_some(changes)),
        ("storages", card_of("Storages", &facts.status, Status::storages_card)),
    ];
    let content = html! {
        div.head { (cx.live("verdict", verdict(&cx, &facts))) div.row { @if cx.caller.has_quorum() { (buttons(&cx)) } } }
        @if cx.may(Verb::GetStatus) || cx.may(Verb::ListSessions) { (cx.live("figures", figures::card(&cx, &facts))) }
        @if let Some(card) = expected { (cx.live("expected", card)) }
        (grid(&cx, wide, narrow))
    };
    Ok(Page::new("Overview", content).into())
}

/// Draws a card from the result of a call: nothing if the call is forbidden, and the error if it failed.
fn card_of<T>(title: &str, result: &Result<T, ApiError>, draw: impl FnOnce(&T) -> Html) -> Option<Html> {
    match result {
        Ok(found) => Some(draw(found)),
        Err(error) if error.code == Code::Forbidden => None,
        Err(error) => Some(ui::card(title, "", ui::unavailable(error))),
    }
}

/// Lays the cards out in pairs. A card without a partner takes the whole width.
fn grid(cx: &Context, wide: [Card; 3], narrow: [Card; 3]) -> Html {
    let live = |(id, card): Card| Some(cx.live(id, card?));
    let [wide, narrow] = [wide, narrow].map(|cards| Vec::from_iter(cards.into_iter().filter_map(live)));
    html! {
        @for (left, right) in wide.iter().zip(&narrow) { div.split { (left) (right) } }
        @for single in wide.iter().skip(narrow.len()).chain(narrow.iter().skip(wide.len())) { (single) }
    }
}

fn verdict(cx: &Context, facts: &Facts) -> Html {
    match &facts.status {
        Ok(status) => status.verdict(),
        Err(_) => html! {
            div {
                h1 { "Overview" }
                p.soft {
                    @if let Some(role) = cx.caller.role() { "The users of the role " (ui::text(role)) "." }
                    @else { "It shows what your permissions allow." }
                }
            }
        },
    }
}

fn buttons(cx: &Context) -> Html {
    html! {
        @if cx.may(Verb::SaveBackup) { a.button href=(ui::url("/maintenance", &[])) { (Icon::Box) "Save a backup" } }
        @if cx.may(Verb::CreateUser) { a.button.main href=(ui::url("/user/new", &[])) { (Icon::Plus) "New user" } }
    }
}
