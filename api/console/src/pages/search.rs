//! The top bar's search for a user, a group, a folder, an address, a key, a link or a file.

mod address;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use flotilla_api::human::link;
use flotilla_api::service::activity::events::EventSearch;
use flotilla_api::service::records::user_search::{UserQuery, quote};
use flotilla_api::{ApiError, Verb};
use flotilla_model::{FolderSpec, GroupSpec};
use maud::{Html, html};

use super::records::{self, RecordPages};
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
    if link::id_in_address(text).is_some() {
        return Ok(history::link::go_to(text));
    }

    let mut cards = if text.is_empty() {
        hint("Type a part of the name of a user, group, folder or file, an IP address, a key, or a link or its label.")
    } else {
        results(&cx, text).await
    };
    if ui::is_blank(&cards) {
        cards = hint("Your permissions do not cover this kind of search.");
    }
    Ok(Page::new("Search", html! { (ui::heading("Search", ui::text(text), "")) (cards) }).into())
}

fn hint(text: &str) -> Html {
    ui::card("Results", "", ui::empty(Icon::Find, "Nothing was searched", text, ""))
}

/// Renders the cards that fit the text and the caller's permissions.
async fn results(cx: &Context, text: &str) -> Html {
    let find = async |filter: &str| {
        Listing::find(cx, &UserQuery { filter: filter.to_owned(), limit: MAX_ROWS, ..UserQuery::default() }).await
    };
    let has_users =
        |listing: &Result<Listing, _>| listing.as_ref().is_ok_and(|listing| !listing.found.users.is_empty());
    let (listing, described) = (find(text).await, format!("description:{}", quote(text)));
    let by_description = if has_users(&listing) { None } else { Some(find(&described).await).filter(has_users) };
    let (filter, listing) = by_description.map_or((text, listing), |listing| (&described, listing));
    let address = text.parse::<IpAddr>().or_else(|_| text.parse::<SocketAddr>().map(|socket| socket.ip())).ok();
    let is_key = text.contains("SHA256:") || text.contains(" AAAA");
    let others = match address {
        Some(address) => address::cards(cx, address.to_canonical()).await,
        None if is_key => html! {},
        None => {
            let (groups, folders) =
                (records_card::<GroupSpec>(cx, text).await, records_card::<FolderSpec>(cx, text).await);
            let files = if cx.may(Verb::ReadEvents) {
                files_card(cx, text).await
            } else {
                html! {}
            };
            let links = history::link::card(cx, text, MAX_ROWS).await;
            html! { (groups) (folders) (links) (files) }
        }
    };
    let shows_users = cx.may(Verb::ListUsers) && (has_users(&listing) || (address.is_none() && !text.starts_with('/')));
    html! { @if shows_users { (users_card(cx, filter, &listing)) } (others) }
}

/// Renders the matching groups or folders, if there are any.
async fn records_card<S: RecordPages>(cx: &Context, text: &str) -> Html {
    let Ok((state, _)) = cx.service.records_after::<S>(&cx.caller, None, 0, true).await else { return html! {} };
    let found = Vec::from_iter(records::find::<S>(cx, &state, text, "").take(MAX_ROWS));
    let link = html! { a href=(ui::url(&format!("/{}s", S::KIND.word()), &[("q", text)])) { "Open in " (S::TITLE) } };
    html! { @if !found.is_empty() { (ui::card(S::TITLE, link, records::table(cx, &state, &found))) } }
}

fn users_card(cx: &Context, text: &str, listing: &Result<Listing, ApiError>) -> Html {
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

async fn files_card(cx: &Context, text: &str) -> Html {
    let search = EventSearch { name_part: text.to_owned(), ..EventSearch::default() };
    let link = html! { a href=(ui::url("/history", &[("name", text)])) { "Open in History" } };
    ui::card("Files", link, history::timeline(cx, search, MAX_ROWS).await)
}
