//! Handles SFTPGo's fields that have no effect here.
//!
//! Output-only fields are dropped, so that a client can send back a record that it read. Unsupported fields are
//! accepted when empty and refused when set.

use schemars::Schema;
use serde_json::{Map, Value, json};

use crate::error::ApiError;

/// The user fields that the server sets. They are ignored in requests.
pub(crate) const OUTPUT_ONLY: [&str; 24] = [
    "id",
    "has_password",
    "used_quota_size",
    "used_quota_files",
    "last_quota_scan",
    "last_quota_update",
    "used_upload_data_transfer",
    "used_download_data_transfer",
    "last_login",
    "last_upload",
    "keys_last_used",
    "created_at",
    "updated_at",
    "first_download",
    "first_upload",
    "last_password_change",
    "oidc_custom_fields",
    "revision",
    "warnings",
    "effective",
    "inherited",
    "lockout",
    "sign_on",
    // Added to the response of a change that ended sessions.
    "unconfirmed_nodes",
];

/// SFTPGo's filters that this server does not implement. They must be empty, because accepting a value would suggest
/// that it is enforced. docs/sftpgo-fields.md gives the reasons.
const UNSUPPORTED_FILTERS: [&str; 27] = [
    "file_extensions",
    "tls_username",
    "tls_certs",
    "hooks",
    "disable_fs_checks",
    "allow_api_key_auth",
    "user_type",
    "bandwidth_limits",
    // Names of earlier versions, which the client on PyPI still sends.
    "2fa_protocols",
    "data_transfer_limits",
    "is_anonymous",
    "default_shares_expiration",
    "max_shares_expiration",
    "password_expiration",
    "password_strength",
    "require_password_change",
    "additional_emails",
    "recovery_codes",
    // Fields of SFTPGo's enterprise edition, which its Terraform provider sends to every server.
    "password_policy",
    "share_policy",
    "enforce_secure_algorithms",
    "pre_login_cache_time",
    "allowed_share_paths",
    "denied_share_paths",
    "denied_share_scopes",
    "custom1",
    "custom_placeholders",
];

/// The user fields that a group's `user_settings` may have only if they are empty.
const NOT_IN_SETTINGS: [&str; 1] = ["virtual_folders"];

pub(crate) fn of_settings(schema: &mut Schema) {
    add_ignored_fields(schema, &OUTPUT_ONLY, &NOT_IN_SETTINGS);
}

/// Adds the output-only fields to the schema of user requests, because requests may contain them.
pub(crate) fn of_users(schema: &mut Schema) {
    add_ignored_fields(schema, &OUTPUT_ONLY, &[]);
}

pub(crate) fn of_filters(schema: &mut Schema) {
    add_ignored_fields(schema, &[], &UNSUPPORTED_FILTERS);
}

/// The name of a field that request schemas allow by pattern instead of declaring it as a property. In generated Go
/// clients, the property would clash with the method `HasPassword`.
const HAS_PASSWORD: &str = "has_password";

/// Adds fields that are accepted but ignored to a request schema. `made` names the output-only fields, and `unserved`
/// the unsupported ones.
pub(crate) fn add_ignored_fields(schema: &mut Schema, made: &[&str], unserved: &[&str]) {
    let whole = schema.ensure_object();
    if made.contains(&HAS_PASSWORD) {
        whole.insert("patternProperties".into(), json!({format!("^{HAS_PASSWORD}$"): {}}));
    }
    let Some(fields) = whole.get_mut("properties").and_then(Value::as_object_mut) else { return };
    for name in made.iter().filter(|name| **name != HAS_PASSWORD) {
        fields.entry(*name).or_insert_with(|| json!({"description": "Set by the server. Ignored in requests."}));
    }
    for name in unserved {
        fields.entry(*name).or_insert_with(|| json!({"description": "Not supported in this version. Must be empty."}));
    }
}

/// Marks the fields that are required to create a record.
pub(crate) fn set_required(schema: &mut Schema, names: &[&str]) {
    schema.ensure_object().insert("required".into(), json!(names));
}

/// Removes a user's output-only and empty unsupported fields. Supported and unknown fields remain.
pub(crate) fn strip(body: Value) -> Result<Value, ApiError> {
    strip_of(body, &OUTPUT_ONLY, &[], &UNSUPPORTED_FILTERS)
}

/// Removes the output-only and empty unsupported fields from a group's settings.
pub(crate) fn strip_settings(body: Value) -> Result<Value, ApiError> {
    strip_of(body, &OUTPUT_ONLY, &NOT_IN_SETTINGS, &UNSUPPORTED_FILTERS)
}

/// Removes the output-only fields (`made`) and the unsupported fields and filters from a request body. Fails if an
/// unsupported one is not empty.
pub(crate) fn strip_of(
    body: Value,
    made: &[&str],
    unserved: &[&str],
    unserved_filters: &[&str],
) -> Result<Value, ApiError> {
    let Value::Object(mut fields) = body else { return Err(ApiError::invalid("body: not a JSON object")) };
    fields.retain(|name, value| !value.is_null() && !made.contains(&name.as_str()));
    drop_empty(&mut fields, "", unserved)?;
    match fields.get_mut("filters") {
        None => {}
        Some(Value::Object(filters)) => {
            filters.retain(|_, value| !value.is_null());
            let entries = filters.values_mut().filter_map(Value::as_array_mut).flatten();
            entries.filter_map(Value::as_object_mut).for_each(|entry| entry.retain(|_, value| !value.is_null()));
            drop_empty(filters, "filters.", unserved_filters)?;
        }
        // serde would accept an array as the fields in order.
        Some(_) => return Err(ApiError::field("filters", "not a JSON object")),
    }
    Ok(Value::Object(fields))
}

fn drop_empty(object: &mut Map<String, Value>, prefix: &str, names: &[&str]) -> Result<(), ApiError> {
    for name in names {
        if let Some(value) = object.remove(*name)
            && !is_empty(&value)
        {
            return Err(ApiError::field(format!("{prefix}{name}"), "not served in this version"));
        }
    }
    Ok(())
}

/// Returns whether `value` is how SFTPGo encodes an unset field: a Go zero value, or the string `None`, which it uses
/// for `tls_username`.
pub(super) fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(set) => !set,
        Value::Number(number) => number.as_f64() == Some(0.0),
        Value::String(text) => text.is_empty() || text == "None",
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.values().all(is_empty),
    }
}
