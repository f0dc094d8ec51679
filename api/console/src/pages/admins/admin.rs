//! Creates and changes an admin.

use std::sync::Arc;

use flotilla_api::ApiError;
use flotilla_api::service::records::record_input::set_admin_field;
use flotilla_model::{AdminSpec, Name, RoleSpec};
use maud::{Html, html};

use super::admin_form::{self, differences, original, password_inputs};
use super::{form_card, is_outdated, list_url, logins_and_keys, parse_name, permissions, taken_at};
use crate::confirm::Question;
use crate::context::Context;
use crate::failure;
use crate::fields::{Fields, Parse};
use crate::reply::{Outcome, Page};
use crate::ui::{self, Form};

const MAX_ROLES_OFFERED: usize = 1_000;

pub async fn show_new(cx: Arc<Context>) -> Outcome {
    Ok(new_page(&cx, &permissions::initial_values(), None).await.into())
}

pub async fn create(cx: Arc<Context>) -> Outcome {
    match try_create(&cx).await {
        Err(error) => Ok(new_page(&cx, &cx.form, Some(&taken_at("username", failure::for_form(error)?))).await.into()),
        created => created,
    }
}

async fn try_create(cx: &Context) -> Outcome {
    let name = parse_name("username", cx.form.get("username").trim())?;
    let spec = cx.service.admin_spec(admin_form::parse(&cx.form)?).await?;
    let (change, _, admin) = cx.service.create_record(&cx.caller, cx.request_id(), name, spec).await?;
    Ok(cx.changed(&change, format!("Admin {} is created.", admin.name)).at(list_url()))
}

async fn new_page(cx: &Context, values: &Fields, error: Option<&ApiError>) -> Page {
    let form = Form::new(values, error);
    let settings = settings(cx, &form, &[]).await;
    let fields = html! {
        (form.field("username", "Name").autocomplete("off").required().autofocus().text())
        (password_inputs(&form, "Password", "Without one, only API keys and certificates work."))
        (settings)
    };
    let heading = ui::heading("New admin", "An admin uses the console and the API, and has no files.", "");
    Page::new("New admin", html! { (heading) (form_card(cx, &form, fields, "Create admin")) }).with_error(error)
}

pub async fn show(cx: Arc<Context>) -> Outcome {
    Ok(edit_page(&cx, &stored_values(&cx).await?, None, &[]).await.into())
}

async fn stored_values(cx: &Context) -> Result<Fields, ApiError> {
    Ok(admin_form::values(&cx.service.record::<AdminSpec>(&cx.caller, cx.query("name"), false).await?.1))
}

pub async fn update(cx: Arc<Context>) -> Outcome {
    if cx.went_back() {
        return Ok(edit_page(&cx, &cx.form, None, &[]).await.into());
    }
    let error = match try_update(&cx).await {
        Err(error) => failure::for_form(error)?,
        done => return done,
    };
    if is_outdated(&error)
        && let Ok(stored) = stored_values(&cx).await
    {
        let (values, changed) = (admin_form::merge(&cx.form, &stored), differences(&original(&cx.form), &stored));
        return Ok(edit_page(&cx, &values, Some(&error), &changed).await.into());
    }
    Ok(edit_page(&cx, &cx.form, Some(&error), &[]).await.into())
}

async fn try_update(cx: &Context) -> Outcome {
    let (name, input) = (parse_name("name", cx.query("name"))?, admin_form::parse(&cx.form)?);
    let before = original(&cx.form);
    let edited = differences(&before, &cx.form);
    let disables = edited.contains(&"status") && input.status == Some(0);
    let ends_logins = disables || cx.form.has("password");
    if ends_logins && !cx.is_confirmed(None) {
        return Ok(cx.ask(question(&name, disables, logins_and_keys(cx, &name).await?)));
    }
    let hash = cx.service.admin_hash(input.password.clone(), input.password_kind).await?;
    let edit = |spec: &mut AdminSpec| {
        spec.password_hash = hash.clone().or(spec.password_hash.take());
        edited.iter().try_for_each(|field| set_admin_field(spec, &input, field))
    };
    let change = cx.service.edit_record(&cx.caller, cx.request_id(), &name, before.number("revision")?, edit).await?;
    let effect = if ends_logins { "Its logins have ended" } else { "The change applies" };
    Ok(cx.changed(&change, format!("Admin {name} is saved. {effect} on all nodes.")).at(list_url()))
}

fn question(name: &Name, disables: bool, (logins, keys): (usize, usize)) -> Question {
    let (title, command, fate_of_keys) = match disables {
        true => (format!("Disable admin {name}?"), vec!["admin", "update", name.as_str(), "--disable"], "stop working"),
        false => (format!("Change the password of {name}?"), vec!["admin", "passwd", name.as_str()], "stay valid"),
    };
    let consequences = html! {
        p {
            "This ends " (ui::plural(logins, "open login")) "."
            @if keys > 0 { " " (ui::plural(keys, "API key")) " will " (fate_of_keys) "." }
        }
    };
    let command = command.into_iter().map(String::from).collect();
    Question { title, consequences, command, button: "Save and end logins".into(), ..Question::default() }
}

async fn edit_page(cx: &Context, values: &Fields, error: Option<&ApiError>, changed_meanwhile: &[&str]) -> Page {
    let (name, form, stored) = (cx.query("name"), Form::new(values, error), original(values));
    let is_own = cx.caller.admin().is_some_and(|own| own.as_str() == name);
    let settings = settings(cx, &form, changed_meanwhile).await;
    let fields = html! {
        (settings)
        @if !is_own { (password_inputs(&form, "New password", "Leave it empty to keep the password.")) }
    };
    let button = match is_own {
        true => html! { a.button href=(ui::url("/account", &[])) { "Change your password" } },
        false => cx.post_button(
            "/admins/delete",
            &[("name", name), ("revision", stored.get("revision"))],
            "danger",
            "Delete",
        ),
    };
    let button = html! { (crate::pages::totp::link("/admins/totp", name)) (button) };
    let title = format!("Admin {name}");
    let heading = ui::heading(ui::text(&title), "A change also applies to open logins and API keys.", button);
    Page::new(title, html! { (heading) (form_card(cx, &form, fields, "Save")) }).with_error(error)
}

/// Renders the inputs that both forms have. They still draw if the roles cannot be read.
async fn settings(cx: &Context, form: &Form<'_>, changed_meanwhile: &[&str]) -> Html {
    let roles = cx.service.records_after::<RoleSpec>(&cx.caller, None, MAX_ROLES_OFFERED, true).await;
    let names = roles.iter().flat_map(|(_, roles)| roles).map(|role| (role.name.as_str(), role.name.as_str()));
    let options = Vec::from_iter([("", "None: sees all users")].into_iter().chain(names));
    html! {
        (admin_form::inputs(form, &options, changed_meanwhile))
        @if options.len() > MAX_ROLES_OFFERED {
            small { "Only the first " (ui::count(MAX_ROLES_OFFERED)) " roles are offered. The command line takes all." }
        }
    }
}
