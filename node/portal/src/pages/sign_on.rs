//! Logs a browser in through the identity provider, and keeps a form that was sent after such a login had ended.

use axum::response::{IntoResponse, Response};
use flotilla_html::{self as ui, CSRF, Fields};
use flotilla_session::login::portal::PortalRefusal;
use flotilla_sign_on::{Attempt, Cause, Refusal, SignOn};
use http::StatusCode;
use maud::html;

use super::login::{next_page, page};
use super::{bare, csrf};
use crate::call::Call;
use crate::failure::Failure;

pub(crate) async fn begin(call: &Call, sign_on: &SignOn) -> Response {
    let next = next_page(call.query.get("next"));
    let response =
        sign_on.begin(&call.cookies, next, &call.query).await.unwrap_or_else(|refusal| refused(call, next, &refusal));

    // If the provider is down, the next visit must find the form for a password.
    (call.cookies.forget_sign_on(), response).into_response()
}

pub(crate) async fn finish(call: &Call, sign_on: &SignOn) -> Response {
    let attempt = match Attempt::answered_by(&call.cookies, &call.query) {
        Ok(attempt) => attempt,
        // The cookie stays, because it may belong to the sign-on of another tab.
        Err(refusal) => return refused(call, "/", &refusal),
    };

    let next = next_page(&attempt.next);
    let response = match new_token(call, sign_on, &attempt).await {
        Ok(token) => sign_on.welcome(&call.cookies, &token, next),
        Err(refusal) => refused(call, next, &refusal),
    };
    (call.cookies.set_sign_on_attempt(""), response).into_response()
}

async fn new_token(call: &Call, sign_on: &SignOn, attempt: &Attempt) -> Result<String, Refusal> {
    let signed_on = sign_on.finish(attempt, &call.query).await?;

    match call.core().sign_on(&call.connection, &signed_on.person, sign_on.lifetime()).await {
        Ok(token) => {
            call.client.note_login();
            Ok(token)
        }
        Err(PortalRefusal::Unavailable(why)) => Err(signed_on.postpone(why)),
        Err(why) => Err(signed_on.refuse(why)),
    }
}

fn refused(call: &Call, next: &str, refusal: &Refusal) -> Response {
    refusal.log("portal", Some(call.connection.remote().ip()));
    call.refused(PortalRefusal::Wrong { is_guess: refusal.cause == Cause::WrongCode });

    let failure = Failure::new(refusal.status(), refusal.for_person());
    page(call, &Fields::from_iter([("next", next)]), Some(&failure))
}

/// Renders a page from which a form can be sent again, with the token of the browser's present login.
pub(crate) fn kept_form(call: &Call, form: &Fields) -> Response {
    let content = html! {
        form.card.narrow.form method="post" action=(call.head.uri.path_and_query().map_or("/", |target| target.as_str())) {
            h1 { "This form's login has ended" }
            p role="alert" { "Nothing was changed. This page keeps what you entered." }
            (ui::hidden(form.without(&[CSRF]).iter())) (csrf(call))
            div.row {
                button.button.main { "Send again" }
                a.button.sign-on href="/" target="_blank" { "Log in, in a new tab" }
            }
        }
    };
    (StatusCode::UNAUTHORIZED, bare(call, "Login ended", "", content)).into_response()
}
