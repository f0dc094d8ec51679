//! Tests that the OpenAPI document is public, is consistent, and lists exactly the router's routes.

use std::collections::{BTreeMap, BTreeSet};

use axum::body::Body;
use axum::http::{Method, StatusCode};
use flotilla_api::rest::ROUTES;
use serde_json::{Value, json};

use crate::document::{DOCUMENT, check, resolved};
use crate::fixture::Server;

const METHODS: [&str; 5] = ["GET", "POST", "PUT", "DELETE", "PATCH"];

/// Returns the HTTP methods that the OpenAPI document lists for each path.
fn described() -> BTreeMap<String, BTreeSet<String>> {
    let methods = |item: &Value| item.as_object().expect("operations").keys().map(|name| name.to_uppercase()).collect();
    let paths = DOCUMENT["paths"].as_object().expect("paths");
    paths.iter().map(|(path, item)| (path.clone(), methods(item))).collect()
}

fn operations() -> impl Iterator<Item = (&'static String, &'static String, &'static Value)> {
    let paths = DOCUMENT["paths"].as_object().expect("paths").iter();
    paths.flat_map(|(path, item)| {
        item.as_object().expect("operations").iter().map(move |(method, operation)| (path, method, operation))
    })
}

#[test]
fn every_route_of_the_table_is_described_and_nothing_else_but_the_document() {
    let mut table: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (method, path, _) in ROUTES.iter() {
        table.entry((*path).to_owned()).or_default().insert((*method).to_owned());
    }
    table.entry("/openapi.json".to_owned()).or_default().insert("GET".to_owned());
    assert_eq!(described(), table);
}

#[tokio::test]
async fn the_router_knows_the_methods_that_are_described_and_no_others() {
    let server = Server::start().await;
    for (path, methods) in described() {
        let asked: String = path
            .split('/')
            .map(|part| if part.starts_with('{') { "nobody" } else { part })
            .collect::<Vec<_>>()
            .join("/");
        for method in METHODS {
            let answer = server.call(method.parse().expect("a method"), &asked, &[], Body::empty()).await;
            let known = answer.status != StatusCode::METHOD_NOT_ALLOWED;
            assert_eq!(known, methods.contains(method), "{method} {path}: {}", answer.status);
            assert!(!answer.text.contains("no such route"), "{method} {path}");
        }
    }
}

#[tokio::test]
async fn anybody_may_read_the_document_and_it_says_who_may_call_what() {
    let server = Server::start().await;
    let served = server.bare(Method::GET, "/api/v2/openapi.json", &[], Body::empty()).await;
    assert_eq!((served.status, served.header("content-type")), (StatusCode::OK, "application/json"));
    assert_eq!(served.json(), *DOCUMENT);
    let users = &DOCUMENT["paths"]["/users"];
    assert_eq!(users["post"]["description"], "Permission: add_users.");
    assert_eq!(DOCUMENT["paths"]["/token"]["get"]["security"], json!([{"password": []}]));
    assert_eq!(DOCUMENT["paths"]["/openapi.json"]["get"]["security"], json!([]));
}

#[test]
fn the_document_is_sound() {
    assert_eq!(DOCUMENT["openapi"], "3.1.1");
    let mut ids = BTreeSet::new();
    for (path, method, operation) in operations() {
        let called = format!("{method} {path}");
        assert!(ids.insert(operation["operationId"].as_str().expect("an id")), "{called}: the id is taken");
        let no_parameters = Vec::new();
        let parameters = operation["parameters"].as_array().unwrap_or(&no_parameters);
        let of = |place: &str| -> Vec<&str> {
            let there = parameters.iter().filter(|one| one["in"] == place);
            there.map(|one| one["name"].as_str().expect("a name")).collect()
        };
        let holes: Vec<&str> = path.split('/').filter_map(|part| part.strip_prefix('{')?.strip_suffix('}')).collect();
        assert_eq!(of("path"), holes, "{called}");
        let unique: BTreeSet<_> = parameters.iter().map(|one| (one["in"].as_str(), one["name"].as_str())).collect();
        assert_eq!(unique.len(), parameters.len(), "{called}: a parameter is named twice");
        let answers = operation["responses"].as_object().expect("answers");
        assert!(answers.keys().any(|status| status.starts_with('2')), "{called}: no success");
        assert!(answers.contains_key("default"), "{called}: no error");
        for scheme in operation["security"].as_array().into_iter().flatten().filter_map(Value::as_object) {
            assert!(scheme.keys().all(|name| DOCUMENT["components"]["securitySchemes"][name].is_object()), "{called}");
        }
    }
    refs(&DOCUMENT, &mut |holder| assert!(resolved(holder).is_object(), "{holder}"));
}

/// The OpenAPI document must avoid constructs that break client generators, such as unsigned formats and null defaults.
#[test]
fn the_document_says_nothing_that_generators_do_not_know() {
    let formats = BTreeSet::from(["binary", "double", "int32", "int64", "uuid"]);
    each(&DOCUMENT, &mut |schema| {
        if let Some(format) = schema["format"].as_str() {
            assert!(formats.contains(format), "{schema}");
        }
        let is_array =
            schema["type"] == "array" || schema["type"].as_array().is_some_and(|all| all.contains(&json!("array")));
        assert!(!is_array || schema["items"].is_object(), "{schema}");
        assert!(schema.get("default").is_none_or(|default| !default.is_null()), "{schema}");
    });
    for (name, schema) in DOCUMENT["components"]["schemas"].as_object().expect("schemas") {
        let fields = &schema["properties"];
        let is_needed = schema["required"].as_array().is_some_and(|all| all.contains(&json!("password")));
        let collide = fields.get("password").is_some() && fields.get("has_password").is_some();
        assert!(!collide || is_needed, "{name}: in Go an optional password has a method HasPassword");
        if name.ends_with("Input") {
            each(schema, &mut |part| {
                assert!(part.get("type").is_none_or(|kind| !kind.to_string().contains("null")), "{name}: {part}")
            });
        }
    }
    let of = |name: &str| DOCUMENT["components"]["schemas"][name]["required"].clone();
    assert_eq!((of("UserInput"), of("GroupInput")), (json!(["username", "permissions"]), json!(["name"])));
}

/// Calls `see` on every JSON object in `value`, recursively. For maps such as `properties`, whose keys are not schema
/// keywords, it visits only the values.
fn each(value: &Value, see: &mut impl FnMut(&Value)) {
    if let Value::Object(fields) = value {
        see(value);
        for (name, field) in fields {
            match (name.as_str(), field) {
                ("properties" | "patternProperties" | "headers", Value::Object(named)) => {
                    named.values().for_each(|one| each(one, see));
                }
                _ => each(field, see),
            }
        }
    }
    value.as_array().into_iter().flatten().for_each(|item| each(item, see));
}

/// A misspelled query parameter gets a 400 that names it, while SFTPGo's extra parameters are accepted.
///
/// If a misspelled filter were ignored, a script that deletes the listed rows would delete all of them.
#[tokio::test]
async fn an_unknown_parameter_is_refused_by_name_on_every_route_and_sftpgos_are_not() {
    let server = Server::start().await;
    server.add("erin").await;
    for (path, method, _) in operations().filter(|(path, ..)| !["/openapi.json", "/token"].contains(&path.as_str())) {
        let asked: Vec<_> = path.split('/').map(|part| if part.starts_with('{') { "erin" } else { part }).collect();
        let verb: Method = method.to_uppercase().parse().expect("a method");
        let answer = server.call(verb, &format!("{}?limt=1", asked.join("/")), &[], Body::empty()).await;
        let error = answer.json();
        assert_eq!(
            (answer.status, &error["field"]),
            (StatusCode::BAD_REQUEST, &json!("limt")),
            "{method} {path}: {error}"
        );
    }
    for path in ["/users?confidential_data=1", "/users/erin?confidential_data=0", "/dumpdata?output-data=1&indent=1"] {
        assert_eq!(server.get(path).await.status, StatusCode::OK, "{path}");
    }
    let refused = server.get("/groups?limit=1&role=east").await.json();
    assert_eq!(
        refused["message"],
        "role: this route has no such parameter; it accepts consistency, after, offset, limit, order"
    );
    assert_eq!(server.get("/users/erin").await.status, StatusCode::OK, "nothing was done");
}

/// Visits every object with a `$ref`.
fn refs(value: &Value, see: &mut impl FnMut(&Value)) {
    match value {
        Value::Object(fields) => {
            if fields.contains_key("$ref") {
                see(value);
            }
            fields.values().for_each(|field| refs(field, see));
        }
        Value::Array(items) => items.iter().for_each(|item| refs(item, see)),
        _ => {}
    }
}

/// The tests' own schema validator must reject wrong types, invalid values, and unknown or missing fields.
#[test]
fn what_is_not_as_described_is_found() {
    let schema = json!({"$ref": "#/components/schemas/Error"});
    let error = json!({
        "message": "", "error": "", "code": "invalid", "definite": true, "retryable": false, "request_id": null,
        "log_index": 7,
    });
    assert_eq!(check(&schema, &error, ""), Ok(()));
    let with = |name: &str, value: Value| {
        let mut changed = error.clone();
        changed[name] = value;
        check(&schema, &changed, "")
    };
    assert!(with("definite", json!("yes")).is_err(), "another type");
    assert!(with("code", json!("surprise")).is_err(), "another word");
    assert!(with("log_index", json!(-1)).is_err(), "below its least");
    assert!(with("hint", json!("try again")).is_err(), "not described");
    let mut shorter = error.clone();
    shorter.as_object_mut().expect("an object").remove("message");
    assert!(check(&schema, &shorter, "").is_err(), "missing");
    let roles = json!({"type": "array", "items": {"$ref": "#/components/schemas/Role"}});
    assert!(check(&roles, &json!([{"name": 5}]), "").is_err(), "within a list");
}

/// Each route honors `consistency`, `Flotilla-Request-Id` and `If-Match` exactly where the OpenAPI document lists them.
/// A write that does not support `If-Match` refuses it instead of ignoring it.
#[tokio::test]
async fn headers_and_parameters_are_taken_where_the_document_says_so_and_nowhere_else() {
    let server = Server::start().await;
    let mut seen = BTreeMap::new();
    for (path, method, operation) in operations().filter(|(path, ..)| *path != "/openapi.json") {
        let says = |name: &str| {
            operation["parameters"].as_array().is_some_and(|all| all.iter().any(|one| one["name"] == name))
        };
        let filled: Vec<_> = path.split('/').map(|part| if part.starts_with('{') { "1-2-3" } else { part }).collect();
        let asked = filled.join("/");
        let call = async |query: &str, headers: &[(&str, &str)]| {
            let verb: Method = method.to_uppercase().parse().expect("a method");
            // A login checks the password first.
            let answer = server.call(verb, &format!("{asked}{query}"), headers, Body::empty()).await;
            (answer.status, answer.text)
        };
        if path == "/token" {
            assert!(says("Flotilla-Request-Id") && !says("consistency") && !says("If-Match"), "{operation}");
            continue;
        }
        let refused = |(status, text): &(StatusCode, String), word: &str| {
            *status == StatusCode::BAD_REQUEST && text.contains(word)
        };
        let odd = call("?consistency=odd", &[]).await;
        assert!(refused(&odd, "consistency"), "{method} {path}: {odd:?}");
        assert_eq!(odd.1.contains("linearizable"), says("consistency"), "{method} {path}: {odd:?}");
        let odd = call("", &[("flotilla-request-id", "odd")]).await;
        assert_eq!(refused(&odd, "Request-Id"), says("Flotilla-Request-Id"), "{method} {path}: {odd:?}");
        // `If-Match` is checked or refused. Only reads and unsupported routes may ignore it.
        let odd = call("", &[("if-match", "odd")]).await;
        assert_eq!(refused(&odd, "If-Match"), says("Flotilla-Request-Id"), "{method} {path}: {odd:?}");
        let old = call("", &[("if-match", "\"1\"")]).await;
        let unconditional = says("Flotilla-Request-Id") && !says("If-Match");
        assert_eq!(refused(&old, "If-Match"), unconditional, "{method} {path}: {old:?}");
        for name in ["consistency", "Flotilla-Request-Id", "If-Match"] {
            *seen.entry(name).or_insert(0) += u32::from(says(name));
        }
    }
    assert!(seen.values().all(|count| *count >= 10), "{seen:?}");
}
