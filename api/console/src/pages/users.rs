//! The list of users, with its filter line and its pages.

mod bulk;
mod export;
mod filter;
pub mod table;

use std::sync::Arc;

use flotilla_api::service::records::user_search::{FoundUsers, UserQuery};
use flotilla_api::{ApiError, Verb};
use maud::{Html, html};

use self::bulk::Action;
use self::table::Listing;
pub use self::table::state_pill;
use crate::context::Context;
use crate::reply::{Outcome, Page};
use crate::route::Route;
use crate::ui::{self, Icon, Tone};

const PAGE_SIZE: usize = 50;

pub fn routes() -> Vec<Route> {
    vec![
        Route::get("/users", Verb::ListUsers, show),
        Route::get("/users/export", Verb::ListUsers, export::download),
        Route::post(Action::Enable.path(), Action::Enable.verb(), |cx| bulk::run(cx, Action::Enable)),
        Route::post(Action::Disable.path(), Action::Disable.verb(), |cx| bulk::run(cx, Action::Disable)),
        Route::post(Action::Scan.path(), Action::Scan.verb(), |cx| bulk::run(cx, Action::Scan)),
    ]
}

async fn show(cx: Arc<Context>) -> Outcome {
    let [filter, sort, page_token] = ["q", "sort", "after"].map(|name| cx.query(name).to_owned());
    let listing = Listing::find(&cx, &UserQuery { filter, sort, page_token, limit: PAGE_SIZE }).await;
    let (found, error) = (listing.as_ref().ok().map(|listing| &listing.found), listing.as_ref().err());
    let is_first_use = found.is_some_and(|found| found.total == 0);
    let export = ui::url("/users/export", &[("q", cx.query("q")), ("bom", "true")]);
    let buttons =
        html! { @if !is_first_use { a.button href=(export) { (Icon::Down) "Export" } (new_user_button(&cx)) } };
    let groups = super::user_form::view::names::<flotilla_model::GroupSpec>(&cx).await.unwrap_or_default();
    let content = html! {
        (ui::heading("Users", found.map(count_line).unwrap_or_default(), buttons))
        @if let Some(found) = found { (go_on(found, &cx.url_with(&[("after", &found.next_page_token)]))) }
        section.card aria-label="Users" {
            (filter::line(&cx, found.map_or(&[], |found| found.users.as_slice()), error))
            @match &listing {
                Err(error) => (failed(&cx, error)),
                Ok(listing) if listing.found.users.is_empty() => (empty(&cx, &listing.found)),
                Ok(listing) => { (bulk::form(&cx, &groups, listing.full_table(&cx))) (pager(&cx, &listing.found)) }
            }
        }
    };
    Ok(Page::new("Users", content).with_error(error).into())
}

/// Says how many users match. A count that is not final is given as a lower bound.
pub fn count_line(found: &FoundUsers) -> String {
    let all = ui::plural(found.total, "user");
    match (found.matched, found.offset + found.users.len()) {
        (Some(matched), _) if matched == found.total => all,
        (Some(matched), _) => format!("{} of {all}", ui::count(matched)),
        (None, 0) => format!("None so far of {all}"),
        (None, so_far) => format!("At least {} of {all}", ui::count(so_far)),
    }
}

/// Renders a warning if the search stopped early. `url` continues it.
pub fn go_on(found: &FoundUsers, url: &str) -> Html {
    let text = html! {
        b { "Searched " (ui::count(found.searched)) " of " (ui::plural(found.total, "user")) "." }
        " The rest may hold more matches."
    };
    let button = html! { a #go-on .button.slim href=(url) { "Go on" } };
    html! { @if found.incomplete { (ui::notice(Tone::Warn, text, button)) } }
}

fn new_user_button(cx: &Context) -> Html {
    html! {
        @if cx.may(Verb::CreateUser) { a.button.main href=(ui::url("/user/new", &[])) { (Icon::Plus) "New user" } }
    }
}

fn clear_button() -> Html {
    html! { a.button href=(ui::url("/users", &[])) { "Clear the filter" } }
}

fn first_page_button(cx: &Context) -> Html {
    html! { @if !cx.query("after").is_empty() { a.button.slim href=(cx.url_with(&[("after", "")])) { "First page" } } }
}

fn empty(cx: &Context, found: &FoundUsers) -> Html {
    if found.total == 0 {
        let text = html! {
            "Users log in to transfer files."
            @if cx.may(Verb::Import) {
                " " code { "flotilla import" } " brings them from SFTPGo, OpenSSH or a database."
            }
        };
        ui::empty(Icon::Users, "No users yet", text, new_user_button(cx))
    } else if found.incomplete {
        ui::empty(Icon::Find, "The search is not finished", "Go on to search the remaining users.", "")
    } else if found.offset > 0 {
        ui::empty(Icon::Find, "No more matches", "All matches are on the earlier pages.", first_page_button(cx))
    } else {
        ui::empty(Icon::Find, "No match", "No user meets all terms of the filter.", clear_button())
    }
}

fn failed(cx: &Context, error: &ApiError) -> Html {
    if error.field.as_deref() == Some("filter") {
        return ui::empty(Icon::Find, "Nothing was searched", "Correct the filter, or clear it.", clear_button());
    }
    let again = html! { a.button href=(cx.url_with(&[("sort", ""), ("after", "")])) { "Start again" } };
    ui::empty(Icon::Warn, "The users could not be listed", ui::text(ui::sentence(&error.message)), again)
}

fn pager(cx: &Context, found: &FoundUsers) -> Html {
    html! {
        footer.between {
            span.small {
                (ui::count(found.offset + 1)) " to " (ui::count(found.offset + found.users.len()))
                @if let Some(matched) = found.matched { " of " (ui::count(matched)) }
            }
            div.row {
                (first_page_button(cx))
                @if !found.next_page_token.is_empty() {
                    a.button.slim rel="next" href=(cx.url_with(&[("after", &found.next_page_token)])) { "Next" }
                }
            }
        }
    }
}
