//! The page with the events of a link. Its form is posted, so that a link's secret enters no address of the console.

use std::sync::Arc;

use flotilla_api::human::link;
use flotilla_api::service::activity::events::EventSearch;
use flotilla_api::{ApiError, Verb};
use maud::{Html, html};

use super::reports::prompt;
use super::{PAGE_EVENTS, Query, Timeline, heading};
use crate::context::Context;
use crate::reply::{Outcome, Page, Reply};
use crate::ui::{self, Form, Icon};

const PATH: &str = "/history/link";

pub async fn show(cx: Arc<Context>) -> Outcome {
    let typed = cx.query("link");
    if link::id_in_address(typed).is_some() {
        return Ok(go_to(typed));
    }

    let result = events(&cx, typed).await;
    let form = Form::new(&cx.visit.query, result.as_ref().err());
    let content = html! {
        (heading(&cx, "What happened to a link, and why it refused its guests."))
        form.card.criteria method="post" action=(ui::url(PATH, &[])) {
            (form.field("link", "Address, id or label").autocomplete("off").required().text())
            (cx.form_tokens())
            div.row { button.button.main { (Icon::Find) "Search" } }
        }
        (form.problem())
        @if let Ok(events) = &result { (events) }
    };
    Ok(Page::new("History", content).with_error(result.as_ref().err()).into())
}

pub async fn search(cx: Arc<Context>) -> Outcome {
    Ok(go_to(cx.form.get("link")))
}

/// Leads to the page of the link that a text names.
pub fn go_to(typed: &str) -> Reply {
    Reply::Redirect { to: url(&link::without_secret(typed)), notice: None }
}

pub fn url(id_or_label: &str) -> String {
    ui::url(PATH, &[("link", id_or_label)])
}

/// Renders the newest events of the links with this id or label, if there are such links.
pub async fn card(cx: &Context, typed: &str, limit: usize) -> Html {
    if !cx.may(Verb::ReadEvents) {
        return Html::default();
    }

    match timeline(cx, typed, limit).await {
        Ok(timeline) => ui::card("Links", html! { a href=(url(typed)) { "Open in History" } }, timeline.render("")),
        Err(_) => Html::default(),
    }
}

async fn events(cx: &Context, typed: &str) -> Result<Html, ApiError> {
    if typed.is_empty() {
        return Ok(prompt(
            "Paste a link's address",
            "You will see who made it, what its guests did, and why it refused them.",
        ));
    }

    let timeline = timeline(cx, typed, PAGE_EVENTS).await?;
    Ok(ui::card(ui::text(typed), html! { small { "Newest first" } }, timeline.render("")))
}

async fn timeline(cx: &Context, typed: &str, limit: usize) -> Result<Timeline, ApiError> {
    let search = EventSearch { link: typed.to_owned(), ..EventSearch::default() };
    let found = Query::new(search, "", limit).run(cx).await?;
    Ok(Timeline::of(cx, found, true))
}
