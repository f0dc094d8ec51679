//! Reduces schemas to the subset of JSON Schema that client generators support.
//!
//! Most generators produce broken clients otherwise. `jepsen/tests/it/openapi.rs` generates and runs several clients.

use schemars::Schema;
use serde_json::{Value, json};

/// Simplifies a request or response schema.
pub(super) fn simplify_schema(schema: &mut Schema) {
    let Some(fields) = schema.as_object_mut() else { return };
    if fields.get("default").is_some_and(Value::is_null) {
        fields.remove("default");
    }
    // OpenAPI's registry has only signed formats. `minimum` excludes negative values.
    let format = match fields.get("format").and_then(Value::as_str) {
        Some("uint" | "uint32" | "uint64") => Some("int64"),
        Some("uint8" | "uint16") => Some("int32"),
        _ => None,
    };
    fields.extend(format.map(|format| ("format".to_owned(), json!(format))));
    let is_array = match fields.get("type") {
        Some(Value::Array(several)) => several.iter().any(|one| one == "array"),
        one => one.is_some_and(|one| one == "array"),
    };
    if is_array && !fields.get("items").is_some_and(Value::is_object) {
        fields.insert("items".into(), json!({}));
    }
}

/// Removes the null type from a request schema. The API's general description already says that a null field counts as
/// omitted.
pub(super) fn remove_null_type(schema: &mut Schema) {
    let Some(fields) = schema.as_object_mut() else { return };
    if let Some(Value::Array(types)) = fields.get_mut("type") {
        types.retain(|one| one != "null");
        if let [one] = &types[..] {
            let one = one.clone();
            fields.insert("type".into(), one);
        }
    }
    if let Some(Value::Array(several)) = fields.get_mut("anyOf") {
        several.retain(|one| one["type"] != "null");
        if let [Value::Object(one)] = &several[..] {
            let one = one.clone();
            fields.remove("anyOf");
            fields.extend(one);
        }
    }
}
