//! Logs a browser in and out.

use axum::response::{IntoResponse, Redirect, Response};
use flotilla_auth::Secret;
use flotilla_html::{self as ui, CSRF, Fields};
use flotilla_model::PortalRight;
use flotilla_session::VPath;
use flotilla_session::login::portal::{PasswordLogin, TicketKind};
use http::StatusCode;
use maud::html;

use super::{bare, field, problem, secret_field, with_status};
use crate::access::code;
use crate::call::Call;
use crate::failure::{Failure, Outcome};
use crate::path;

/// Leads to the user's start folder.
pub(crate) async fn start(call: &Call) -> Outcome {
    let rules = match call.visitor().await {
        Err(failure) if failure.status == StatusCode::UNAUTHORIZED => return Ok(Redirect::to("/login").into_response()),
        holder => holder?.user.rules.clone(),
    };
    let folder = path::url("/browse", &VPath::parse(rules.start_directory.as_bytes())?);
    Ok(Redirect::to(if rules.portal_allows(PortalRight::Files) { &folder } else { "/account" }).into_response())
}

pub(crate) fn show(call: &Call) -> Response {
    let next = next_page(call.query.get("next"));
    let page = page(call, &Fields::from_iter([("next", next)]), None);

    match &call.portal.config.sign_on {
        Some(sign_on) => sign_on.pass_through(&call.cookies, next, page),
        None => page,
    }
}

pub(crate) async fn log_in(call: &Call) -> Outcome {
    let form = call.form().await?;
    let (username, password) = (form.get("username").trim().to_owned(), Secret::new(form.get("password")));
    Ok(
        match call.log_in(PasswordLogin { username, password, code: code(form.get("code")) }, TicketKind::Browser).await
        {
            Ok((token, _)) => {
                let cookie = call.cookies.set_token(&token, call.portal.config.login_time.as_secs());
                (cookie, call.cookies.forget_sign_on(), Redirect::to(next_page(form.get("next")))).into_response()
            }
            Err(failure) => page(call, &form, Some(&failure)),
        },
    )
}

pub(crate) async fn log_out(call: &Call) -> Outcome {
    let form = call.form().await?;
    match call.leaving(call.cookies.token()).await {
        Ok(holder) => {
            call.check_csrf(form.get(CSRF))?;
            call.core().end_ticket(&call.connection, &holder).await?;
        }
        Err(failure) if failure.status.is_server_error() => return Err(failure),
        // The login has ended. This browser forgets it.
        Err(_) => {}
    }
    let mark = call.portal.config.sign_on.as_ref().map(|_| call.cookies.mark_logout());
    Ok((call.cookies.set_token("", 0), mark, Redirect::to("/login")).into_response())
}

/// Returns the page that a browser asks for next, if it is a page or a file of the portal.
pub(super) fn next_page(next: &str) -> &str {
    let pages = ["/browse/", "/files/", "/receipts", "/links", "/share/", "/account"];
    let is_page = pages.iter().any(|page| next.starts_with(page));
    if is_page && next.bytes().all(|byte| byte.is_ascii_graphic()) { next } else { "/" }
}

pub(super) fn page(call: &Call, values: &Fields, failure: Option<&Failure>) -> Response {
    let next = next_page(values.get("next"));
    let sign_on = call.portal.config.sign_on.as_ref();
    let content = html! {
        form.card.narrow.form method="post" action="/login" {
            h1 { "Log in" }
            (problem(failure))
            @if let Some(sign_on) = sign_on { (sign_on.link(next)) }
            (field(values, "username", "Name").autocomplete("username").required().autofocus().text())
            (secret_field("password", "Password").autocomplete("current-password").required().password())
            (secret_field("code", "One-time code").hint("Only if you have set one up.").autocomplete("one-time-code")
                .text())
            (ui::hidden([("next", next)]))
            button.button.main[sign_on.is_none()] { "Log in" }
        }
    };
    with_status(failure, bare(call, "Log in", "", content))
}
