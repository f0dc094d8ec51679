//! What is known about an IP address: its sessions, its refused logins and its history.

use std::net::{IpAddr, SocketAddr};

use flotilla_api::service::activity::events::EventSearch;
use flotilla_api::service::activity::logins::LoginFilter;
use flotilla_api::{ApiError, Code, Verb};
use maud::{Html, html};

use super::MAX_ROWS;
use crate::context::Context;
use crate::pages::history;
use crate::ui;

pub async fn cards(cx: &Context, address: IpAddr) -> Html {
    let text = address.to_string();
    let (sessions, refusals, events) = tokio::join!(sessions(cx, address), refusals(cx, &text), events(cx, &text));
    let link = |path, label: &str| html! { a href=(ui::url(path, &[("address", &text)])) { (label) } };
    html! {
        (card("Sessions from this address", html! {}, sessions))
        (card("Refused logins", link("/logins", "Open in Logins"), refusals))
        (card("History", link("/history", "Open in History"), events))
    }
}

/// Renders a card, unless the caller may not read its content.
fn card(title: &str, link: Html, content: Result<Html, ApiError>) -> Html {
    match content {
        Err(error) if error.code == Code::Forbidden => html! {},
        content => ui::card(title, link, content.unwrap_or_else(|error| ui::unavailable(&error))),
    }
}

async fn sessions(cx: &Context, address: IpAddr) -> Result<Html, ApiError> {
    let (_, mut sessions) = cx.service.list_sessions(&cx.caller, false).await?;
    sessions.retain(|session| session.remote.parse().is_ok_and(|from: SocketAddr| from.ip().to_canonical() == address));
    Ok(list(&sessions, "No session is open.", |session| {
        let node = cx.service.node_name(session.id.node);
        html! {
            (cx.user_link(session.username.as_str())) " "
            small { "On " (ui::text(node)) " since " (ui::time(session.opened_wall.0)) }
        }
    }))
}

async fn refusals(cx: &Context, address: &str) -> Result<Html, ApiError> {
    let filter = LoginFilter { address: address.to_owned(), ..LoginFilter::default() };
    let report = cx.service.refused_logins(&cx.caller, &filter, false).await?;
    let rows = list(&report.rows, "No refusal is known.", |(_, login)| {
        html! {
            b { (ui::text(&login.username)) } " " (ui::text(ui::sentence(&login.reason))) " "
            small { (ui::plural(login.times, "time")) ", last at " (ui::time(login.at)) }
        }
    });
    let silent = report.unanswered.len();
    Ok(html! {
        (rows)
        @if silent > 0 { footer.small { (ui::plural(silent, "node")) " did not answer, so refusals may be missing." } }
    })
}

async fn events(cx: &Context, address: &str) -> Result<Html, ApiError> {
    cx.caller.authorize(Verb::ReadEvents)?;
    Ok(history::timeline(cx, EventSearch { address: address.to_owned(), ..EventSearch::default() }, MAX_ROWS).await)
}

/// Renders the first rows, or the text `none`.
fn list<T>(rows: &[T], none: &str, render: impl Fn(&T) -> Html) -> Html {
    html! {
        @if rows.is_empty() { p.pad.soft { (none) } }
        ul.list { @for row in rows.iter().take(MAX_ROWS) { li { div { (render(row)) } } } }
        @if rows.len() > MAX_ROWS { footer.small { "The first " (MAX_ROWS) " of " (ui::count(rows.len())) "." } }
    }
}
