//! The Background page: hook calls, moves, interrupted uploads, scans and imports.

mod hooks;
mod imports;
mod move_form;
mod moves;
mod scans;
mod uploads;

use std::sync::Arc;

use flotilla_api::{ApiError, Code, Verb};
use maud::{Html, html};

use crate::context::Context;
use crate::reply::{Outcome, Page};
use crate::route::Route;
use crate::ui;

/// The number of rows in a card.
const ROWS: usize = 20;

/// The content of a card.
type Content = Result<Html, ApiError>;

pub fn routes() -> Vec<Route> {
    vec![
        Route::get("/background", Verb::Inspect, show),
        Route::post("/background/scan", Verb::ScanQuota, scans::request),
        Route::get("/background/move", Verb::StartMove, move_form::show),
        Route::post("/background/move", Verb::StartMove, move_form::start),
        Route::post("/background/move/pause", Verb::PauseMove, moves::pause),
        Route::post("/background/move/resume", Verb::ResumeMove, moves::resume),
        Route::post("/background/move/cancel", Verb::CancelMove, moves::cancel),
        Route::post("/background/hook/resend", Verb::ResendActions, hooks::resend),
        Route::post("/background/hook/dismiss", Verb::DismissActions, hooks::dismiss),
        Route::post("/background/upload/remove", Verb::RemoveUpload, uploads::remove),
    ]
}

fn page_url() -> String {
    ui::url("/background", &[])
}

async fn show(cx: Arc<Context>) -> Outcome {
    let (hooks, moves, uploads, scans) =
        tokio::join!(hooks::list(&cx), moves::list(&cx), uploads::list(&cx), scans::list(&cx));
    let main = html! {
        (card(&cx, "hooks", "Hook calls", hooks::tabs(&cx), hooks))
        (card(&cx, "moves", "Moves", html! {}, moves))
        (card(&cx, "uploads", "Unfinished uploads", html! {}, uploads))
    };
    let side = html! {
        (card(&cx, "scans", "Quota scans", html! {}, scans))
        (card(&cx, "imports", "Imports", html! {}, imports::list(&cx)))
    };
    let start = html! {
        @if cx.may(Verb::StartMove) { a.button href=(ui::url("/background/move", &[])) { "Move a home" } }
    };
    let content = html! {
        (ui::heading("Background", "Work that the cluster does by itself, and what it waits for.", start))
        @match (ui::is_blank(&main), ui::is_blank(&side)) {
            (true, true) => { p { "Your permissions cover no background work." } },
            (false, false) => { div.split { div.stack { (main) } div.stack { (side) } } },
            _ => { (main) (side) },
        }
    };
    Ok(Page::new("Background", content).into())
}

/// Renders a live card, or nothing if the caller may not see its content. `id` is also its anchor.
fn card(cx: &Context, id: &'static str, title: &str, corner: Html, content: Content) -> Html {
    let content = match content {
        Err(error) if error.code == Code::Forbidden => return html! {},
        content => content.unwrap_or_else(|error| ui::unavailable(&error)),
    };
    cx.live(id, ui::card(html! { span id=(id) { (title) } }, corner, content))
}

/// Renders the links to the first and the next page of a list whose position is in the query parameter `cursor`.
fn pager(cx: &Context, cursor: &str, next: Option<String>) -> Html {
    let is_first = cx.query(cursor).is_empty();
    html! {
        @if !is_first || next.is_some() {
            footer.row {
                @if !is_first { a.button.slim href=(cx.url_with(&[(cursor, "")])) { "First page" } }
                @if let Some(next) = next { a.button.slim href=(cx.url_with(&[(cursor, &next)])) { "Next page" } }
            }
        }
    }
}

/// Renders a footer if a list has more than `shown` rows. `command` lists more.
fn cut_note(shown: usize, length: usize, command: &str) -> Html {
    html! { @if length > shown { footer.small { "Only " (shown) " are shown. See " code { (command) } "." } } }
}

/// Renders a button's label, with its object for screen readers.
fn label(verb: &str, object: impl std::fmt::Display) -> Html {
    html! { (verb) span.unseen { " " (ui::text(object)) } }
}
