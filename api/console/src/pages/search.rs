//! The top bar's search for a user, an address, a key or a file.

mod address;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use flotilla_api::service::events::EventSearch;
use flotilla_api::service::user_search::UserQuery;
use flotilla_api::{ApiError, Verb};
use maud::{Markup, html};

use super::users::table::Listing;
use super::{history, users};
use crate::context::Context;
use crate::reply::{Outcome, Page};
use crate::route::Route;
use crate::ui::{self, Icon};

/// The maximum number of rows in a card.
const MAX_ROWS: usize = 10;

pub fn routes() -> Vec<Route> {
    vec![Route::get("/search", Verb::Inspect, show)]
}

async fn show(cx: Arc<Context>) -> Outcome {
    let text = cx.query("q").trim();
    let mut cards = if text.is_empty() {
        hint("Type a user's name or e-mail, an IP address, a key or its fingerprint, or a file's name or path.")
    } else {
        results(&cx, text).await
    };
    if cards.0.is_empty() {
        cards = hint("Your permissions do not cover this kind of search.");
    }
    Ok(Page::new("Search", html! { (ui::heading("Search", ui::text(text), "")) (cards) }).into())
}

fn hint(text: &str) -> Markup {
    ui::card("Results", "", ui::empty(Icon::Find, "Nothing was searched", text, ""))
}

/// Renders the cards that fit the text and the caller's permissions.
async fn results(cx: &Context, text: &str) -> Markup {
    let query = UserQuery { filter: text.to_owned(), limit: MAX_ROWS, ..UserQuery::default() };
    let listing = Listing::find(cx, &query).await;
    let has_users = listing.as_ref().is_ok_and(|listing| !listing.found.users.is_empty());
    let is_unfinished = listing.as_ref().is_ok_and(|listing| listing.found.incomplete);
    let address = text.parse::<IpAddr>().or_else(|_| text.parse::<SocketAddr>().map(|socket| socket.ip())).ok();
    let is_key = text.contains("SHA256:") || text.contains(" AAAA");
    let is_like_file = text.contains(['.', '/']) && !text.contains('@');
    let others = match address {
        Some(address) => address::cards(cx, address.to_canonical()).await,
        None if is_key || !cx.may(Verb::ReadEvents) => html! {},
        // The history can take seconds, so a search for a user does not wait for it.
        None if (has_users || is_unfinished) && !is_like_file => html! { p { (similar_files_link(text)) } },
        None => files_card(cx, text).await,
    };
    let shows_users = cx.may(Verb::ListUsers) && (has_users || (address.is_none() && !text.starts_with('/')));
    html! { @if shows_users { (users_card(cx, text, &listing)) } (others) }
}

fn users_card(cx: &Context, text: &str, listing: &Result<Listing, ApiError>) -> Markup {
    let listing = match listing {
        Ok(listing) => listing,
        Err(error) => return ui::card("Users", "", ui::unavailable(error)),
    };
    let found = &listing.found;
    let content = html! {
        @if found.matched == Some(0) {
            p.pad.soft { "No user matches." }
        } @else {
            @if !found.users.is_empty() { (listing.plain_table(cx)) }
            footer.small {
                (users::count_line(found)) "."
                @if !found.incomplete && !found.next_page_token.is_empty() { " The first " (MAX_ROWS) " are shown." }
            }
        }
    };
    html! {
        (users::go_on(found, &ui::url("/users", &[("q", text), ("after", &found.next_page_token)])))
        (ui::card("Users", html! { a href=(ui::url("/users", &[("q", text)])) { "Open in Users" } }, content))
    }
}

async fn files_card(cx: &Context, text: &str) -> Markup {
    let (name, path) = if text.contains('/') { ("", text) } else { (text, "") };
    let search = EventSearch { name: name.to_owned(), path: path.to_owned(), ..EventSearch::default() };
    let timeline = history::timeline(cx, search, MAX_ROWS).await;
    let link = html! { a href=(ui::url("/history", &[("name", text)])) { "Open in History" } };
    ui::card("Files", link, html! { (timeline) @if !name.is_empty() { footer { (similar_files_link(name)) } } })
}

fn similar_files_link(text: &str) -> Markup {
    let pattern = format!("*{}*", text.trim_matches('*'));
    html! { a href=(ui::url("/history", &[("name", &pattern)])) { "Find files whose names contain " (ui::code(text)) } }
}
