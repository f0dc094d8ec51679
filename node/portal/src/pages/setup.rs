//! Guides a user through its new password and its first one-time codes. Its login opens no other page until then.

use axum::response::{IntoResponse, Redirect, Response};
use flotilla_auth::Secret;
use flotilla_html::{CSRF, Fields};
use flotilla_model::Setup;
use flotilla_session::login::portal::Holder;
use maud::html;

use super::account::{check_new_password, new_code_fields, new_enrolment, new_password_fields};
use super::{bare, csrf, done, problem, with_status};
use crate::call::Call;
use crate::failure::{Failure, Outcome, require};

pub(crate) async fn show(call: &Call) -> Outcome {
    match call.visitor_in_setup().await? {
        (holder, Some(setup)) => Ok(page(call, &holder, &setup, &Fields::default(), None)),
        (_, None) => Ok(Redirect::to("/").into_response()),
    }
}

pub(crate) async fn finish(call: &Call) -> Outcome {
    let form = call.form().await?;
    let (holder, setup) = call.visitor_in_setup().await?;
    call.check_csrf(form.get(CSRF))?;
    let setup = setup.ok_or_else(|| Failure::forbidden("your login needs no setup, so nothing was changed"))?;

    if let Err(failure) = store(call, &holder, &setup, &form).await {
        return Ok(page(call, &holder, &setup, &form, Some(&failure)));
    }

    let advice = match (setup.needs_password, setup.needs_codes) {
        (true, true) => "Log in with the new password and the app's next code.",
        (true, false) => "Log in with the new password.",
        (false, _) => "Log in with the app's next code.",
    };
    Ok(done(call, &format!("Your login is set up. {advice}"), "/login"))
}

async fn store(call: &Call, holder: &Holder, setup: &Setup, form: &Fields) -> Outcome<()> {
    let totp = if setup.needs_codes { Some(new_enrolment(call, holder, form)?) } else { None };

    let mut password_hash = None;
    if setup.needs_password {
        let new = form.get("new_password");
        require(new == form.get("again"), "the two new passwords differ")?;
        check_new_password(new)?;

        call.core().check_password_differs(&holder.user, &Secret::new(new)).await?;
        password_hash = Some(call.hash(new).await?);
    }
    Ok(call.core().finish_setup(&call.connection, holder, password_hash, totp).await?)
}

fn page(call: &Call, holder: &Holder, setup: &Setup, values: &Fields, failure: Option<&Failure>) -> Response {
    let content = html! {
        form.card.narrow.form method="post" {
            h1 { "Set up your login" }
            p.soft { "Before you go on, " (setup.task()) "." }
            (problem(failure)) (csrf(call))
            @if setup.needs_password { (new_password_fields()) }
            @if setup.needs_codes { (new_code_fields(holder, values)) }
            div.row {
                button.button.main { "Save" }
                button.button formaction="/logout" formnovalidate { "Log out" }
            }
        }
    };
    with_status(failure, bare(call, "Set up your login", "", content))
}
