//! Builds the router and the OpenAPI document from one list of routes. Each route's parameters and responses are
//! derived from its handler's types.

mod operation;
mod simplify;

use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::handler::Handler;
use axum::middleware::{Next, from_fn};
use axum::routing::{MethodFilter, MethodRouter, on};
use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use schemars::{JsonSchema, SchemaGenerator};
use serde_json::{Map, Value, json};

pub(crate) use self::operation::{DocumentedHandler, Operation, OperationPart};
use super::extract::{RouteParameters, reject_unknown_parameters};
use super::reply::ErrorBody;
use crate::access;
use crate::error::Code;
use crate::service::Service;

/// A router together with the OpenAPI description of its routes.
pub(crate) struct Routes {
    router: Router<Arc<Service>>,
    pub verbs: Vec<(&'static str, String, access::Verb)>,
    paths: Map<String, Value>,
    /// The schemas of request bodies. Responses have a separate generator, because a type may have different schemas as
    /// input and as output.
    request_schemas: SchemaGenerator,
    response_schemas: SchemaGenerator,
}

/// The HTTP method of a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Method {
    Get,
    Post,
    Put,
    Delete,
}

impl Method {
    fn name(self) -> &'static str {
        match self {
            Method::Get => "GET",
            Method::Post => "POST",
            Method::Put => "PUT",
            Method::Delete => "DELETE",
        }
    }

    fn filter(self) -> MethodFilter {
        match self {
            Method::Get => MethodFilter::GET,
            Method::Post => MethodFilter::POST,
            Method::Put => MethodFilter::PUT,
            Method::Delete => MethodFilter::DELETE,
        }
    }
}

const SCHEMAS: &str = "/components/schemas";

fn settings() -> SchemaSettings {
    SchemaSettings::draft2020_12()
        .with(|settings| {
            settings.definitions_path = SCHEMAS.into();
            settings.meta_schema = None;
        })
        .with_transform(RecursiveTransform(simplify::simplify_schema))
}

fn request_settings() -> SchemaSettings {
    settings().for_deserialize().with_transform(RecursiveTransform(simplify::remove_null_type))
}

impl Routes {
    pub(crate) fn new() -> Routes {
        Routes {
            router: Router::new(),
            verbs: Vec::new(),
            paths: Map::new(),
            request_schemas: request_settings().into_generator(),
            response_schemas: settings().for_serialize().into_generator(),
        }
    }

    /// Adds a route at `path`, relative to the base path. The route refuses undocumented query parameters.
    pub(crate) fn route<H, A, D>(
        self,
        method: Method,
        path: &str,
        verb: access::Verb,
        summary: &str,
        handler: H,
    ) -> Routes
    where
        H: Handler<A, Arc<Service>> + DocumentedHandler<D>,
        A: 'static,
    {
        self.add_route(method, path, verb, summary, <H as DocumentedHandler<D>>::describe, on(method.filter(), handler))
    }

    /// The part of [`Routes::route`] that is compiled once, and not for each handler.
    fn add_route(
        mut self,
        method: Method,
        path: &str,
        verb: access::Verb,
        summary: &str,
        describe: fn(&mut Operation<'_>),
        handler: MethodRouter<Arc<Service>>,
    ) -> Routes {
        let mut operation = Operation::new(method, &mut self.request_schemas, &mut self.response_schemas);
        describe(&mut operation);
        let body = operation.finish(path, summary, Some(permission(verb)));
        self.verbs.push((method.name(), path.to_owned(), verb));
        let known = Arc::new(RouteParameters { parameters: parameters(&body), ignored: ignored_parameter(path) });
        let judged =
            from_fn(move |request: Request, next: Next| reject_unknown_parameters(Arc::clone(&known), request, next));
        self.add(method, path, body);
        Routes { router: self.router.route(path, handler.route_layer(judged)), ..self }
    }

    fn add(&mut self, method: Method, path: &str, operation: Value) {
        let entry = self.paths.entry(path).or_insert_with(|| json!({}));
        entry[method.name().to_ascii_lowercase()] = operation;
    }

    pub(crate) fn router(self) -> Router<Arc<Service>> {
        self.router
    }

    /// Builds the OpenAPI document. `own` is the path at which the document itself is served without authentication,
    /// relative to `base`.
    pub(crate) fn document(mut self, base: &str, own: &str) -> Value {
        let mut operation = Operation::new(Method::Get, &mut self.request_schemas, &mut self.response_schemas);
        operation.answer::<Map<String, Value>>(200, "application/json");
        let mut body = operation.finish(own, "This document", None);
        body["security"] = json!([]);
        self.add(Method::Get, own, body);
        let error = self.response_schemas.subschema_for::<ErrorBody>();
        let schemas = merged(self.request_schemas.take_definitions(true), self.response_schemas.take_definitions(true));
        json!({
            "openapi": "3.1.1",
            "info": {
                "title": "Flotilla",
                "summary": "Administration of an SFTP cluster",
                "description": ABOUT,
                "version": env!("CARGO_PKG_VERSION"),
                "license": {"name": "Apache License 2.0", "identifier": "Apache-2.0"},
            },
            "servers": [{"url": base}],
            "security": [{"token": []}, {"api_key": []}, {"certificate": []}],
            "paths": self.paths,
            "components": {
                "schemas": schemas,
                "responses": {"Error": {
                    "description": errors(),
                    "headers": operation::headers(["Flotilla-Log-Index", "Flotilla-Request-Id", "Retry-After", "WWW-Authenticate"]),
                    "content": {"application/json": {"schema": error}},
                }},
                "headers": {
                    "Flotilla-Log-Index": header("The log index at which the response is valid.", "integer"),
                    "Flotilla-Request-Id": header("The id that deduplicates the change.", "string"),
                    "ETag": header("The record's revision, for If-Match.", "string"),
                    "Location": header("The path of the new record.", "string"),
                    "Retry-After": header("The seconds to wait before a retry (429, 503).", "integer"),
                    "WWW-Authenticate": header("The accepted authentication schemes (401).", "string"),
                },
                "securitySchemes": {
                    "token": {"type": "http", "scheme": "bearer"},
                    "password": {"type": "http", "scheme": "basic", "description": "An admin's name and password. Only for getting a token. A one-time code goes in X-SFTPGO-OTP."},
                    "api_key": {"type": "apiKey", "in": "header", "name": "X-SFTPGO-API-KEY", "description": "ID.KEY, or ID.KEY.ADMIN for a key that names no admin."},
                    "certificate": {"type": "mutualTLS", "description": "A client certificate, if enabled. Its common name selects an admin, or else a token."},
                },
            },
        })
    }
}

fn header(description: &str, kind: &str) -> Value {
    json!({"description": description, "schema": {"type": kind}})
}

/// Returns the names of an operation's query parameters.
fn parameters(operation: &Value) -> Vec<String> {
    let all = operation["parameters"].as_array().into_iter().flatten().filter(|one| one["in"] == "query");
    all.filter_map(|one| one["name"].as_str().map(str::to_owned)).collect()
}

/// Returns the query parameter that a route accepts and ignores, because SFTPGo's clients may send it.
fn ignored_parameter(path: &str) -> Option<&'static str> {
    Some(match path {
        "/users" | "/users/{username}" | "/groups" | "/groups/{name}" | "/folders" | "/folders/{name}" => {
            "confidential_data"
        }
        "/admins" | "/admins/{username}" => "confidential_data",
        "/connections/{id}" => "node",
        "/dumpdata" => "indent",
        "/quotas/users/{username}/usage" => "mode",
        _ => return None,
    })
}

const ABOUT: &str = "Records have SFTPGo's names and shapes where the concept is the same. Any node answers. Reads are linearizable \
    unless `consistency=stale` is requested. A change is applied once per `Flotilla-Request-Id`; `If-Match` makes it conditional \
    on the record's revision, which reads show as `ETag`. A field that is null counts as left out. Unknown fields and unknown \
    parameters are refused by name.";

/// Returns the OpenAPI text that names the permission required for `verb`.
fn permission(verb: access::Verb) -> String {
    match verb.permission() {
        Some("*") => "Permission: * (all).".to_owned(),
        Some(name) if verb.is_part_of_editing() => format!("Permission: {name}. edit_users includes it."),
        Some(name) => format!("Permission: {name}."),
        None if verb == access::Verb::Login => "An admin's name and password.".to_owned(),
        None => "Any valid token.".to_owned(),
    }
}

/// Describes the error codes, which are the same for all routes.
fn errors() -> String {
    let row = |code: &Code| {
        let (name, status, _, retryable) = code.wire_info();
        format!("{status} {name}{}", if retryable { " (a retry may succeed)" } else { "" })
    };
    format!("An error: {}.", Code::ALL.iter().map(row).collect::<Vec<_>>().join(", "))
}

/// Merges the request and response schemas. Panics if two different schemas have the same name.
fn merged(mut request_schemas: Map<String, Value>, response_schemas: Map<String, Value>) -> Map<String, Value> {
    for (name, schema) in response_schemas {
        if let Some(other) = request_schemas.insert(name.clone(), schema.clone()) {
            assert_eq!(other, schema, "two schemas are called {name}");
        }
    }
    request_schemas
}

/// Returns each field of `T` with its inlined schema and whether it is required.
pub(crate) fn fields<T: JsonSchema>() -> Vec<(String, Value, bool)> {
    let settings = request_settings().with(|settings| settings.inline_subschemas = true);
    let schema = settings.into_generator().into_root_schema_for::<T>().to_value();
    let required = |name: &str| schema["required"].as_array().is_some_and(|all| all.iter().any(|one| one == name));
    let properties = schema["properties"].as_object().cloned().unwrap_or_default();
    properties.into_iter().map(|(name, field)| (name.clone(), field, required(&name))).collect()
}
