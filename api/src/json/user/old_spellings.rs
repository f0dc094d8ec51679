//! Accepts the user fields of SFTPGo's first versions: `public_key`, and `permissions` as one list.

use serde_json::{Value, json};

use crate::error::ApiError;
use crate::json::known::is_empty;

/// Rewrites a request's old fields into today's.
pub(super) fn rewrite(body: &mut Value) -> Result<(), ApiError> {
    let Some(fields) = body.as_object_mut() else { return Ok(()) };

    if let Some(key) = fields.remove("public_key") {
        if fields.get("public_keys").is_some_and(|keys| !is_empty(keys)) {
            return Err(ApiError::field("public_key", "give either this field or public_keys"));
        }
        let keys = match key {
            Value::String(text) => text.lines().filter(|line| !line.trim().is_empty()).collect(),
            Value::Array(_) => key,
            _ => return Err(ApiError::field("public_key", "it must be a text")),
        };
        fields.insert("public_keys".to_owned(), keys);
    }

    // The import reads a list in an old table in the same way.
    if let Some(list @ Value::Array(_)) = fields.get_mut("permissions") {
        *list = json!({"/": list.take()});
    }
    Ok(())
}

/// Adds `public_key` to the schema. `permissions` keeps its one type, because a second would change generated clients.
pub(super) fn describe(schema: &mut schemars::Schema) {
    if let Some(fields) = schema.get_mut("properties") {
        fields["public_key"] =
            json!({"type": "string", "description": "A key on each line, in place of `public_keys`."});
    }
}
