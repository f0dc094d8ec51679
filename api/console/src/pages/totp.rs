//! The pages that set and remove the secret for one-time codes: a user's, an admin's, and the caller's own.
//!
//! A new secret lives only in the form until it is saved.

use std::sync::Arc;

use flotilla_api::{ApiError, Verb};
use flotilla_auth::totp;
use flotilla_model::{AdminSpec, Name, TotpOwner};
use maud::{Html, html};

use crate::confirm::Question;
use crate::context::Context;
use crate::failure;
use crate::reply::{Outcome, Page, Reply};
use crate::route::Route;
use crate::ui::{self, Form};

pub fn routes() -> Vec<Route> {
    vec![
        Route::get("/user/totp", Verb::SetUserTotp, show_user),
        Route::post("/user/totp", Verb::SetUserTotp, set_user),
        Route::get("/admins/totp", Verb::SetAdminTotp, show_admin),
        Route::post("/admins/totp", Verb::SetAdminTotp, set_admin),
        Route::get("/account/totp", Verb::SetOwnTotp, show_own),
        Route::post("/account/totp", Verb::SetOwnTotp, set_own),
    ]
}

pub fn link(path: &str, name: &str) -> Html {
    html! { a.button href=(ui::url(path, &[("name", name)])) { "One-time codes" } }
}

async fn show_user(cx: Arc<Context>) -> Outcome {
    user_page(&cx, None).await
}

async fn user_page(cx: &Context, error: Option<&ApiError>) -> Outcome {
    let (state, user) = cx.service.user(&cx.caller, cx.query("name"), false).await?;
    let (name, enrolment) = (user.username.as_str(), state.totp(&TotpOwner::User(user.username.clone())));
    let mut values = cx.form.clone();
    if values.all("protocol").is_empty() {
        values.set("protocol", enrolment.filter(|row| row.protocols.len() == 1).map_or("", |row| &row.protocols[0]));
    }
    let form = Form::new(&values, error);
    let protocols = ui::protocol_options();
    let fields = html! {
        (ui::new_secret(name, cx.form.get("secret")))
        (form.field("code", "Code from the app").hint("Optional. It proves that the app has this secret.").autocomplete("off").text())
        (form.field("protocol", "Needed over").select(&protocols))
        small { "A change ends the user's sessions. The portal always asks. Over FTP, the code follows the password." }
        (buttons(cx, enrolment.is_some()))
    };
    Ok(page(cx, name, enrolment.is_some(), fields).with_error(error).into())
}

async fn set_user(cx: Arc<Context>) -> Outcome {
    let (name, secret) = (cx.query("name"), posted_secret(&cx));
    if let Some(secret) = secret.filter(|_| cx.form.has("code") && !cx.is_confirmed(None)) {
        let (code, now) = (cx.form.get("code").as_bytes(), flotilla_api::clock::wall_ms() / 1_000);
        if totp::decode(secret).ok().and_then(|secret| totp::matching_step(&secret, code, now)).is_none() {
            return user_page(&cx, Some(&ApiError::field("code", "this code does not fit the new secret"))).await;
        }
    }
    let (state, user) = cx.service.user(&cx.caller, name, false).await?;
    let sessions = state.user_sessions(&user.username).count();
    if let Some(question) = question(&cx, state.totp(&TotpOwner::User(user.username.clone())).is_some(), sessions) {
        return Ok(question);
    }
    let protocols = Vec::from_iter(cx.form.has("protocol").then(|| cx.form.get("protocol").to_owned()));
    let change = cx.service.set_user_totp(&cx.caller, cx.request_id(), name, secret, protocols).await?;
    Ok(cx.changed(&change, result(secret.is_some())).at(ui::url("/user", &[("name", name)])))
}

async fn show_admin(cx: Arc<Context>) -> Outcome {
    let (state, admin) = cx.service.record::<AdminSpec>(&cx.caller, cx.query("name"), false).await?;
    let (name, is_enrolled) = (admin.name.as_str(), state.totp(&TotpOwner::Admin(admin.name.clone())).is_some());
    let fields = html! {
        (ui::new_secret(name, cx.form.get("secret")))
        small { "A change ends the admin's logins. API keys stay valid, and need no code." }
        (buttons(&cx, is_enrolled))
    };
    Ok(page(&cx, name, is_enrolled, fields).into())
}

async fn set_admin(cx: Arc<Context>) -> Outcome {
    let (secret, state) = (posted_secret(&cx), cx.service.state(false).await?);
    let is_enrolled = Name::parse(cx.query("name")).is_ok_and(|name| state.totp(&TotpOwner::Admin(name)).is_some());
    if let Some(question) = question(&cx, is_enrolled, 0) {
        return Ok(question);
    }
    let change = cx.service.set_admin_totp(&cx.caller, cx.request_id(), cx.query("name"), secret).await?;
    Ok(cx.changed(&change, result(secret.is_some())).at(ui::url("/admins", &[])))
}

async fn show_own(cx: Arc<Context>) -> Outcome {
    Ok(own_page(&cx, None))
}

async fn set_own(cx: Arc<Context>) -> Outcome {
    let [password, secret, code] = ["current_password", "secret", "code"].map(|name| cx.form.get(name));
    match cx.service.set_own_totp(&cx.caller, cx.request_id(), password.to_owned(), secret, code).await {
        Ok(change) => Ok(cx.changed(&change, result(!secret.is_empty())).at(ui::url("/account", &[]))),
        Err(error) => Ok(own_page(&cx, Some(&failure::for_form(error)?))),
    }
}

fn own_page(cx: &Context, error: Option<&ApiError>) -> Reply {
    let (name, is_enrolled) = (cx.caller.admin().map_or("", |name| name.as_str()), cx.service.has_totp(&cx.caller));
    let values = cx.form.without(&["current_password", "code"]);
    let form = Form::new(&values, error);
    let fields = html! {
        @if !is_enrolled { (ui::new_secret(name, cx.form.get("secret"))) }
        (form.field("code", "Code from the app").autocomplete("one-time-code").required().text())
        (form.field("current_password", "Current password").autocomplete("current-password").required().password())
        small { "A change ends your other logins. Your API keys stay valid, and need no code." }
        div { (cx.submit("main", if is_enrolled { "Turn codes off" } else { "Turn codes on" })) }
    };
    page(cx, name, is_enrolled, html! { (form.problem()) (fields) }).with_error(error).into()
}

fn page(cx: &Context, name: &str, is_enrolled: bool, fields: Html) -> Page {
    let content = html! {
        form.card.narrow.form method="post" action=(cx.visit.target) {
            h1 { "One-time codes" }
            p { b { (ui::text(name)) } @if is_enrolled { " has a secret." } @else { " has no secret yet." } }
            (fields) (cx.form_tokens())
        }
    };
    Page::new("One-time codes", content)
}

fn buttons(cx: &Context, is_enrolled: bool) -> Html {
    html! {
        div.row {
            (cx.submit("main", "Save the new secret"))
            @if is_enrolled {
                button.button.danger name="remove" value="yes" disabled[!cx.caller.has_quorum()] { "Remove the secret" }
            }
        }
    }
}

/// Asks before a working secret is replaced or removed, or sessions end.
fn question(cx: &Context, is_enrolled: bool, sessions: usize) -> Option<Reply> {
    let (verb, effect) = match (cx.form.has("remove"), is_enrolled) {
        (true, _) => {
            ("Remove", "Logins then need no code, unless a rule demands one. The secret cannot be brought back.")
        }
        (false, true) => ("Replace", "Codes from the present secret stop working at once. It cannot be brought back."),
        (false, false) => ("Set", "Logins then need a code."),
    };
    let question = Question {
        title: format!("{verb} the secret of {}?", cx.query("name")),
        consequences: html! { p { b { (effect) } @if sessions > 0 { " This ends " (ui::plural(sessions, "session")) "." } } },
        button: format!("{verb} the secret"),
        cancel: Some(cx.visit.target.clone()),
        ..Question::default()
    };
    ((is_enrolled || sessions > 0) && !cx.is_confirmed(None)).then(|| cx.ask(question))
}

fn posted_secret(cx: &Context) -> Option<&str> {
    (!cx.form.has("remove")).then(|| cx.form.get("secret"))
}

fn result(is_set: bool) -> &'static str {
    if is_set { "The secret is saved. Logins now need a one-time code." } else { "The secret is removed." }
}
