//! The pages for errors that a handler does not show in its own form.

use axum::response::Response;
use flotilla_api::{ApiError, Code};
use maud::{Html, html};

use crate::fields::{CSRF, Fields};
use crate::reply::Page;
use crate::ui::{self, Tone};
use crate::visit::Visit;
use crate::{BASE, frame};

/// Returns an error that belongs in the form, because the admin must change or review the input.
///
/// It fails with any other error. The same form can then be sent again under the same request id.
pub fn for_form(error: ApiError) -> Result<ApiError, ApiError> {
    if matches!(error.code, Code::Unknown | Code::Unavailable) { Err(error) } else { Ok(error) }
}

/// Says what an error means for the admin.
pub fn advice(error: &ApiError) -> &'static str {
    match error.code {
        Code::Unknown => "The change may have been made. It is safe to ask again.",
        Code::RevisionMismatch => "Someone else changed this meanwhile, so your change was not made.",
        Code::RequestExpired => "This form is too old to tell whether it was sent before. Check the current values.",
        Code::RequestReused => "This form was already sent with other values. Check the current values.",
        _ => "",
    }
}

/// Builds the page for an error. If sending `form` again can help, the page holds it with its request id.
pub fn page(visit: &Visit, error: &ApiError, form: Option<&Fields>) -> Page {
    let (title, retry) = match error.code {
        Code::Unknown => ("The outcome is not known", Some("Ask again")),
        Code::Unavailable | Code::TooMany => ("This is not possible right now", Some("Try again")),
        Code::Unauthenticated => ("This form's login has ended", Some("Send again")),
        Code::Forbidden => ("Not allowed", Some("Try again")),
        Code::NotFound => ("Not found", None),
        _ => ("That did not work", None),
    };
    let content = html! {
        div.card.narrow.form {
            div.verdict { (ui::mark(Tone::Warn, Tone::Warn.icon())) h1 { (title) } }
            p role="alert" { (ui::text(ui::sentence(&error.message))) " " (advice(error)) }
            @if form.and(retry).is_some() { p.soft { "This page keeps what you entered." } }
            div.row {
                @if let Some((form, label)) = form.zip(retry) { (resend_button(visit, form, label)) }
                @if error.code == Code::Unauthenticated {
                    a.button href=(BASE) target="_blank" { "Log in, in a new tab" }
                } @else {
                    a.button href=(BASE) { "Go to the overview" }
                }
            }
        }
    };
    Page::new(title, content).with_error(Some(error))
}

fn resend_button(visit: &Visit, form: &Fields, label: &str) -> Html {
    let mut form = form.clone();
    form.set(CSRF, visit.cookies.csrf_token());
    html! {
        form.inline method="post" action=(visit.target) { (ui::hidden(form.iter())) button.button.main { (label) } }
    }
}

/// Answers with an error page that has no navigation.
pub fn without_login(visit: &Visit, error: &ApiError) -> Response {
    frame::without_login(visit, page(visit, error, None))
}

pub async fn no_such_page(visit: Visit) -> Response {
    without_login(&visit, &ApiError::not_found("the console has no such page"))
}
