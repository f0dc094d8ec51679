//! The routes that log a browser in through the identity provider.

use axum::Router;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use flotilla_api::{ApiError, Code};
use flotilla_sign_on::{Attempt, CALLBACK_PATH, Cause, Refusal, START_PATH, SignOn};

use crate::fields::Fields;
use crate::login::{login_page, next_page};
use crate::visit::Visit;
use crate::{BASE, Console, failure};

pub fn routes() -> Router<Console> {
    Router::new().route(START_PATH, get(begin)).route(CALLBACK_PATH, get(finish))
}

async fn begin(State(console): State<Console>, visit: Visit) -> Response {
    let Some(sign_on) = &console.config.sign_on else { return failure::no_such_page(visit).await };

    let next = next_page(visit.query.get("next"));
    let begun = sign_on.begin(&visit.cookies, next, &visit.query).await;
    let response = begun.unwrap_or_else(|refusal| refused(&console, &visit, next, &refusal));

    // If the provider is down, the next visit must find the form for a password.
    (visit.cookies.forget_sign_on(), response).into_response()
}

async fn finish(State(console): State<Console>, visit: Visit) -> Response {
    let Some(sign_on) = &console.config.sign_on else { return failure::no_such_page(visit).await };
    let attempt = match Attempt::answered_by(&visit.cookies, &visit.query) {
        Ok(attempt) => attempt,
        // The cookie stays, because it may belong to the sign-on of another tab.
        Err(refusal) => return refused(&console, &visit, BASE, &refusal),
    };

    let next = next_page(&attempt.next);
    let response = match new_token(&console, &visit, sign_on, &attempt).await {
        Ok(token) => sign_on.welcome(&visit.cookies, &token, next),
        Err(refusal) => refused(&console, &visit, next, &refusal),
    };
    (visit.cookies.set_sign_on_attempt(""), response).into_response()
}

async fn new_token(console: &Console, visit: &Visit, sign_on: &SignOn, attempt: &Attempt) -> Result<String, Refusal> {
    let client = format!("sign-on {:?}", visit.source.map(|source| source.ip()));
    let code =
        console.service.admit_code(visit.source, &client).map_err(|error| Cause::Postponed.because(error.message))?;

    let signed_on = sign_on.finish(attempt, &visit.query).await;
    if signed_on.as_ref().is_err_and(|refusal| refusal.cause == Cause::WrongCode) {
        code.was_wrong();
    }
    let signed_on = signed_on?;

    let admin = sign_on.admin_of(&signed_on)?;
    let token = console.service.sign_on_browser(admin, &signed_on.person, visit.source, sign_on.lifetime()).await;
    token.map_err(|error| match error.code {
        Code::Unavailable | Code::Unknown | Code::Conflict => signed_on.postpone(error.message),
        _ => signed_on.refuse(error.message),
    })
}

fn refused(console: &Console, visit: &Visit, next: &str, refusal: &Refusal) -> Response {
    refusal.log("console", visit.source.map(|source| source.ip()));

    let error = ApiError::new(Code::Forbidden, refusal.for_person());
    (refusal.status(), login_page(console, visit, &Fields::from_iter([("next", next)]), Some(&error))).into_response()
}
