//! The page that lists, adds and removes SSH certificate authorities, and revokes their certificates.

use std::sync::Arc;

use flotilla_api::service::AppliedChange;
use flotilla_api::{ApiError, Verb};
use flotilla_proto::admin::v1::Authority;
use maud::{Html, html};

use crate::confirm::Question;
use crate::context::Context;
use crate::failure;
use crate::reply::{Outcome, Page};
use crate::route::Route;
use crate::ui::{self, Form, Icon};

const TITLE: &str = "SSH authorities";
const PAGE: &str = "/logins/authorities";
const REMOVE: &str = "/logins/authorities/remove";
const REVOKE: &str = "/logins/authorities/revoke";
const MAX_REVOCATIONS_SHOWN: usize = 20;

pub fn routes() -> Vec<Route> {
    vec![
        Route::get(PAGE, Verb::ListAuthorities, show),
        Route::post(PAGE, Verb::AddAuthority, add),
        Route::post(REMOVE, Verb::RemoveAuthority, remove),
        Route::post(REVOKE, Verb::RevokeCertificates, revoke),
    ]
}

pub fn link(cx: &Context) -> Html {
    html! { @if cx.may(Verb::ListAuthorities) { a.button href=(ui::url(PAGE, &[])) { (TITLE) } } }
}

async fn show(cx: Arc<Context>) -> Outcome {
    page(&cx, None).await
}

async fn add(cx: Arc<Context>) -> Outcome {
    let (name, key) = (cx.form.get("name").trim(), cx.form.get("public_key"));
    report(&cx, cx.service.add_authority(&cx.caller, cx.request_id(), name, key).await, "The authority is added.").await
}

async fn remove(cx: Arc<Context>) -> Outcome {
    let name = cx.form.get("authority");
    if !cx.is_confirmed(None) {
        let text = "This ends the sessions of all its certificates, and forgets its revocations.";
        return Ok(cx.ask(question("Remove", name, text, &["authority", "remove", name])));
    }
    report(&cx, cx.service.remove_authority(&cx.caller, cx.request_id(), name).await, "The authority is removed.").await
}

async fn revoke(cx: Arc<Context>) -> Outcome {
    let (name, words) = (cx.form.get("authority"), cx.form.get("certificates").split_whitespace());
    if !cx.is_confirmed(None) {
        let command = Vec::from_iter(["authority", "revoke", name].into_iter().chain(words));
        let text = "This ends their sessions. It cannot be undone.";
        return Ok(cx.ask(question("Revoke", &format!("certificates of {name}"), text, &command)));
    }
    let certificates = Vec::from_iter(words.map(str::to_owned));
    let result = cx.service.revoke_certificates(&cx.caller, cx.request_id(), name, &certificates).await;
    report(&cx, result, "The certificates are revoked.").await
}

fn question(verb: &str, object: &str, consequences: &str, command: &[&str]) -> Question {
    Question {
        title: format!("{verb} {object}?"),
        consequences: html! { p { (consequences) } },
        command: command.iter().map(ToString::to_string).collect(),
        button: verb.to_owned(),
        cancel: Some(ui::url(PAGE, &[])),
        ..Question::default()
    }
}

async fn report(cx: &Context, result: Result<AppliedChange, ApiError>, done: &str) -> Outcome {
    match result {
        Ok(change) => Ok(cx.changed(&change, done).at(ui::url(PAGE, &[]))),
        Err(error) => page(cx, Some(&failure::for_form(error)?)).await,
    }
}

async fn page(cx: &Context, error: Option<&ApiError>) -> Outcome {
    let (_, authorities) = cx.service.authorities(&cx.caller).await?;
    let form = Form::new(&cx.form, error);
    let forms = forms(cx, &form, &authorities);
    let content = html! {
        (ui::heading(TITLE, "Their certificates log in the users who allow certificates.", ""))
        (form.problem())
        div.split { div { (ui::card("Trusted", "", list(cx, &authorities))) } div.stack { (forms) } }
    };
    Ok(Page::new(TITLE, content).with_error(error).into())
}

fn list(cx: &Context, authorities: &[Authority]) -> Html {
    if authorities.is_empty() {
        return ui::empty(Icon::Key, "No authority", "No certificate is accepted.", "");
    }
    html! {
        ul.list {
            @for one in authorities {
                li {
                    div {
                        b { (ui::text(&one.name)) } " " (ui::code(&one.fingerprint))
                        small {
                            (ui::plural(one.revoked.len(), "revocation"))
                            @for revoked in one.revoked.iter().take(MAX_REVOCATIONS_SHOWN) { " · " (ui::code(revoked)) }
                        }
                    }
                    (cx.post_button(REMOVE, &[("authority", one.name.as_str())], "slim danger", "Remove…"))
                }
            }
        }
    }
}

fn forms(cx: &Context, form: &Form<'_>, authorities: &[Authority]) -> Html {
    let card = |title: &str, path: &str, button: &str, fields: Html| {
        let submit = html! { (cx.form_tokens()) div { (cx.submit("main", button)) } };
        ui::card(title, "", html! { form.form.pad method="post" action=(ui::url(path, &[])) { (fields) (submit) } })
    };
    let names = Vec::from_iter(authorities.iter().map(|one| (one.name.as_str(), one.name.as_str())));
    html! {
        (card("Add an authority", PAGE, "Add", html! {
            (form.field("name", "Name").autocomplete("off").required().text())
            (form.field("public_key", "Public key").placeholder("ssh-ed25519 AAAA…").required().textarea(3))
        }))
        @if !names.is_empty() {
            (card("Revoke certificates", REVOKE, "Revoke…", html! {
                (form.field("authority", "Authority").select(&names))
                (form.field("certificates", "Serial numbers or key fingerprints").required().textarea(3))
            }))
        }
    }
}
