//! Users in the JSON that directories receive and answer with.

use std::sync::Arc;

use flotilla_model::{FolderSpec, State, TotpOwner, User, WEB_CLIENT_DENIALS};
use serde_json::{Value, json};

use super::{Answer, DirectoryBounds, DirectoryLogins};
use crate::error::ApiError;
use crate::json::body::FromJsonBody;
use crate::json::user::{UserBody, UserShown};
use crate::service::callers::totp::check_enrolled;
use crate::service::records::input::UserInput;

/// SFTPGo's filters that restrict nothing over SFTP or FTP.
const IGNORED_FILTERS: [&str; 9] = [
    "additional_emails",
    "allow_api_key_auth",
    "default_shares_expiration",
    "disable_fs_checks",
    "hooks",
    "max_shares_expiration",
    "password_strength",
    "recovery_codes",
    "user_type",
];

impl DirectoryLogins<'_> {
    /// Returns a user as REST shows it.
    pub fn user_for_directory(&self, user: &User) -> Value {
        json!(UserShown::of(self.service, &self.service.local_state(), user))
    }

    /// Completes an answer from the stored user or from the defaults, and parses it.
    pub(super) fn answered_user(
        &self,
        bounds: &DirectoryBounds,
        state: &State,
        stored: Option<&Arc<User>>,
        answer: &Answer,
    ) -> Result<UserInput, ApiError> {
        let mut user = match stored.filter(|_| !answer.is_whole) {
            Some(stored) => json!(UserShown::of(self.service, state, stored)),
            None => answer.defaults.clone(),
        };
        overlay(&mut user, &answer.fields);
        if let Some(filters) = user.get_mut("filters").and_then(Value::as_object_mut) {
            narrow_portal(filters);
            filters.retain(|name, _| !IGNORED_FILTERS.contains(&name.as_str()));
            // An answer cannot set a secret, and one that demands codes must not let the user in without them.
            if filters.remove("totp_config").is_some_and(|codes| codes["enabled"] == true) {
                check_enrolled(state, &TotpOwner::User(answer.username.clone()))?;
            }
        }
        for mount in answer.fields["virtual_folders"].as_array().into_iter().flatten() {
            check_folder_path(state, mount)?;
        }
        let mut input = UserInput::try_from(UserBody::from_json(user)?)?;
        if input.home_dir.is_empty() && !bounds.home_below.is_empty() {
            input.home_dir = format!("{}/{}", bounds.home_below.trim_end_matches('/'), answer.username);
        }
        Ok(input)
    }
}

/// Closes those parts of the portal that the answer restricts in a way that is not served. Other logins stay open.
fn narrow_portal(filters: &mut serde_json::Map<String, Value>) {
    let given = filters.remove("web_client").and_then(|list| list.as_array().cloned()).unwrap_or_default();
    let known =
        given.iter().map(|one| one.as_str().filter(|one| WEB_CLIENT_DENIALS.contains(one)).unwrap_or("write-disabled"));
    let denials = Vec::from_iter(known.chain(denials_for_limits(filters)));
    filters.insert("web_client".into(), json!(denials));
}

/// Returns the entries of `web_client` that close what the unserved limits among these filters restrict.
pub(in crate::sources) fn denials_for_limits(filters: &serde_json::Map<String, Value>) -> Vec<&'static str> {
    let limits = [("max_shares_expiration", "shares-disabled"), ("password_strength", "password-change-disabled")];
    let is_set = |name: &str| filters.get(name).and_then(Value::as_u64).is_some_and(|limit| limit > 0);
    limits.into_iter().filter(|(name, _)| is_set(name)).map(|(_, denial)| denial).collect()
}

/// Merges objects key by key and replaces all other values, as Go does when it decodes into a filled struct.
fn overlay(base: &mut Value, top: &Value) {
    match (base, top) {
        (Value::Object(base), Value::Object(top)) => {
            top.iter().for_each(|(key, value)| overlay(base.entry(key).or_insert(Value::Null), value));
        }
        (Value::Array(list), Value::Null) => list.clear(),
        (_, Value::Null) => {}
        (base, top) => *base = top.clone(),
    }
}

/// Refuses a mount that expects its folder at another path. An answer cannot create or change a folder.
fn check_folder_path(state: &State, mount: &Value) -> Result<(), ApiError> {
    let [name, path] = ["name", "mapped_path"].map(|key| mount[key].as_str().unwrap_or_default());
    let folder = flotilla_auth::name::record_name(name).ok().and_then(|name| state.record::<FolderSpec>(&name));
    if path.is_empty()
        || folder.is_some_and(|row| row.spec.mapped_path.trim_end_matches('/') == path.trim_end_matches('/'))
    {
        return Ok(());
    }
    Err(ApiError::field("virtual_folders", format_args!("no folder {name:?} is at {path:?}: an admin adds folders")))
}
