//! The form for an admin: its values, its inputs, and the merge with another admin's change.

use flotilla_api::ApiError;
use flotilla_api::service::records::record_input::{ADMIN_FIELDS, AdminInput};
use flotilla_api::service::request::checks::PasswordKind;
use flotilla_model::{Admin, Status};
use maud::{Html, html};

use super::permissions;
use crate::fields::Fields;
use crate::ui::{self, Form, Tone};

/// The hidden field with the values that the form started from, including the revision.
const ORIGINAL: &str = "original";

pub fn values(admin: &Admin) -> Fields {
    let spec = &admin.spec;
    let mut values = permissions::values(&spec.permissions);
    values.push("revision", admin.revision);
    values.push("status", if spec.status == Status::Enabled { "enabled" } else { "disabled" });
    values.push("role", spec.role.as_ref().map_or("", |role| role.as_str()));
    // Browsers drop line ends from these inputs, which would look like a change.
    values.push("email", spec.email.replace(['\r', '\n'], " "));
    values.push("description", spec.description.replace(['\r', '\n'], " "));
    values.push("allow_list", spec.allow_list.join(", "));
    values.push("allow_api_key_auth", if spec.allow_api_key_auth { "yes" } else { "" });
    values.push(ORIGINAL, values.encode());
    values
}

pub fn original(values: &Fields) -> Fields {
    Fields::decode(values.get(ORIGINAL).as_bytes())
}

pub fn parse(values: &Fields) -> Result<AdminInput, ApiError> {
    if values.get("password") != values.get("password_again") {
        return Err(ApiError::field("password_again", "the two passwords differ"));
    }
    Ok(AdminInput {
        status: Some((values.get("status") == "enabled").into()),
        password: Some(values.get("password").to_owned()),
        password_kind: PasswordKind::Clear,
        permissions: permissions::chosen(values),
        email: values.get("email").trim().to_owned(),
        description: values.get("description").to_owned(),
        role: values.get("role").to_owned(),
        allow_list: values.get("allow_list").replace(',', " ").split_whitespace().map(String::from).collect(),
        allow_api_key_auth: values.has("allow_api_key_auth"),
        ..AdminInput::default()
    })
}

/// Returns a field's value as one text.
fn text_of(values: &Fields, field: &str) -> String {
    match field {
        "permissions" => permissions::summary(&permissions::chosen(values)),
        _ => values.get(field).to_owned(),
    }
}

/// Lists the fields that differ between two sets of values. The password is not compared.
pub fn differences(before: &Fields, after: &Fields) -> Vec<&'static str> {
    ADMIN_FIELDS.into_iter().filter(|field| text_of(before, field) != text_of(after, field)).collect()
}

/// Applies the edits in `posted` to the record's `current` values, so that saving again undoes no other change.
pub fn merge(posted: &Fields, current: &Fields) -> Fields {
    let mut edited = differences(&original(posted), posted);
    if edited.contains(&"permissions") {
        edited.push("preset");
    }
    edited.extend(["password", "password_again"]);
    current.without(&edited).iter().chain(posted.iter().filter(|(name, _)| edited.contains(name))).collect()
}

/// Renders the inputs. The fields in `changed_meanwhile` also show their stored value.
pub fn inputs(form: &Form<'_>, roles: &[(&str, &str)], changed_meanwhile: &[&str]) -> Html {
    let stored = original(form.values);
    let with_stored = |field: &str, input: Html| {
        let value = text_of(&stored, field);
        let note = html! { "Changed meanwhile to: " @if value.is_empty() { "not set" } @else { (ui::text(value)) } };
        html! { div.form { (input) @if changed_meanwhile.contains(&field) { (ui::notice(Tone::Warn, note, "")) } } }
    };
    let role = form.field("role", "Role").hint("With a role, the admin sees only the users of that role.");
    let status = form.field("status", "State").select(&[("enabled", "Enabled"), ("disabled", "Disabled")]);
    let addresses =
        form.field("allow_list", "Allowed addresses").hint("Networks such as 192.0.2.0/24. Empty allows all.");
    let label = "API keys that belong to no admin may act as this one. Turning this off removes its own keys";
    let keys = form.checkbox("allow_api_key_auth", "yes", label);
    html! {
        (with_stored("permissions", permissions::inputs(form)))
        div.columns { (with_stored("role", role.select(roles))) (with_stored("status", status)) }
        div.columns {
            (with_stored("email", form.field("email", "Email").autocomplete("off").text()))
            (with_stored("description", form.field("description", "Description").text()))
        }
        (with_stored("allow_list", addresses.text()))
        (with_stored("allow_api_key_auth", keys))
        (ui::hidden([(ORIGINAL, form.values.get(ORIGINAL))]))
    }
}

pub fn password_inputs(form: &Form<'_>, label: &str, hint: &str) -> Html {
    html! {
        div.columns {
            (form.field("password", label).hint(hint).password())
            (form.field("password_again", &format!("{label} again")).password())
        }
    }
}
