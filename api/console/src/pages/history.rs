//! The History pages: a search of all events, the life of a file, a link, a user at some time, and totals by day.

mod change_back;
mod changes;
mod coverage;
mod deliveries;
mod entry;
mod file_entry;
pub mod link;
mod reports;
mod search;
mod sentences;
mod timeline;

use std::sync::Arc;

use flotilla_api::human::date;
use flotilla_api::service::activity::events::{EventSearch, kinds};
use flotilla_api::{ApiError, Verb};
use maud::{Html, html};

pub use self::change_back::before_and_after;
use self::entry::Entry;
pub use self::entry::{address, detail, method, negotiated, protocol};
pub use self::search::{Found, KIND_GROUPS, Query};
pub use self::timeline::Timeline;
use crate::context::Context;
use crate::fields::Parse;
use crate::reply::{Outcome, Page, Reply};
use crate::route::Route;
use crate::ui::{self, Form, Icon};

const PAGE_EVENTS: usize = 100;
const LATEST_CHANGES: usize = 3;
const TIME_EXAMPLES: &str = "2h, 7d or 2027-01-31";
const VIEWS: [(&str, &str); 5] = [
    ("Events", "/history"),
    ("A file", "/history/file"),
    ("A link", "/history/link"),
    ("A user", "/history/user"),
    ("Totals", "/history/totals"),
];
const STATUSES: [(&str, &str); 5] = [
    ("", "Any"),
    ("ok", "Succeeded"),
    ("failed", "Failed or refused"),
    ("refused", "Refused"),
    ("quota_exceeded", "Over quota"),
];

pub fn routes() -> Vec<Route> {
    vec![
        Route::get("/history", Verb::ReadEvents, show),
        Route::get("/history/file", Verb::ReadEvents, reports::file),
        Route::get("/history/link", Verb::ReadEvents, link::show),
        Route::post("/history/link", Verb::ReadEvents, link::search),
        Route::get("/history/user", Verb::ReadEvents, reports::past_user),
        Route::get("/history/totals", Verb::ReadEvents, reports::totals),
    ]
}

async fn show(cx: Arc<Context>) -> Outcome {
    Ok(page(&cx, "What happened, newest first.", search_fields, results(&cx).await))
}

async fn results(cx: &Context) -> Result<Html, ApiError> {
    let before = cx.visit.query.number("before")?.unwrap_or(0);
    let found = Query { before, ..Query::new(parse_search(cx)?, cx.query("kind"), PAGE_EVENTS) }.run(cx).await?;
    let buttons = html! {
        div.row {
            @if before != 0 { a.button.slim href=(cx.url_with(&[("before", "")])) { "Newest" } }
            @if found.page.more {
                a.button.slim rel="next" href=(cx.url_with(&[("before", &found.page.next_before.to_string())])) {
                    @if found.page.events.len() < PAGE_EVENTS { "Go on searching" } @else { "Older" }
                }
            }
        }
    };
    let links = html! {
        div.row {
            @if cx.may(Verb::ListRefusedLogins) {
                @let filter = ["user", "address"].map(|name| (name, cx.query(name)));
                a.button.slim href=(ui::url("/logins", &filter)) { "Refused logins" }
            }
        }
    };
    Ok(ui::card("Events", links, Timeline::of(cx, found, true).render(buttons)))
}

fn parse_search(cx: &Context) -> Result<EventSearch, ApiError> {
    let (user, file) = (cx.query("user").trim(), cx.query("name"));
    let (path, name, name_part) = match (cx.query("match") == "exact", file.contains('/')) {
        (true, true) => (file, "", ""),
        (true, false) => ("", file, ""),
        (false, _) => ("", "", file.trim()),
    };
    let from_time = cx.visit.query.parse("from", date::parse_from)?.unwrap_or(0);
    let until_time = cx.visit.query.parse("until", date::parse_until)?.unwrap_or(0);
    date::check_range(from_time, until_time).map_err(|why| ApiError::field("until", why))?;
    Ok(EventSearch {
        username: flotilla_auth::name::username(user).map_or_else(|_| user.to_owned(), String::from),
        path: path.to_owned(),
        name: name.to_owned(),
        name_part: name_part.to_owned(),
        group: cx.query("group").trim().to_owned(),
        link: String::new(),
        kinds: Vec::new(),
        status: cx.query("status").to_owned(),
        address: cx.query("address").trim().to_owned(),
        from_time,
        until_time,
    })
}

fn search_fields(form: &Form<'_>) -> Html {
    let kinds = Vec::from_iter(KIND_GROUPS.into_iter().chain(kinds().map(|kind| (kind, kind))));
    html! {
        (form.field("user", "User").text())
        (form.field("name", "File name or path").placeholder("4711, invoice*.csv or /in").text())
        (form.field("match", "Match").select(&[("", "Any part, in any case"), ("exact", "Exactly")]))
        (form.field("group", "Changes of a group").text())
        (form.field("kind", "Kind").select(&kinds))
        (form.field("status", "Status").select(&STATUSES))
        (form.field("address", "Address").text())
        (form.field("from", "From (UTC)").placeholder(TIME_EXAMPLES).text())
        (form.field("until", "Until (UTC)").placeholder("now").text())
    }
}

fn page(cx: &Context, subtitle: &str, fields: fn(&Form<'_>) -> Html, result: Result<Html, ApiError>) -> Reply {
    let error = result.as_ref().err();
    let content = html! {
        (heading(cx, subtitle))
        (filter_form(cx, fields, error))
        @if let Ok(result) = &result { (result) }
    };
    Page::new("History", content).with_error(error).into()
}

fn heading(cx: &Context, subtitle: &str) -> Html {
    let views = VIEWS.map(|(label, path)| (label, ui::url(path, &[("user", cx.query("user"))]), path == cx.path));
    ui::heading("History", subtitle, ui::tabs("Views of the history", views))
}

/// Renders a form that writes its fields into the page's address.
pub fn filter_form(cx: &Context, fields: fn(&Form<'_>) -> Html, error: Option<&ApiError>) -> Html {
    let form = Form::new(&cx.visit.query, error);
    html! {
        form.card.criteria method="get" action=(ui::url(cx.path, &[])) {
            (fields(&form))
            div.row {
                button.button.main { (Icon::Find) "Search" }
                @if cx.visit.query.iter().next().is_some() { a.button href=(ui::url(cx.path, &[])) { "Clear" } }
            }
        }
        (form.problem())
    }
}

/// Renders the newest matching events as the content of a card.
pub async fn timeline(cx: &Context, search: EventSearch, limit: usize) -> Html {
    match Query::new(search, "", limit).run(cx).await {
        Ok(found) => Timeline::of(cx, found, true).render(""),
        Err(error) => ui::unavailable(&error),
    }
}

/// Renders the card with the admins' latest changes, if the caller may read them.
pub async fn latest_changes(cx: &Context) -> Html {
    if !cx.may(Verb::ReadEvents) {
        return Html::default();
    }
    let content = match Query::new(EventSearch::default(), "changes", LATEST_CHANGES).run(cx).await {
        Ok(found) if found.page.events.is_empty() => found.coverage.nothing_found("No changes yet"),
        Ok(found) => html! {
            ul.list {
                @for event in &found.page.events {
                    li { div {
                        p.between { span { (Entry::of(cx, event, true).sentence) } (ui::time(event.timestamp)) }
                        (changes::differences(event, 2))
                    } }
                }
            }
        },
        Err(error) => ui::unavailable(&error),
    };
    ui::card("Latest changes", html! { a href=(ui::url("/history", &[("kind", "changes")])) { "History" } }, content)
}

/// Formats a time, to the second, as the forms accept it.
fn time_input(ms: u64) -> String {
    date::display(ms).trim_end_matches(" UTC").to_owned()
}
