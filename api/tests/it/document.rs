//! Validates requests and responses against the OpenAPI document. Every REST call in these tests is checked.
//!
//! This is stricter than JSON Schema. Undocumented fields, undocumented headers and unknown keywords are errors.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use axum::http::Method;
use serde_json::Value;

use crate::http::Answer;

pub static DOCUMENT: LazyLock<Value> = LazyLock::new(flotilla_api::openapi);

/// Panics if a response, or the body of a successful request, does not match the OpenAPI document.
pub fn conforms(method: &Method, path: &str, sent: &[u8], answer: &Answer) {
    let Some(operation) = operation(method, path) else { return };
    let called = format!("{method} {path}: {} {}", answer.status, answer.text);
    let status = answer.status.as_u16().to_string();
    let response = operation["responses"].get(&status).unwrap_or(&operation["responses"]["default"]);
    let response = resolved(response);
    headers(response, answer).unwrap_or_else(|why| panic!("{called}\n{why}"));
    let content = &response["content"];
    let media = answer.headers.get("content-type").map(|media| media.to_str().expect("ASCII")).unwrap_or_default();
    let schema = &content[media.split(';').next().unwrap_or_default()]["schema"];
    assert!(schema.is_object(), "{called}: {media} is not described");
    if media.starts_with("application/json") {
        check(schema, &answer.json(), "").unwrap_or_else(|why| panic!("{called}\n{why}"));
    }
    if let Some(content) = operation.get("requestBody").filter(|_| answer.status.is_success()) {
        let sent = flotilla_auth::text::decode(sent).expect("text was taken");
        let mut sent: Value = serde_json::from_str(&sent).expect("JSON was taken");
        drop_null(&mut sent);
        let schema = &content["content"]["application/json"]["schema"];
        // The path of a replacement names the record.
        let is_replacement = method == Method::PUT || path.ends_with("/preview");
        for key in resolved(schema)["required"].as_array().into_iter().flatten().filter(|_| is_replacement) {
            if let ("username" | "name", Value::Object(fields)) = (key.as_str().expect("a name"), &mut sent) {
                fields.entry(key.as_str().expect("a name")).or_insert_with(|| "".into());
            }
        }
        check(schema, &sent, "").unwrap_or_else(|why| panic!("{called}\nwas taken, but {why}"));
    }
}

/// The response headers that clients rely on.
const HEADERS: [&str; 6] =
    ["flotilla-log-index", "flotilla-request-id", "etag", "location", "retry-after", "www-authenticate"];

/// Checks that all sent headers are documented, and that a success has all documented headers.
fn headers(response: &Value, answer: &Answer) -> Result<(), String> {
    let described: BTreeSet<String> =
        response["headers"].as_object().into_iter().flatten().map(|(name, _)| name.to_ascii_lowercase()).collect();
    match HEADERS.iter().find(|name| answer.headers.contains_key(**name) && !described.contains(**name)) {
        Some(name) => return Err(format!("the header {name} is not described")),
        None if !answer.status.is_success() => return Ok(()),
        None => {}
    }
    let missing = described.iter().find(|name| !answer.headers.contains_key(name.as_str()));
    missing.map_or(Ok(()), |name| Err(format!("the header {name} is missing")))
}

/// Removes null fields, which count as omitted.
fn drop_null(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| !field.is_null());
            fields.values_mut().for_each(drop_null);
        }
        Value::Array(items) => items.iter_mut().for_each(drop_null),
        _ => {}
    }
}

/// Finds the OpenAPI operation for a request's method and path.
fn operation(method: &Method, path: &str) -> Option<&'static Value> {
    let base = DOCUMENT["servers"][0]["url"].as_str().expect("a server");
    let path = path.split('?').next()?.trim_end_matches('/').strip_prefix(base)?;
    let matches = |template: &str| {
        let (mut parts, mut holes) = (path.split('/'), template.split('/'));
        let alike = holes.by_ref().all(|hole| parts.next().is_some_and(|part| part == hole || hole.starts_with('{')));
        alike && parts.next().is_none()
    };
    let paths = DOCUMENT["paths"].as_object().expect("paths");
    // A literal path takes precedence over a template.
    let found = paths.get(path).or_else(|| paths.iter().find(|(template, _)| matches(template)).map(|(_, item)| item));
    found?.get(method.as_str().to_ascii_lowercase())
}

/// Resolves a `$ref`.
pub fn resolved(schema: &Value) -> &Value {
    match schema.get("$ref").and_then(Value::as_str) {
        Some(name) => {
            let pointer = name.strip_prefix('#').unwrap_or_else(|| panic!("{name}: not of this document"));
            resolved(DOCUMENT.pointer(pointer).unwrap_or_else(|| panic!("{name} leads nowhere")))
        }
        None => schema,
    }
}

/// The JSON Schema keywords that are only annotations, which the validator skips.
const WORDS: [&str; 6] = ["description", "title", "default", "format", "readOnly", "writeOnly"];

pub fn check(schema: &Value, value: &Value, at: &str) -> Result<(), String> {
    let schema = resolved(schema);
    let Value::Object(keywords) = schema else { return Ok(()) };
    for (keyword, said) in keywords {
        let holds = match keyword.as_str() {
            word if WORDS.contains(&word) => true,
            "type" => is_of(said, value),
            "enum" => said.as_array().is_some_and(|all| all.contains(value) || value.is_null()),
            "minimum" => value.as_f64().is_none_or(|number| number >= said.as_f64().expect("a number")),
            "maximum" => value.as_f64().is_none_or(|number| number <= said.as_f64().expect("a number")),
            "minItems" => value.as_array().is_none_or(|all| all.len() as u64 >= said.as_u64().expect("a number")),
            "maxItems" => value.as_array().is_none_or(|all| all.len() as u64 <= said.as_u64().expect("a number")),
            "required" => {
                let missing = |name: &&Value| value.get(name.as_str().expect("a name")).is_none();
                match said.as_array().expect("names").iter().find(missing).filter(|_| value.is_object()) {
                    Some(name) => return Err(format!("{at}/{name} is missing")),
                    None => true,
                }
            }
            "anyOf" | "oneOf" => {
                let tried: Vec<_> = said.as_array().expect("schemas").iter().map(|one| loose(one, value, at)).collect();
                if tried.iter().all(Result::is_err) {
                    return Err(format!("{at}: none of these holds: {tried:?}"));
                }
                true
            }
            "items" => {
                for (n, item) in value.as_array().into_iter().flatten().enumerate() {
                    check(said, item, &format!("{at}/{n}"))?;
                }
                true
            }
            // Both below.
            "properties" | "patternProperties" | "additionalProperties" => true,
            unknown => return Err(format!("{at}: this test does not know the keyword {unknown}")),
        };
        if !holds {
            return Err(format!("{at}: {value} is not as {keyword} {said}"));
        }
    }
    fields(schema, value, at)
}

/// Validates `value` against one branch of an `anyOf` or `oneOf`. Fields that the branch does not declare are left to
/// the enclosing schema.
fn loose(schema: &Value, value: &Value, at: &str) -> Result<(), String> {
    let schema = resolved(schema);
    match (schema.get("properties"), value) {
        (Some(Value::Object(known)), Value::Object(fields)) => {
            let own = fields.iter().filter(|(name, _)| known.contains_key(*name));
            let own = own.map(|(name, field)| (name.clone(), field.clone())).collect();
            // Check only the fields that this alternative declares.
            check(schema, &Value::Object(own), at)
        }
        _ => check(schema, value, at),
    }
}

fn fields(schema: &Value, value: &Value, at: &str) -> Result<(), String> {
    let Value::Object(fields) = value else { return Ok(()) };
    let described = names(schema);
    for (name, field) in fields {
        let at = format!("{at}/{name}");
        if let Some(property) = schema["properties"].get(name) {
            check(property, field, &at)?;
        } else if schema["patternProperties"].get(format!("^{name}$")).is_some() {
            // Whatever it holds.
        } else if let Some(further) = schema.get("additionalProperties").filter(|further| **further != false) {
            check(further, field, &at)?;
        } else if !described.as_ref().is_none_or(|names| names.contains(name)) {
            return Err(format!("{at} is not described"));
        }
    }
    Ok(())
}

/// Returns the fields that a schema or its alternatives declare, or `None` if any field is allowed.
fn names(schema: &Value) -> Option<BTreeSet<String>> {
    let schema = resolved(schema);
    if schema.get("additionalProperties").is_some_and(|further| *further != false) {
        return None;
    }
    let several = ["anyOf", "oneOf"].into_iter().filter_map(|word| schema[word].as_array()).flatten();
    let mut all = BTreeSet::new();
    for one in several {
        all.extend(names(one)?);
    }
    match schema.get("properties").and_then(Value::as_object) {
        Some(own) => all.extend(own.keys().cloned()),
        // Anything may stand there.
        None if all.is_empty() && schema.get("type") == Some(&Value::from("object")) => return None,
        None if schema.get("type").is_none() && schema.get("anyOf").is_none() && schema.get("oneOf").is_none() => {
            return None;
        }
        None => {}
    }
    Some(all)
}

fn is_of(said: &Value, value: &Value) -> bool {
    let is = |name: &Value| match name.as_str().expect("a type") {
        "null" => value.is_null(),
        "boolean" => value.is_boolean(),
        "string" => value.is_string(),
        "array" => value.is_array(),
        "object" => value.is_object(),
        "number" => value.is_number(),
        "integer" => value.is_u64() || value.is_i64(),
        other => panic!("{other} is no type"),
    };
    match said {
        Value::Array(several) => several.iter().any(is),
        one => is(one),
    }
}
