//! Creates a role, and changes its description, its ceilings and what it may grant.

use std::sync::Arc;

use flotilla_api::ApiError;
use flotilla_api::human::size;
use flotilla_model::{Ceilings, PORTAL_WORDS, RoleSpec};
use maud::{Html, html};

use super::{form_card, is_outdated, list_url, parse_name, taken_at};
use crate::context::Context;
use crate::failure;
use crate::fields::{Fields, Parse};
use crate::pages::user_form::settings::{exact_size, number};
use crate::reply::{Outcome, Page, Reply};
use crate::ui::{self, Form, Tone};

pub const PURPOSE: &str = "An admin with a role sees only the users of that role.";
const PORTAL: &str = "may_grant_portal";
const PORTAL_LABEL: &str = "Portal rights that its admins may grant";
const CEILINGS: [(&str, &str); 3] = [
    ("total_quota_size", "Ceiling for space"),
    ("total_sessions", "Ceiling for sessions"),
    ("total_transfer_size", "Ceiling for transfer"),
];

pub async fn show_new(cx: Arc<Context>) -> Outcome {
    Ok(new_page(&cx, None))
}

pub async fn create(cx: Arc<Context>) -> Outcome {
    try_create(&cx).await.or_else(|error| Ok(new_page(&cx, Some(&taken_at("name", failure::for_form(error)?)))))
}

async fn try_create(cx: &Context) -> Outcome {
    let name = parse_name("name", cx.form.get("name").trim())?;
    let (change, _, role) = cx.service.create_record(&cx.caller, cx.request_id(), name, posted(cx)?).await?;
    Ok(cx.changed(&change, format!("Role {} is created.", role.name)).at(list_url()))
}

fn posted(cx: &Context) -> Result<RoleSpec, ApiError> {
    let ceilings = Ceilings {
        quota_size: cx.form.parse("total_quota_size", size::parse)?.unwrap_or(0),
        sessions: cx.form.number("total_sessions")?.unwrap_or(0),
        transfer_size: cx.form.parse("total_transfer_size", size::parse)?.unwrap_or(0),
    };
    let checked = PORTAL_WORDS.into_iter().filter(|right| cx.form.all(PORTAL).contains(right));
    let may_grant_portal = checked.map(String::from).collect();
    Ok(RoleSpec { description: cx.form.get("description").to_owned(), ceilings, may_grant_portal })
}

fn portal_fields(form: &Form<'_>) -> Html {
    html! {
        fieldset.columns {
            legend { (PORTAL_LABEL) }
            @for right in PORTAL_WORDS { (form.checkbox(PORTAL, right, right)) }
        }
        small { "If you withdraw a right here, users who already have it keep it." }
    }
}

fn ceiling_fields(form: &Form<'_>) -> Html {
    html! {
        @for (name, label) in CEILINGS {
            (form.field(name, label).hint("What the role's admins may give to all its users together.").text())
        }
    }
}

fn new_page(cx: &Context, error: Option<&ApiError>) -> Reply {
    let form = Form::new(&cx.form, error);
    let fields = html! {
        (form.field("name", "Name").autocomplete("off").required().autofocus().text())
        (form.field("description", "Description").text())
        (ceiling_fields(&form)) (portal_fields(&form))
    };
    let content = html! { (ui::heading("New role", PURPOSE, "")) (form_card(cx, &form, fields, "Create role")) };
    Page::new("New role", content).with_error(error).into()
}

pub async fn show(cx: Arc<Context>) -> Outcome {
    Ok(edit_page(&cx, &stored_values(&cx).await?, None, None))
}

async fn stored_values(cx: &Context) -> Result<Fields, ApiError> {
    let (_, role) = cx.service.record::<RoleSpec>(&cx.caller, cx.query("name"), false).await?;
    let Ceilings { quota_size, sessions, transfer_size } = role.spec.ceilings;
    let mut values = Fields::from_iter([
        ("description", role.spec.description.clone()),
        ("total_quota_size", exact_size(quota_size)),
        ("total_sessions", number(sessions)),
        ("total_transfer_size", exact_size(transfer_size)),
        ("revision", role.revision.to_string()),
    ]);
    for right in &role.spec.may_grant_portal {
        values.push(PORTAL, right);
    }
    Ok(values)
}

pub async fn update(cx: Arc<Context>) -> Outcome {
    let (name, revision) = (parse_name("name", cx.query("name"))?, cx.form.number("revision")?);
    let save =
        async { cx.service.replace_record(&cx.caller, cx.request_id(), name.clone(), revision, posted(&cx)?).await };
    let saved = save.await;
    match saved {
        Ok(change) => Ok(cx.changed(&change, format!("Role {name} is saved.")).at(list_url())),
        Err(error) => {
            let stored = if is_outdated(&error) { stored_values(&cx).await.ok() } else { None };
            Ok(edit_page(&cx, &cx.form, Some(&failure::for_form(error)?), stored.as_ref()))
        }
    }
}

/// Renders the form. `stored` holds the role's current values if the posted form was outdated.
fn edit_page(cx: &Context, values: &Fields, error: Option<&ApiError>, stored: Option<&Fields>) -> Reply {
    let (name, form) = (cx.query("name"), Form::new(values, error));
    let revision = ("revision", stored.unwrap_or(values).get("revision"));
    let fields = html! {
        (form.field("description", "Description").text()) (ceiling_fields(&form)) (portal_fields(&form))
        (ui::hidden([revision]))
        @if let Some(stored) = stored {
            (ui::notice(Tone::Warn, html! {
                "The description is now: " (ui::text(stored.get("description")))
                @for (name, label) in CEILINGS {
                    @if stored.get(name) != values.get(name) { br; (label) ": " (ui::text(stored.get(name))) }
                }
                @if stored.all(PORTAL) != values.all(PORTAL) {
                    br; (PORTAL_LABEL) ": " (ui::text(stored.all(PORTAL).join(", ")))
                }
            }, ""))
        }
    };
    let title = format!("Role {name}");
    let delete = cx.post_button("/admins/role/delete", &[("name", name), revision], "danger", "Delete");
    let content = html! { (ui::heading(ui::text(&title), PURPOSE, delete)) (form_card(cx, &form, fields, "Save")) };
    Page::new(title, content).with_error(error).into()
}
