//! Shows and changes the name by which a person signs on as a user.

use std::sync::Arc;

use flotilla_api::service::records::bindings::BindingChange;
use flotilla_api::{ApiError, Verb};
use flotilla_model::{State, User};
use maud::{Html, html};

use crate::context::Context;
use crate::failure;
use crate::fields::Fields;
use crate::reply::{Outcome, Page};
use crate::ui::{self, Form, Tone};

pub fn card(cx: &Context, state: &State, user: &User) -> Html {
    let binding = state.binding(&user.username).map(|row| cx.service.describe_binding(state, row));
    let can_bind = cx.caller.role().is_none() && cx.service.has_portal_sign_on();
    if binding.is_none() && !(can_bind && cx.may(Verb::SetBinding)) {
        return Html::default();
    }

    let url = ui::url("/user/binding", &[("name", user.username.as_str())]);
    let link = html! { @if cx.may(Verb::SetBinding) { a href=(url) { "Edit" span.unseen { " sign-on" } } } };
    let content = html! {
        @if let Some(binding) = binding {
            dl.facts.pad {
                dt { "Name" } dd { (ui::text(&binding.name)) }
                dt { "Subject" }
                @if binding.subject.is_empty() { dd.soft { "Nobody has signed on yet" } }
                @else { dd { (ui::code(&binding.subject)) } }
            }
            @if !binding.obstacle.is_empty() { div.pad { (ui::notice(Tone::Warn, ui::sentence(&binding.obstacle), "")) } }
        } @else {
            p.pad.soft { "Nobody can sign on as this user." }
        }
    };
    cx.live("binding", ui::card("Sign-on", link, content))
}

pub async fn show(cx: Arc<Context>) -> Outcome {
    page(&cx, None).await
}

pub async fn change(cx: Arc<Context>) -> Outcome {
    let (change, result) = if cx.form.has("remove") {
        (BindingChange::Remove, "The binding is removed.")
    } else {
        (BindingChange::Bind { name: cx.form.get("name"), again: cx.form.has("again") }, "The user is bound.")
    };

    match cx.service.set_binding(&cx.caller, cx.request_id(), cx.query("name"), change).await {
        Ok(change) => Ok(cx.changed(&change, result).at(ui::url("/user", &[("name", cx.query("name"))]))),
        Err(error) => page(&cx, Some(&failure::for_form(error)?)).await,
    }
}

async fn page(cx: &Context, error: Option<&ApiError>) -> Outcome {
    let (state, user) = cx.service.user(&cx.caller, cx.query("name"), false).await?;
    let binding = state.binding(&user.username);
    let stored = Fields::from_iter(binding.map(|row| ("name", &row.name)));
    let form = Form::new(if error.is_some() { &cx.form } else { &stored }, error);
    let may_bind = cx.caller.role().is_none();

    let content = html! {
        form.card.narrow.form method="post" action=(cx.visit.target) {
            h1 { "Sign-on for " (ui::text(&user.username)) }
            (form.problem())
            @if may_bind {
                (form.field("name", "Name at the identity provider").autocomplete("off").autofocus().text())
                small {
                    "The next person who signs on with a new name gets the account."
                    @if binding.is_some() { " The user's logins to the portal end. If a person who has signed on loses it, its links end too." }
                }
                @if binding.is_some_and(|row| row.pin.is_some()) {
                    (form.checkbox("again", "yes", "Free the account for the next person, even if the name stays"))
                }
            } @else {
                p { "Only an admin without a role can bind a user. Removing a binding ends the user's logins to the portal." }
            }
            (cx.form_tokens())
            div.row {
                @if may_bind { (cx.submit("main", "Bind")) }
                @if binding.is_some() { button.button.danger name="remove" value="yes" { "Remove the binding" } }
            }
        }
    };
    Ok(Page::new("Sign-on", content).with_error(error).into())
}
