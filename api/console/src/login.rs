//! The routes that need no login: first run, login, logout and the theme.

use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use flotilla_api::{ApiError, Code};
use maud::{Html, html};

use crate::fields::Fields;
use crate::reply::Page;
use crate::ui::{self, Form, Tone};
use crate::visit::Visit;
use crate::{BASE, Console, failure, frame};

pub fn routes() -> Router<Console> {
    Router::new()
        .route(&ui::url("/login", &[]), get(show).post(log_in))
        .route(&ui::url("/logout", &[]), post(log_out))
        .route(&ui::url("/theme", &[]), post(set_theme))
}

async fn show(State(console): State<Console>, visit: Visit) -> Response {
    let next = next_page(visit.query.get("next"));
    let page = login_page(&console, &visit, &Fields::from_iter([("next", next)]), None);

    match &console.config.sign_on {
        Some(sign_on) => sign_on.pass_through(&visit.cookies, next, page),
        None => page,
    }
}

async fn log_in(State(console): State<Console>, visit: Visit, body: Body) -> Response {
    let form = match visit.read_form(body).await {
        Ok(form) => form,
        Err(error) => return failure::without_login(&visit, &error),
    };
    match new_token(&console, &visit, &form).await {
        Ok(token) => {
            let cookie = visit.cookies.set_token(&token, console.config.login_lifetime.as_secs());
            (cookie, visit.cookies.forget_sign_on(), visit.redirect(next_page(form.get("next")))).into_response()
        }
        Err(error) => login_page(&console, &visit, &form, Some(&error)),
    }
}

/// Logs an admin in. The form of the first run creates that admin before.
async fn new_token(console: &Console, visit: &Visit, form: &Fields) -> Result<String, ApiError> {
    let (name, password) = (form.get("username").trim(), form.get("password"));
    if form.has("token") {
        if password != form.get("password_again") {
            return Err(ApiError::field("password_again", "the two passwords differ"));
        }
        console.service.create_first_admin(form.get("token").trim(), visit.source, name, password).await?;
    }
    console.service.log_in_browser(name, password, form.get("code"), visit.source, console.config.login_lifetime).await
}

/// Returns the page that a browser asks for next, if it is a page of the console.
pub fn next_page(next: &str) -> &str {
    let path = next.split('?').next().unwrap_or_default();
    let is_page = crate::route_table().any(|(method, known, _)| method == "GET" && ui::url(known, &[]) == path);
    if is_page && next.bytes().all(|byte| byte.is_ascii_graphic()) { next } else { BASE }
}

pub fn login_page(console: &Console, visit: &Visit, values: &Fields, error: Option<&ApiError>) -> Response {
    let is_first_run = !console.service.has_admins();
    let values = values.without(if is_first_run { &[] } else { &["password", "code"] });
    let form = Form::new(&values, error);
    let (title, button, fields) = match is_first_run {
        true => ("Create the first admin", "Create and log in", first_run_fields(&form)),
        false => ("Log in", "Log in", login_fields(&form)),
    };
    let next = next_page(values.get("next"));
    let sign_on = if is_first_run { None } else { console.config.sign_on.as_ref() };
    let content = html! {
        form.card.narrow.form method="post" action=(ui::url("/login", &[])) {
            h1 { (title) }
            @if console.service.is_isolated() {
                (ui::notice(Tone::Bad, "This node has no quorum. You can log in to read for 15 minutes, with a password.", ""))
            }
            (form.problem())
            @if let Some(sign_on) = sign_on { (sign_on.link(next)) }
            (fields) (ui::hidden([("next", next)]))
            button.button.main[sign_on.is_none()] { (button) }
        }
    };
    frame::without_login(visit, Page::new(title, content).with_error(error))
}

fn login_fields(form: &Form<'_>) -> Html {
    html! {
        (form.field("username", "Name").autocomplete("username").required().autofocus().text())
        (form.field("password", "Password").autocomplete("current-password").required().password())
        (form.field("code", "One-time code").hint("Only if you have set one up.").autocomplete("one-time-code").text())
    }
}

fn first_run_fields(form: &Form<'_>) -> Html {
    html! {
        p.soft {
            "This cluster has no admin yet. Its first admin token proves that it is yours. "
            "By default, the first node has it in the file " code { "admin.token" } "."
        }
        (form.field("token", "Admin token").autocomplete("off").required().autofocus().password())
        (form.field("username", "Name").autocomplete("username").required().text())
        (form.field("password", "Password").required().password())
        (form.field("password_again", "Password again").required().password())
    }
}

async fn log_out(State(console): State<Console>, visit: Visit, body: Body) -> Response {
    let form = match visit.read_form(body).await {
        Ok(form) => form,
        Err(error) => return failure::without_login(&visit, &error),
    };
    if !visit.cookies.token().is_empty() && !visit.cookies.matches_form(&form) {
        let error = ApiError::new(Code::Forbidden, "you are still logged in, because that page was from another login");
        return frame::without_login(&visit, failure::page(&visit, &error, Some(&form)));
    }
    let response = match console.service.log_out_browser(visit.cookies.token(), visit.source).await {
        Ok(()) => visit.redirect(&ui::url("/login", &[])),
        Err(error) => {
            let text = format!("this browser is logged out, but its token may stay valid until it expires: {error}");
            failure::without_login(&visit, &ApiError::new(Code::Unavailable, text))
        }
    };
    let mark = console.config.sign_on.as_ref().map(|_| visit.cookies.mark_logout());
    (visit.cookies.set_token("", 0), mark, response).into_response()
}

async fn set_theme(visit: Visit, body: Body) -> Response {
    match visit.read_form(body).await {
        Ok(form) => {
            (visit.cookies.set_theme(form.get("theme")), visit.redirect(next_page(form.get("next")))).into_response()
        }
        Err(error) => failure::without_login(&visit, &error),
    }
}
