//! The Account page: the caller's own permissions and password.

use std::sync::Arc;

use flotilla_api::service::AppliedChange;
use flotilla_api::{ApiError, Verb};
use maud::{Html, html};

use super::admins::permissions;
use crate::context::Context;
use crate::failure;
use crate::reply::{Outcome, Page, Reply};
use crate::route::Route;
use crate::ui::{self, Form};

pub fn routes() -> Vec<Route> {
    vec![Route::get("/account", Verb::Inspect, show), Route::post("/account", Verb::ChangePassword, change_password)]
}

async fn show(cx: Arc<Context>) -> Outcome {
    Ok(page(&cx, None))
}

async fn change_password(cx: Arc<Context>) -> Outcome {
    let done = "Your password is changed, and all your logins have ended. Log in with the new one.";
    match try_change(&cx).await {
        Ok(change) => Ok(cx.changed(&change, done).at(ui::url("/login", &[]))),
        Err(error) => Ok(page(&cx, Some(&failure::for_form(error)?))),
    }
}

async fn try_change(cx: &Context) -> Result<AppliedChange, ApiError> {
    let (current, new) = (cx.form.get("current_password"), cx.form.get("new_password"));
    if new != cx.form.get("password_again") {
        return Err(ApiError::field("password_again", "the two passwords differ"));
    }
    cx.service.change_own_password(&cx.caller, cx.request_id(), current.to_owned(), new.to_owned()).await
}

fn page(cx: &Context, error: Option<&ApiError>) -> Reply {
    let name = cx.caller.admin().map_or("", |name| name.as_str());
    let subtitle = html! {
        "Logged in as " b { (ui::text(name)) }
        @if let Some(person) = cx.caller.person() { " through the sign-on of " b { (ui::text(&person.name)) } }
        @if let Some(source) = cx.visit.source { " from " (ui::code(source.ip().to_canonical())) }
    };
    // The identity provider keeps the password and the second factor of a person who signs on.
    let has_password = cx.caller.person().is_none();
    let content = html! {
        (ui::heading("Your profile", subtitle, html! { @if has_password { (super::totp::link("/account/totp", "")) } }))
        div.split { (permissions_card(cx)) @if has_password { div { (password_card(cx, name, error)) } } }
    };
    Page::new("Your profile", content).with_error(error).into()
}

fn permissions_card(cx: &Context) -> Html {
    let content = html! {
        p.pad.soft {
            @if let Some(role) = cx.caller.role() {
                "You see only the users of the role " b { (ui::text(role)) } ". "
                "What concerns all users, such as held addresses and moves, is closed to you."
            } @else {
                "These permissions apply to all users."
            }
        }
        ul.list {
            @for name in cx.caller.permissions() {
                li { div { (permissions::description(name)) } span.soft { (ui::code(name)) } }
            }
        }
    };
    ui::card("What you may do", "", content)
}

fn password_card(cx: &Context, name: &str, error: Option<&ApiError>) -> Html {
    let form = Form::new(&cx.form, error);
    let fields = html! {
        // Password managers need the name to find their entry.
        input hidden name="username" autocomplete="username" value=(name);
        (form.field("current_password", "Current password").autocomplete("current-password").required().password())
        (form.field("new_password", "New password").required().password())
        (form.field("password_again", "New password again").required().password())
    };
    let content = html! {
        form.form.pad method="post" action=(ui::url("/account", &[])) {
            (form.problem()) (fields) (cx.form_tokens())
            small { "A new password ends all your logins, including this one. Your API keys stay valid." }
            div { (cx.submit("main", "Change password")) }
        }
    };
    ui::card("Password", "", content)
}
