//! Lists, pauses, resumes and cancels moves of homes.

use std::cmp::Reverse;
use std::sync::Arc;

use flotilla_api::human::size;
use flotilla_api::service::activity::moves::MoveAction;
use flotilla_proto::admin::v1::Move;
use maud::{Html, html};

use super::{Content, cut_note, label, page_url};
use crate::confirm::Question;
use crate::context::Context;
use crate::reply::Outcome;
use crate::ui::{self, Icon, Tone};

/// The number of ended moves that follow the open ones. The cluster limits those to 100.
const ENDED_ROWS: usize = 5;

pub async fn list(cx: &Context) -> Content {
    let (_, mut moves) = cx.service.moves(&cx.caller).await?;
    if moves.is_empty() {
        let text = "A move takes a user's files to another storage while the user goes on working.";
        return Ok(ui::empty(Icon::Box, "No home is moving", text, ""));
    }
    moves.sort_by_key(|row| (!is_open(row), Reverse(row.started_at)));
    let shown = moves.partition_point(is_open) + ENDED_ROWS;
    Ok(html! {
        ul.list { @for row in moves.iter().take(shown) { li { div { (entry(cx, row)) } } } }
        (cut_note(shown, moves.len(), "flotilla move list"))
    })
}

fn is_open(row: &Move) -> bool {
    !matches!(row.stage.as_str(), "done" | "cancelled")
}

/// Returns whether only the deletion of old files or of copies is left.
fn is_deleting(row: &Move) -> bool {
    matches!(row.stage.as_str(), "removing" | "undoing")
}

fn entry(cx: &Context, row: &Move) -> Html {
    html! {
        div.row.between {
            span { (cx.user_link(&row.username)) " " (stage(row)) }
            @if is_open(row) { div.row { (buttons(cx, row)) } }
        }
        small { (ui::code(&row.from)) " to " (ui::code(&row.to)) ", started " (ui::time(row.started_at)) }
        @if is_open(row) && !is_deleting(row) && row.total_files > 0 { (progress(row)) }
        @if !row.waits_for.is_empty() { small { "Waits for: " (ui::text(&row.waits_for)) } }
        @if !row.error.is_empty() { small.bad { (Icon::Bad) " Last error: " (ui::text(&row.error)) } }
    }
}

fn stage(row: &Move) -> Html {
    let word = match row.stage.as_str() {
        "done" => return ui::pill(Tone::Good, "Done"),
        "cancelled" => return ui::pill(Tone::Soft, "Cancelled"),
        _ if row.paused => return ui::pill(Tone::Warn, "Paused"),
        "switching" => return ui::pill(Tone::Warn, "Switching, logins refused"),
        "checking" => "Checking",
        "copying" => "Copying",
        "removing" => "Removing old files",
        "undoing" => "Removing copies",
        other => other,
    };
    html! { span.pill { (word) } }
}

fn progress(row: &Move) -> Html {
    html! {
        div.progress { (ui::meter(row.copied_size, 0, row.total_size)) }
        small {
            (size::display(row.copied_size)) " of " (size::display(row.total_size)) ", "
            (ui::count(row.copied_files)) " of " (ui::plural(row.total_files, "file"))
            @if row.bandwidth > 0 { ", at most " (ui::rate(row.bandwidth.saturating_mul(1_024))) }
        }
    }
}

fn buttons(cx: &Context, row: &Move) -> Html {
    let button = |step, classes, verb| {
        let label = label(verb, format!("the move of {}", row.username));
        cx.post_button(&format!("/background/move/{step}"), &[("name", &row.username)], classes, label)
    };
    html! {
        @if row.paused { (button("resume", "slim", "Resume")) } @else { (button("pause", "slim", "Pause")) }
        (button("cancel", "slim danger", "Cancel…"))
    }
}

pub async fn pause(cx: Arc<Context>) -> Outcome {
    control(&cx, MoveAction::Pause, "is paused").await
}

pub async fn resume(cx: Arc<Context>) -> Outcome {
    control(&cx, MoveAction::Resume { bandwidth: None }, "goes on").await
}

pub async fn cancel(cx: Arc<Context>) -> Outcome {
    if !cx.is_confirmed(None) {
        let (_, row) = cx.service.move_of(&cx.caller, cx.form.get("name")).await?;
        return Ok(cx.ask(cancel_question(&row)));
    }
    let keep_files = cx.form.has("keep_files");
    control(&cx, MoveAction::Cancel { keep_files }, if keep_files { "removes no more files" } else { "is cancelled" })
        .await
}

fn cancel_question(row: &Move) -> Question {
    let keep_files = is_deleting(row);
    let (home, other) = if row.stage == "removing" { (&row.to, &row.from) } else { (&row.from, &row.to) };
    let command = ["move", "cancel", &row.username].into_iter().chain(keep_files.then_some("--keep-files"));
    Question {
        title: format!("End the move of {}?", row.username),
        consequences: html! {
            p { "The user stays in " (ui::code(home)) "." }
            @if keep_files { p { "The files that are left in " (ui::code(other)) " stay there." } }
            @else {
                p { "This removes " b { (ui::plural(row.copied_files, "file")) } " copied to " (ui::code(other)) "." }
            }
        },
        command: command.map(String::from).collect(),
        button: "End the move".into(),
        cancel: Some(page_url()),
        fields: Vec::from_iter(keep_files.then(|| ("keep_files", "yes".into()))),
        ..Question::default()
    }
}

async fn control(cx: &Context, action: MoveAction, outcome: &str) -> Outcome {
    let name = cx.form.get("name");
    let change = cx.service.control_move(&cx.caller, cx.request_id(), name, action).await?;
    Ok(cx.changed(&change, format!("The move of {name} {outcome}.")).at(page_url()))
}
