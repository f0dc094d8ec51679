//! The page that resets a user's password, also for admins who may change nothing else.

use std::sync::Arc;

use flotilla_api::ApiError;
use flotilla_api::access::Verb;
use flotilla_api::service::AppliedChange;
use flotilla_api::service::records::password_resets::PasswordReset;
use flotilla_api::service::request::checks::PasswordKind;
use flotilla_model::PortalRight;
use maud::html;

use crate::context::Context;
use crate::failure;
use crate::reply::{Outcome, Page};
use crate::ui::{self, Form};

pub async fn show(cx: Arc<Context>) -> Outcome {
    page(&cx, None).await
}

pub async fn reset(cx: Arc<Context>) -> Outcome {
    let user_url = ui::url("/user", &[("name", cx.query("name"))]);
    match try_reset(&cx).await {
        Ok(change) => Ok(cx.changed(&change, "The password is changed.").at(user_url)),
        Err(error) => page(&cx, Some(&failure::for_form(error)?)).await,
    }
}

async fn try_reset(cx: &Context) -> Result<AppliedChange, ApiError> {
    let password = cx.form.get("password").to_owned();
    if password != cx.form.get("password_again") {
        return Err(ApiError::field("password_again", "the two passwords differ"));
    }

    let reset = PasswordReset { password, password_kind: PasswordKind::Clear, temporary: cx.form.has("temporary") };
    cx.service.reset_password(&cx.caller, cx.request_id(), cx.query("name"), reset).await
}

async fn page(cx: &Context, error: Option<&ApiError>) -> Outcome {
    let (_, user) = cx.service.user(&cx.caller, cx.query("name"), false).await?;
    let form = Form::new(&cx.form, error);
    let content = html! {
        form.card.narrow.form method="post" action=(cx.visit.target) {
            h1 { "Reset the password of " (ui::text(&user.username)) }
            (form.problem())
            (form.field("password", "New password").required().password())
            (form.field("password_again", "New password again").required().password())
            @if cx.may(Verb::SetUserSetup) && user.rules.portal_allows(PortalRight::Password) {
                (form.checkbox("temporary", "yes", "Temporary: it only lets the user choose a password in the portal"))
            }
            small { "Sessions that were opened with the old password end. Keys, links and one-time codes stay." }
            (cx.form_tokens())
            div { (cx.submit("main", "Reset password")) }
        }
    };
    Ok(Page::new("Reset password", content).with_error(error).into())
}
