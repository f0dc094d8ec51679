//! Deletes an admin or a role, and revokes a token, an API key or a login. Each asks first.

use std::sync::Arc;

use flotilla_api::ApiError;
use flotilla_api::service::AppliedChange;
use flotilla_model::{AdminSpec, RoleSpec};
use maud::html;

use super::{is_outdated, list_url, logins_and_keys, parse_name};
use crate::confirm::Question;
use crate::context::Context;
use crate::fields::Parse;
use crate::reply::{Notice, Outcome};
use crate::{failure, ui};

const REVOCATION: &str = "Every program that uses it is refused from its next call on. This cannot be undone.";

pub async fn admin(cx: Arc<Context>) -> Outcome {
    let (name, revision) = (parse_name("name", cx.form.get("name"))?, cx.form.number("revision")?);
    if !cx.is_confirmed(Some(name.as_str())) {
        let (logins, keys) = logins_and_keys(&cx, &name).await?;
        let (logins, keys) = (ui::plural(logins, "open login"), ui::plural(keys, "API key"));
        let text = format!("This ends {logins} and revokes {keys}. It cannot be undone.");
        let question = question(&cx, "Delete", &format!("admin {name}"), &text, "admin");
        return Ok(cx.ask(Question { name_to_type: Some(name.to_string()), ..question }));
    }
    let done = format!("Admin {name} is deleted, with its logins and API keys.");
    report(&cx, cx.service.delete_record::<AdminSpec>(&cx.caller, cx.request_id(), name, revision).await, done)
}

pub async fn role(cx: Arc<Context>) -> Outcome {
    let (name, revision) = (parse_name("name", cx.form.get("name"))?, cx.form.number("revision")?);
    if !cx.is_confirmed(None) {
        let text = "A role can be deleted only if no user and no admin has it.";
        return Ok(cx.ask(question(&cx, "Delete", &format!("role {name}"), text, "role")));
    }
    let done = format!("Role {name} is deleted.");
    report(&cx, cx.service.delete_record::<RoleSpec>(&cx.caller, cx.request_id(), name, revision).await, done)
}

pub async fn token(cx: Arc<Context>) -> Outcome {
    let name = cx.form.get("name");
    if !cx.is_confirmed(None) {
        return Ok(cx.ask(question(&cx, "Revoke", &format!("token {name}"), REVOCATION, "token")));
    }
    report(&cx, delete_token(&cx).await, format!("Token {name} is revoked on all nodes."))
}

pub async fn key(cx: Arc<Context>) -> Outcome {
    let (id, label) = (parse_name("name", cx.form.get("name"))?, cx.form.get("label"));
    if !cx.is_confirmed(None) {
        return Ok(cx.ask(question(&cx, "Revoke", &format!("API key {label}"), REVOCATION, "api-key")));
    }
    let result = cx.service.delete_api_key(&cx.caller, cx.request_id(), &id, cx.form.number("revision")?).await;
    report(&cx, result, format!("API key {label} is revoked on all nodes."))
}

pub async fn login(cx: Arc<Context>) -> Outcome {
    let admin = cx.form.get("label");
    if !cx.is_confirmed(None) {
        let text = "Whoever knows the password can log in again. To prevent that, change it or disable the admin.";
        return Ok(cx.ask(question(&cx, "End", &format!("this login of {admin}"), text, "token")));
    }
    report(&cx, delete_token(&cx).await, format!("The login of {admin} has ended on all nodes."))
}

async fn delete_token(cx: &Context) -> Result<AppliedChange, ApiError> {
    cx.service.delete_token(&cx.caller, cx.request_id(), cx.form.get("name").into(), cx.form.number("revision")?).await
}

/// Builds the question for the same change as `flotilla COMMAND remove NAME`.
fn question(cx: &Context, verb: &str, object: &str, consequences: &str, command: &str) -> Question {
    Question {
        title: format!("{verb} {object}?"),
        consequences: html! { p { (consequences) } },
        command: [command, "remove", cx.form.get("name")].map(String::from).into(),
        button: verb.to_owned(),
        cancel: Some(list_url()),
        ..Question::default()
    }
}

/// Shows the result above the lists, which have the records as they are now.
fn report(cx: &Context, result: Result<AppliedChange, ApiError>, done: String) -> Outcome {
    let notice = match result {
        Ok(change) => cx.changed(&change, done),
        Err(error) if is_outdated(&error) => Notice::warning(failure::advice(&error)),
        Err(error) => Notice::warning(ui::sentence(&failure::for_form(error)?.message)),
    };
    Ok(notice.at(list_url()))
}
