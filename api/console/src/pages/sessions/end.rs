//! Ends one session or all of a user, after a question.
//!
//! The answer holds the ids that the question counted. So a repeated form ends no session that began since.

use std::sync::Arc;

use flotilla_api::service::AppliedChange;
use flotilla_api::service::nodes::monitor::LiveSession;
use flotilla_api::{ApiError, Code};
use flotilla_model::SessionId;
use futures::{StreamExt, TryStreamExt, stream};
use maud::{Html, html};

use crate::confirm::Question;
use crate::context::Context;
use crate::reply::{Notice, Outcome};
use crate::ui;

/// The number of sessions that one form ends.
const MAX_SESSIONS: usize = 500;
const MAX_CONCURRENT: usize = 32;
const NONE_LEFT: &str = "No such session is open any more.";

/// Renders a button for the sessions that `selection` names: an `id` or a `user`.
pub(super) fn button(cx: &Context, selection: (&str, &str), label: Html) -> Html {
    let origin = if cx.path == "/user" { ("from_user", cx.query("name")) } else { ("filter", cx.query("user")) };
    cx.post_button("/sessions/end", &[selection, origin], "slim", label)
}

/// Returns the address of the page that the button was on.
fn origin(cx: &Context) -> String {
    match cx.form.get("from_user") {
        "" => ui::url("/sessions", &[("user", cx.form.get("filter"))]),
        name => ui::url("/user", &[("name", name)]),
    }
}

pub(super) async fn post(cx: Arc<Context>) -> Outcome {
    if !cx.is_confirmed(None) {
        return ask(&cx).await;
    }
    let ids: Vec<SessionId> =
        cx.form.get("ids").split(' ').take(MAX_SESSIONS).map(str::parse).collect::<Result<_, _>>()?;
    let kills = Vec::from_iter(ids.into_iter().enumerate().map(|(part, id)| kill(&cx, part, id)));
    let changes: Vec<_> = stream::iter(kills).buffer_unordered(MAX_CONCURRENT).try_collect().await?;
    let text = format!("Ended {}.", ui::plural(changes.iter().flatten().count(), "session"));
    let merged = changes.into_iter().flatten().reduce(AppliedChange::merge);
    Ok(merged.map_or_else(|| Notice::good(NONE_LEFT), |change| cx.changed(&change, text)).at(origin(&cx)))
}

async fn kill(cx: &Context, part: usize, id: SessionId) -> Result<Option<AppliedChange>, ApiError> {
    match cx.service.kill_session(&cx.caller, cx.request_id_of_part(part), id).await {
        Err(error) if error.code == Code::NotFound => Ok(None),
        outcome => outcome.map(Some),
    }
}

async fn ask(cx: &Context) -> Outcome {
    let mut sessions = cx.service.live_sessions(&cx.caller, cx.form.get("user")).await?;
    sessions.retain(|row| cx.form.has("user") || row.session.id.to_string() == cx.form.get("id"));
    let (chosen, others) = sessions.split_at(sessions.len().min(MAX_SESSIONS));
    let Some(first) = chosen.first() else { return Ok(Notice::good(NONE_LEFT).at(origin(cx))) };
    let ids = Vec::from_iter(chosen.iter().map(|row| row.session.id.to_string())).join(" ");
    let button = format!("End {}", ui::plural(chosen.len(), "session"));
    Ok(cx.ask(Question {
        title: format!("{button} of {}?", first.session.username),
        consequences: consequences(chosen, others.len()),
        command: if chosen.len() == 1 { vec!["session".into(), "kill".into(), ids.clone()] } else { Vec::new() },
        button,
        cancel: Some(origin(cx)),
        fields: vec![("ids", ids)],
        ..Question::default()
    }))
}

fn consequences(sessions: &[LiveSession], left_out: usize) -> Html {
    let transfers: Option<usize> = sessions.iter().map(|row| row.transfers.as_ref().map(Vec::len)).sum();
    html! {
        p {
            @if let [one] = sessions { "It comes from " (ui::code(&one.session.remote)) ". " }
            @match transfers {
                Some(0) => "No transfer is running.",
                Some(count) => { "This interrupts " (ui::plural(count, "transfer")) "." },
                None => "This interrupts any running transfer.",
            }
            " The user can log in again."
        }
        @if left_out > 0 { p { "Repeat this for the remaining " (ui::plural(left_out, "session")) "." } }
    }
}
