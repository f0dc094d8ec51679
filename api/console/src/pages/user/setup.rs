//! The page that makes a user change its password or set up one-time codes in the portal.

use std::sync::Arc;

use flotilla_api::ApiError;
use flotilla_api::access::Verb;
use flotilla_api::clock::wall_ms;
use flotilla_api::human::date;
use flotilla_api::service::AppliedChange;
use flotilla_api::service::records::setups::SetupDemand;
use flotilla_model::{State, User, WallTime};
use maud::{Html, html};

use crate::context::Context;
use crate::failure;
use crate::fields::Parse;
use crate::reply::{Outcome, Page};
use crate::ui::{self, Form, Tone};

pub async fn show(cx: Arc<Context>) -> Outcome {
    page(&cx, None).await
}

pub async fn change(cx: Arc<Context>) -> Outcome {
    let user_url = ui::url("/user", &[("name", cx.query("name"))]);
    let result = if cx.form.has("cancel") { "The setup is cancelled." } else { "The setup is open." };

    match try_change(&cx).await {
        Ok(change) => Ok(cx.changed(&change, result).at(user_url)),
        Err(error) => page(&cx, Some(&failure::for_form(error)?)).await,
    }
}

async fn try_change(cx: &Context) -> Result<AppliedChange, ApiError> {
    let mut demand = None;
    if !cx.form.has("cancel") {
        let hours = cx.form.parse("hours", |text| date::parse_span(text, 3_600))?.unwrap_or(0);
        demand = Some(SetupDemand { password: cx.form.has("password"), codes: cx.form.has("codes"), hours });
    }
    cx.service.set_user_setup(&cx.caller, cx.request_id(), cx.query("name"), demand).await
}

/// Says what the user must still set up.
pub fn notice(state: &State, user: &User) -> Html {
    let summary = state.setup_summary(user, WallTime(wall_ms()));
    html! { @if let Some(summary) = summary { (ui::notice(Tone::Warn, ui::sentence(&format!("the {summary}")), "")) } }
}

async fn page(cx: &Context, error: Option<&ApiError>) -> Outcome {
    let (state, user) = cx.service.user(&cx.caller, cx.query("name"), false).await?;
    let form = Form::new(&cx.form, error);

    let content = html! {
        form.card.narrow.form method="post" action=(cx.visit.target) {
            h1 { "Guided setup for " (ui::text(&user.username)) }
            (notice(&state, &user))
            (form.problem())
            fieldset {
                legend { "At its next login to the portal, the user must" }
                (form.checkbox("password", "yes", "change its password"))
                (form.checkbox("codes", "yes", "set up one-time codes"))
            }
            (form.field("hours", "Time for that").placeholder("7d").hint("Such as 12h, up to 30d.").text())
            small {
                "The user's logins to the portal end. A password that must be changed opens nothing else, over any "
                "protocol. Keys and links keep working."
            }
            (cx.form_tokens())
            div.row {
                (cx.submit("main", "Open the setup"))
                @if state.setup(&user.username).is_some() && cx.may(Verb::UpdateUser) {
                    button.button.danger name="cancel" value="yes" { "Cancel the setup" }
                }
            }
        }
    };
    Ok(Page::new("Guided setup", content).with_error(error).into())
}
