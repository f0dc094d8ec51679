//! Parses the form's texts into the input of the service, which validates it.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_api::ApiError;
use flotilla_api::human::date;
use flotilla_api::service::records::input::UserInput;
use flotilla_api::service::request::checks::PasswordKind;
use flotilla_model::{Filters, UserSpec};
use serde_json::Value;

use super::settings::{Settings, date_text, is_folder};
use super::{amounts, grid, lists, rules};
use crate::fields::{Fields, Parse};
use crate::ui;

/// Parses the settings. `stored` has the record's own values, and gives what the form does not show.
pub fn parse(settings: &Settings, password: &str, stored: Option<&UserSpec>) -> Result<UserInput, ApiError> {
    let form = settings.to_form();
    let keys = |text: &str| flotilla_auth::key::file::read(text).map_err(|error| error.to_string());
    // The form shows no milliseconds.
    let stored_expiry = |text: &str| stored.map(|user| user.expiration_date).filter(|ms| date_text(*ms) == text);
    let expiry = |text: &str| stored_expiry(text).map_or_else(|| date::parse(text), Ok);
    if form.has("home_dir") && !form.get("filesystem").trim().is_empty() {
        return Err(ApiError::field("home_dir", "give a home folder or store settings, but not both"));
    }
    Ok(UserInput {
        status: form.parse("status", status)?,
        expiration_date: form.parse("expiration_date", expiry)?.unwrap_or(0),
        password: (!password.is_empty()).then(|| password.to_owned()),
        password_kind: PasswordKind::Clear,
        public_keys: form.parse("public_keys", keys)?.unwrap_or_default(),
        home_dir: form.get("home_dir").trim().to_owned(),
        filesystem: form.parse("filesystem", store)?.unwrap_or_default(),
        uid: form.number("uid")?.unwrap_or(0),
        gid: form.number("gid")?.unwrap_or(0),
        max_sessions: form.number("max_sessions")?.unwrap_or(0),
        quota_size: form.parse("quota_size", amounts::size)?.unwrap_or(0),
        quota_files: form.number("quota_files")?.unwrap_or(0),
        permissions: permissions(settings, stored)?,
        upload_bandwidth: form.parse("upload_bandwidth", amounts::rate)?.unwrap_or(0),
        download_bandwidth: form.parse("download_bandwidth", amounts::rate)?.unwrap_or(0),
        filters: filters(&form)?,
        email: form.get("email").trim().to_owned(),
        description: form.get("description").to_owned(),
        additional_info: form.get("additional_info").to_owned(),
        groups: lists::groups(settings),
        claims_totp: false,
        rules: rules::parse(settings, &form, stored.map(|user| user.rules.clone()).unwrap_or_default())?,
        role: form.get("role").trim().to_owned(),
    })
}

/// Returns the fields of the API that hold these changed settings.
pub fn mask(changed: &BTreeSet<&str>) -> Vec<String> {
    let fields = changed.iter().map(|key| match *key {
        "allowed_ip" | "denied_ip" | "denied_login_methods" | "denied_protocols" | "max_upload_file_size" => "filters",
        // This field covers both kinds of home, and an empty folder for the default one.
        "home_dir" => "filesystem",
        key if is_folder(key) => "permissions",
        key => key,
    });
    Vec::from_iter(BTreeSet::from_iter(fields.map(|field| rules::mask(field).unwrap_or_else(|| field.to_owned()))))
}

/// Splits a list at commas, semicolons and white space.
pub fn words(text: &str) -> Vec<String> {
    text.split([',', ';']).flat_map(str::split_whitespace).map(str::to_owned).collect()
}

fn status(text: &str) -> Result<u32, String> {
    match text {
        "disabled" => Ok(0),
        "enabled" => Ok(1),
        _ => Err("choose enabled or disabled".to_owned()),
    }
}

pub fn store(text: &str) -> Result<Value, String> {
    let store: Value = serde_json::from_str(text).map_err(|error| format!("this is not JSON: {error}"))?;
    if store["provider"].is_null() { Err("the settings name no provider".to_owned()) } else { Ok(store) }
}

fn filters(form: &Fields) -> Result<Filters, ApiError> {
    Ok(Filters {
        allowed_ip: words(form.get("allowed_ip")),
        denied_ip: words(form.get("denied_ip")),
        denied_login_methods: words(form.get("denied_login_methods")),
        max_upload_file_size: form.parse("max_upload_file_size", amounts::size)?.unwrap_or(0),
        denied_protocols: words(form.get("denied_protocols")),
    })
}

/// Parses the grid. A row that shows a stored folder retains that exact path, with any invisible characters.
fn permissions(settings: &Settings, stored: Option<&UserSpec>) -> Result<BTreeMap<String, Vec<String>>, ApiError> {
    let stored = stored.into_iter().flat_map(|user| user.permissions.keys());
    let stored = BTreeMap::from_iter(stored.map(|path| (ui::visible(path), path.as_str())));
    let mut permissions = BTreeMap::new();
    for (shown, held) in settings.folders() {
        let path = stored.get(shown).copied().unwrap_or(shown.trim_end());
        if permissions.insert(path.to_owned(), words(held)).is_some() {
            return Err(grid::listed_twice(path));
        }
    }
    Ok(permissions)
}
