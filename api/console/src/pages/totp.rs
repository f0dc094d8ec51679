//! The pages that set and remove the secret for one-time codes: a user's, an admin's, and the caller's own.
//!
//! A new secret lives only in the form until it is saved.

use std::sync::Arc;

use flotilla_api::service::totp::enrolment_uri;
use flotilla_api::{ApiError, Verb};
use flotilla_model::{AdminSpec, TotpOwner};
use maud::{Markup, html};
use qrcode::{Color, QrCode};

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

pub fn link(path: &str, name: &str) -> Markup {
    html! { a.button href=(ui::url(path, &[("name", name)])) { "One-time codes" } }
}

async fn show_user(cx: Arc<Context>) -> Outcome {
    let (state, user) = cx.service.user(&cx.caller, cx.query("name"), false).await?;
    let (name, enrolment) = (user.username.as_str(), state.totp(&TotpOwner::User(user.username.clone())));
    let mut values = cx.form.clone();
    values.set("protocol", enrolment.filter(|row| row.protocols.len() == 1).map_or("", |row| &row.protocols[0]));
    let protocols = [("", "SSH and FTP"), ("SSH", "SSH"), ("FTP", "FTP")];
    let fields = html! {
        (new_secret(&cx, name))
        (Form::new(&values, None).field("protocol", "Needed over").select(&protocols))
        small { "A change ends the user's sessions. Over FTP, the code follows the password without a space." }
        (buttons(&cx, enrolment.is_some()))
    };
    Ok(page(&cx, name, enrolment.is_some(), fields).into())
}

async fn set_user(cx: Arc<Context>) -> Outcome {
    let (name, secret) = (cx.query("name"), posted_secret(&cx));
    let protocols = Vec::from_iter(cx.form.has("protocol").then(|| cx.form.get("protocol").to_owned()));
    let change = cx.service.set_user_totp(&cx.caller, cx.request_id(), name, secret, protocols).await?;
    Ok(cx.changed(&change, result(secret.is_some())).at(ui::url("/user", &[("name", name)])))
}

async fn show_admin(cx: Arc<Context>) -> Outcome {
    let (state, admin) = cx.service.record::<AdminSpec>(&cx.caller, cx.query("name"), false).await?;
    let (name, is_enrolled) = (admin.name.as_str(), state.totp(&TotpOwner::Admin(admin.name.clone())).is_some());
    let fields = html! {
        (new_secret(&cx, name))
        small { "A change ends the admin's logins. API keys stay valid, and need no code." }
        (buttons(&cx, is_enrolled))
    };
    Ok(page(&cx, name, is_enrolled, fields).into())
}

async fn set_admin(cx: Arc<Context>) -> Outcome {
    let secret = posted_secret(&cx);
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
        @if !is_enrolled { (new_secret(cx, name)) }
        (form.field("code", "Code from the app").autocomplete("one-time-code").required().text())
        (form.field("current_password", "Current password").autocomplete("current-password").required().password())
        small { "A change ends your other logins. Your API keys stay valid, and need no code." }
        div { (cx.submit("main", if is_enrolled { "Turn codes off" } else { "Turn codes on" })) }
    };
    page(cx, name, is_enrolled, html! { (form.problem()) (fields) }).with_error(error).into()
}

fn page(cx: &Context, name: &str, is_enrolled: bool, fields: Markup) -> Page {
    let content = html! {
        form.card.narrow.form method="post" action=(cx.visit.target) {
            h1 { "One-time codes" }
            p { b { (ui::text(name)) } @if is_enrolled { " has a secret." } @else { " has no secret yet." } }
            (fields) (cx.form_tokens())
        }
    };
    Page::new("One-time codes", content)
}

fn buttons(cx: &Context, is_enrolled: bool) -> Markup {
    html! {
        div.row {
            (cx.submit("main", "Save the new secret"))
            @if is_enrolled {
                button.button.danger name="remove" value="yes" disabled[!cx.caller.has_quorum()] { "Remove the secret" }
            }
        }
    }
}

fn posted_secret(cx: &Context) -> Option<&str> {
    (!cx.form.has("remove")).then(|| cx.form.get("secret"))
}

fn result(is_set: bool) -> &'static str {
    if is_set { "The secret is saved. Logins now need a one-time code." } else { "The secret is removed." }
}

/// Renders a new secret, or the posted one, which the app has scanned already.
fn new_secret(cx: &Context, name: &str) -> Markup {
    let secret =
        if cx.form.has("secret") { cx.form.get("secret").to_owned() } else { flotilla_auth::totp::new_secret() };
    html! {
        p { "Scan this new secret with an authenticator app, or type it in. It is not shown again." }
        @if let Ok(code) = QrCode::new(enrolment_uri(name, &secret)) { (qr_image(&code)) }
        p { (ui::code(&secret)) }
        (ui::hidden([("secret", secret.as_str())]))
    }
}

/// Renders black on white in every theme, with the margin that scanners need.
fn qr_image(code: &QrCode) -> Markup {
    const MARGIN: usize = 4;
    let (width, side) = (code.width(), code.width() + 2 * MARGIN);
    let dark = code.to_colors().into_iter().enumerate().filter(|(_, color)| *color == Color::Dark);
    let squares = dark.map(|(at, _)| format!("M{} {}h1v1h-1z", at % width + MARGIN, at / width + MARGIN));
    html! {
        svg width="245" height="245" viewBox={ "0 0 " (side) " " (side) } role="img" aria-label="QR code" {
            rect width=(side) height=(side) fill="white" {}
            path d=(String::from_iter(squares)) fill="black" shape-rendering="crispEdges" {}
        }
    }
}
