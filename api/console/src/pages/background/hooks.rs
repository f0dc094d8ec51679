//! Lists the hook calls that are owed or given up, and resends or dismisses given-up ones.

use std::sync::Arc;

use flotilla_api::service::activity::actions::{ActionChange, ActionPage, ActionSelection};
use flotilla_api::service::activity::events::{EventCursor, EventSearch, PageOptions, Position};
use flotilla_api::service::nodes::monitor::HookFailure;
use flotilla_proto::admin::v1::Action;
use maud::{Html, html};

use super::{Content, ROWS, label, page_url, pager};
use crate::confirm::Question;
use crate::context::Context;
use crate::fields::Parse;
use crate::reply::Outcome;
use crate::ui::{self, Icon, Tone};

const CURSOR: &str = "hooks_after";
const RESEND: &str = "/background/hook/resend";
const DISMISS: &str = "/background/hook/dismiss";
const GIVEN_UP_EVENT: &str = "action_given_up";
const COLUMNS: &[(&str, &str)] = &[("User", ""), ("Event", ""), ("Time", "wide"), ("State", "wide"), ("", "")];

pub fn tabs(cx: &Context) -> Html {
    let tab = |(label, value)| (label, cx.url_with(&[("hooks", value), (CURSOR, "")]), cx.query("hooks") == value);
    ui::tabs("Hook calls to show", [("All", ""), ("Given up", "given_up")].map(tab))
}

pub async fn list(cx: &Context) -> Content {
    let after = cx.visit.query.number(CURSOR)?.unwrap_or(0);
    let page = cx.service.actions(&cx.caller, cx.query("hooks") == "given_up", after, ROWS).await?;
    if page.owed + page.given_up == 0 {
        return Ok(ui::empty(Icon::Ok, "No call is waiting", "Calls wait here while the hook is slow or fails.", ""));
    }
    let (failure, give_up) = tokio::join!(last_failure(cx), last_give_up(cx, &page));
    let rows = html! { @for action in &page.actions { (row(cx, action)) } };
    Ok(html! {
        ul.list {
            @if page.owed > 0 { (owed_summary(page.owed, failure)) }
            @if page.given_up > 0 { (given_up_summary(cx, page.given_up, give_up)) }
        }
        @if !page.actions.is_empty() { (ui::table("Hook calls", COLUMNS, rows)) }
        (pager(cx, CURSOR, page.next_after.map(|id| id.to_string())))
    })
}

/// Returns the newest failure that a node reports.
async fn last_failure(cx: &Context) -> Option<HookFailure> {
    let activity = cx.service.cluster_activity(&cx.caller).await.ok()?;
    activity.nodes.into_iter().filter_map(|node| node.health?.hook_error).max_by_key(|failure| failure.at)
}

/// Returns why a call was last given up, if one short search of the history finds it.
async fn last_give_up(cx: &Context, page: &ActionPage) -> Option<HookFailure> {
    if page.given_up == 0 {
        return None;
    }
    let from = EventCursor { changes_only: false, position: Position::Beginning };
    let search = EventSearch { kinds: vec![GIVEN_UP_EVENT.into()], ..EventSearch::default() };
    let options = PageOptions { limit: 1, newest_first: true, allow_short_page: true, ..PageOptions::default() };
    let mut event = cx.service.events(&cx.caller, from, search, options).await.ok()?.1.events.pop()?;
    Some(HookFailure { at: event.timestamp, error: event.details.remove("reason")? })
}

fn owed_summary(count: u64, failure: Option<HookFailure>) -> Html {
    html! {
        li {
            (ui::mark(if failure.is_some() { Tone::Warn } else { Tone::Soft }, Icon::Clock))
            div { b { (ui::plural(count, "call")) } " waiting" (last_error(failure)) }
        }
    }
}

fn given_up_summary(cx: &Context, count: u64, failure: Option<HookFailure>) -> Html {
    html! {
        li {
            (ui::mark(Tone::Bad, Icon::Bad))
            div {
                b { (ui::plural(count, "call")) } " given up" (last_error(failure))
                div.row.under {
                    (cx.post_button(RESEND, &[("all", "yes")], "slim", "Resend all"))
                    (cx.post_button(DISMISS, &[("all", "yes")], "slim danger", "Dismiss all…"))
                    a.button.slim href=(ui::url("/history", &[("kind", GIVEN_UP_EVENT)])) { "See all errors" }
                }
            }
        }
    }
}

fn last_error(failure: Option<HookFailure>) -> Html {
    html! { @if let Some(last) = failure { small { "Last error, " (ui::time(last.at)) ": " (ui::text(last.error)) } } }
}

fn row(cx: &Context, action: &Action) -> Html {
    let (id, is_given_up) = (action.id.to_string(), action.state == "given_up");
    let button = |path, classes, verb| cx.post_button(path, &[("id", &id)], classes, label(verb, format!("call {id}")));
    html! {
        tr {
            @if action.username.is_empty() {
                td { (ui::unknown()) } td.soft { "Event " (id) " cannot be read" } td.wide { (ui::unknown()) }
            } @else {
                td { (cx.user_link(&action.username)) }
                td.cut title=(ui::visible(&action.path)) { (action.action) " " (ui::code(&action.path)) }
                td.wide { (ui::time(action.timestamp)) }
            }
            td.wide { @if is_given_up { (ui::pill(Tone::Bad, "Given up")) } @else { span.pill { "Waiting" } } }
            td { div.buttons {
                @if is_given_up { (button(RESEND, "slim", "Resend")) (button(DISMISS, "slim danger", "Dismiss…")) }
            } }
        }
    }
}

pub async fn resend(cx: Arc<Context>) -> Outcome {
    change(&cx, ActionChange::Resend, "queued again").await
}

pub async fn dismiss(cx: Arc<Context>) -> Outcome {
    if cx.is_confirmed(None) {
        return change(&cx, ActionChange::Dismiss, "dismissed").await;
    }
    let (count, argument) = match cx.form.has("all") {
        true => (cx.service.actions(&cx.caller, true, 0, 0).await?.given_up, "--all"),
        false => (1, cx.form.get("id")),
    };
    Ok(cx.ask(Question {
        title: format!("Dismiss {}?", ui::plural(count, "hook call")),
        consequences: html! {
            p { "A dismissed call can never be sent again. Its event stays in the history." }
            @if cx.form.has("all") { p { "This includes calls that are given up before you confirm." } }
        },
        command: ["action", "dismiss", argument].map(String::from).into(),
        button: "Dismiss".into(),
        cancel: Some(page_url()),
        ..Question::default()
    }))
}

async fn change(cx: &Context, change: ActionChange, outcome: &str) -> Outcome {
    let selection = ActionSelection { ids: Vec::from_iter(cx.form.number("id")?), all: cx.form.has("all") };
    let subject = if selection.all { "The given-up calls are" } else { "The call is" };
    let changed = cx.service.change_actions(&cx.caller, cx.request_id(), change, selection).await?;
    if changed.has_changed_nothing() {
        return Ok(cx.changed(&changed, "No call is given up, so nothing has changed.").at(page_url()));
    }
    Ok(cx.changed(&changed, format!("{subject} {outcome}.")).at(page_url()))
}
