//! Offers to undo a change of a user. The link names the event, and the user's form is filled in from it.

use std::collections::BTreeMap;

use flotilla_api::human::past_rules;
use flotilla_api::service::activity::events::{EventSearch, EventView};
use flotilla_api::{ApiError, Verb};
use flotilla_model::{FieldChange, Filters, Permission, Status, User, UserSpec};
use maud::{Html, html};
use serde_json::{Value, from_str, from_value};

use super::Query;
use crate::context::Context;
use crate::ui;

/// The fields that are not changed back. The history lacks secrets, and the user's form lacks the last five.
const LEFT_ALONE: [&str; 8] =
    ["password", "home_dir", "filesystem", "edited_fields", "lockout", "directory_entry", "sign_on", "sign_on_subject"];

pub fn links(cx: &Context, event: &EventView) -> Html {
    let (name, is_update) = (event.object_name.as_str(), event.kind == "user_updated");
    html! {
        @if is_update && cx.may(Verb::UpdateUser) && reversible(event).next().is_some() {
            @let undo = event.number.to_string();
            a href=(ui::url("/user/edit", &[("name", name), ("undo", &undo)])) { "Change back" } " · "
        }
        @if is_update || event.kind == "user_deleted" {
            @let time = event.timestamp.to_string();
            a href=(ui::url("/history/user", &[("user", name), ("time", &time)])) { "Settings before" }
        }
    }
}

/// Returns two copies of the user's own values, with the fields of the event `number` as before and as after it.
pub async fn before_and_after(cx: &Context, user: &User, number: u64) -> Result<[UserSpec; 2], ApiError> {
    let search = EventSearch { username: user.username.to_string(), ..Default::default() };
    let page = Query { before: number.saturating_add(1), ..Query::new(search, "user_updated", 1) }.read(cx).await?;
    let unknown = || ApiError::not_found(format!("event {number} is no readable change of this user"));
    let event = page.events.first().filter(|event| event.number == number && event.log_index > user.incarnation);
    let mut users = [user.spec(), user.spec()];
    for (field, values) in reversible(event.ok_or_else(unknown)?) {
        users.iter_mut().zip(values).try_for_each(|(user, json)| set(user, field, json)).map_err(|_| unknown())?;
    }
    Ok(users)
}

/// Returns the fields that can be changed back, with their values before and after.
fn reversible(event: &EventView) -> impl Iterator<Item = (&str, [&str; 2])> {
    let fields = event.changes.iter().map(|change| (change.field.as_str(), [change.before.as_str(), &change.after]));
    fields.filter(|(field, values)| {
        !LEFT_ALONE.contains(field) && !values.iter().any(|json| json.ends_with(FieldChange::CUT))
    })
}

fn set(user: &mut UserSpec, field: &str, json: &str) -> serde_json::Result<()> {
    match field {
        "status" => user.status = if json == "1" { Status::Enabled } else { Status::Disabled },
        "expiration_date" => user.expiration_date = from_str(json)?,
        "public_keys" => user.public_keys = from_str(json)?,
        "uid" => user.uid = from_str(json)?,
        "gid" => user.gid = from_str(json)?,
        "max_sessions" => user.max_sessions = from_str(json)?,
        "quota_size" => user.quota_size = from_str(json)?,
        "quota_files" => user.quota_files = from_str(json)?,
        "permissions" => user.permissions = permissions(from_str(json)?),
        "upload_bandwidth" => user.upload_bandwidth = from_str(json)?,
        "download_bandwidth" => user.download_bandwidth = from_str(json)?,
        "filters" => user.filters = filters(from_str(json)?)?,
        "email" => user.email = from_str(json)?,
        "description" => user.description = from_str(json)?,
        "additional_info" => user.additional_info = from_str(json)?,
        "role" => user.role = from_str(json)?,
        "groups" => user.groups = past_rules::groups(json)?,
        _ => {
            let named = user.rules.all().into_iter().find(|rule| rule.name() == field);
            user.rules.extend(named.map(|rule| past_rules::rule(&rule, json)).transpose()?);
        }
    }
    Ok(())
}

fn permissions(folders: BTreeMap<String, Vec<&str>>) -> BTreeMap<String, Vec<Permission>> {
    folders.into_iter().map(|(path, names)| (path, names.into_iter().filter_map(Permission::parse).collect())).collect()
}

/// Completes the filters of an event, which leaves out the empty ones.
fn filters(set: BTreeMap<String, Value>) -> serde_json::Result<Filters> {
    let mut all = serde_json::to_value(Filters::default())?;
    set.into_iter().for_each(|(name, value)| all[name] = value);
    from_value(all)
}
