//! Enables, disables and deletes a user.

use std::sync::Arc;

use flotilla_api::service::AppliedChange;
use flotilla_api::{ApiError, Code, Verb};
use flotilla_model::command::DeleteUser;
use flotilla_model::{LogIndex, Status, UserPatch, Username};
use maud::html;

use crate::confirm::Question;
use crate::context::Context;
use crate::fields::Parse;
use crate::reply::{Notice, Outcome};
use crate::{failure, ui};

pub async fn enable(cx: Arc<Context>) -> Outcome {
    match set_status(&cx, Status::Enabled).await {
        Ok(change) => Ok(cx.changed(&change, "Enabled on all nodes.").at(user_url(&cx))),
        Err(error) => show_current(&cx, error),
    }
}

pub async fn disable(cx: Arc<Context>) -> Outcome {
    if !cx.is_confirmed(None) {
        let effect = "It cannot log in until you enable it again. Its files and settings stay.";
        let command = ["user", "update", cx.form.get("name"), "--disable"];
        return Ok(cx.ask(question(&cx, "Disable", effect, &command).await?));
    }
    match set_status(&cx, Status::Disabled).await {
        Ok(change) => Ok(revoked(&cx, &change, "Disabled.").at(user_url(&cx))),
        Err(error) => show_current(&cx, error),
    }
}

pub async fn delete(cx: Arc<Context>) -> Outcome {
    let name = cx.form.get("name");
    if !cx.is_confirmed(Some(name)) {
        let mut effect =
            "Its settings and credentials are deleted for good, also those of a store of its own. Its files stay."
                .to_owned();
        let mut command = vec!["user", "remove", name];
        let mut fields = Vec::new();

        let (state, user) = cx.service.user(&cx.caller, name, false).await?;
        if let Some(directory) = cx.service.recreating_directory(&state, &user) {
            effect += &format!(
                " This does not keep the person out: directory {directory} creates the user again at its next login, \
                 without one-time codes. Disable the user instead, unless the directory no longer admits it."
            );
            command.push("--may-return");
            fields.push(("may_return", "yes".to_owned()));
        }

        let question = question(&cx, "Delete", &effect, &command).await?;
        return Ok(cx.ask(Question { name_to_type: Some(name.to_owned()), fields, ..question }));
    }

    let (username, expected_revision) = target(&cx)?;
    let deletion = DeleteUser { username, expected_revision };
    match cx.service.delete_user(&cx.caller, cx.request_id(), deletion, cx.form.has("may_return")).await {
        Ok(change) => Ok(revoked(&cx, &change, &format!("Deleted {name}. Its files stay.")).at(ui::url("/users", &[]))),
        Err(error) => show_current(&cx, error),
    }
}

async fn question(cx: &Context, verb: &str, effect: &str, command: &[&str]) -> Result<Question, ApiError> {
    let (state, user) = cx.service.user(&cx.caller, cx.form.get("name"), false).await?;
    let open = state.user_sessions(&user.username).filter(|session| state.session_cut(session).is_none());
    let sessions = match cx.may(Verb::ListSessions).then(|| open.count()) {
        None => "This ends any sessions and their transfers.".to_owned(),
        Some(0) => "It has no session now.".to_owned(),
        Some(count) => format!("This ends {} and any running transfers.", ui::plural(count, "session")),
    };
    Ok(Question {
        title: format!("{verb} {}?", user.username),
        consequences: html! { p { b { (sessions) } " " (effect) } },
        command: command.iter().map(ToString::to_string).collect(),
        button: verb.to_owned(),
        cancel: Some(user_url(cx)),
        ..Question::default()
    })
}

async fn set_status(cx: &Context, status: Status) -> Result<AppliedChange, ApiError> {
    let (username, revision) = target(cx)?;
    let patch = UserPatch { status: Some(status), ..UserPatch::default() };
    cx.service.update_user(&cx.caller, cx.request_id(), username, revision, patch.into()).await
}

/// Returns the form's user, and the revision that the admin saw.
fn target(cx: &Context) -> Result<(Username, Option<LogIndex>), ApiError> {
    Ok((flotilla_auth::name::username(cx.form.get("name"))?, cx.form.number("revision")?))
}

fn revoked(cx: &Context, change: &AppliedChange, text: &str) -> Notice {
    let sessions = if change.unconfirmed.is_empty() { " It has no session left on any node." } else { "" };
    cx.changed(change, format!("{text}{sessions}"))
}

/// Leads to the user as it is now, if the error means that the form was outdated.
fn show_current(cx: &Context, error: ApiError) -> Outcome {
    match error.code {
        Code::RevisionMismatch | Code::RequestExpired | Code::RequestReused => {
            Ok(Notice::warning(failure::advice(&error)).at(user_url(cx)))
        }
        _ => Err(error),
    }
}

fn user_url(cx: &Context) -> String {
    ui::url("/user", &[("name", cx.form.get("name"))])
}
