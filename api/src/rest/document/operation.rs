//! Derives an OpenAPI operation from the types of a route's handler.

use axum::Extension;
use axum::extract::{Path, State};
use axum::http::HeaderMap;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Map, Value, json};

use super::{Method, fields};

/// A builder for an OpenAPI operation.
pub(crate) struct Operation<'a> {
    pub(crate) method: Method,
    parameters: Vec<Value>,
    /// The headers of successful responses.
    headers: Vec<&'static str>,
    body: Option<Value>,
    answers: Map<String, Value>,
    security: Option<Value>,
    request_schemas: &'a mut SchemaGenerator,
    response_schemas: &'a mut SchemaGenerator,
}

/// An argument or return type of a handler that can describe itself in OpenAPI.
pub(crate) trait OperationPart {
    /// Adds this type's parameters or responses to the operation. The default adds nothing.
    fn describe(_operation: &mut Operation<'_>) {}
}

/// A route handler whose OpenAPI description can be derived from its argument and return types.
pub(crate) trait DocumentedHandler<Parts> {
    fn describe(operation: &mut Operation<'_>);
}

macro_rules! documented {
    ($($part:ident),+) => {
        impl<F, A, R, $($part),+> DocumentedHandler<($($part,)+)> for F
        where
            F: Fn($($part),+) -> A,
            A: Future<Output = R>,
            R: OperationPart,
            $($part: OperationPart),+
        {
            fn describe(operation: &mut Operation<'_>) {
                $($part::describe(operation);)+
                R::describe(operation);
            }
        }
    };
}

documented!(P1);
documented!(P1, P2);
documented!(P1, P2, P3);
documented!(P1, P2, P3, P4);
documented!(P1, P2, P3, P4, P5);
documented!(P1, P2, P3, P4, P5, P6);
documented!(P1, P2, P3, P4, P5, P6, P7);

impl<T> OperationPart for State<T> {}
impl<T> OperationPart for Extension<T> {}
/// Adds nothing, because path parameters are derived from the route's path.
impl<T> OperationPart for Path<T> {}
impl OperationPart for HeaderMap {}

impl<T: OperationPart, E> OperationPart for Result<T, E> {
    fn describe(operation: &mut Operation<'_>) {
        T::describe(operation);
    }
}

impl<'a> Operation<'a> {
    pub(super) fn new(
        method: Method,
        request_schemas: &'a mut SchemaGenerator,
        response_schemas: &'a mut SchemaGenerator,
    ) -> Operation<'a> {
        let (parameters, body, answers, security) = Default::default();
        let headers = vec!["Flotilla-Log-Index"];
        Operation { method, parameters, headers, body, answers, security, request_schemas, response_schemas }
    }

    /// Adds an optional request header.
    pub(crate) fn header(&mut self, name: &str, description: &str, schema: Value) {
        let header = json!({"name": name, "in": "header", "description": description, "schema": schema});
        self.parameters.push(header);
    }

    /// Adds a header to every successful response.
    pub(crate) fn response_header(&mut self, name: &'static str) {
        self.headers.push(name);
    }

    /// Adds each field of `T` as a query parameter.
    pub(crate) fn query<T: JsonSchema>(&mut self) {
        for (name, mut schema, required) in fields::<T>() {
            let mut parameter = json!({"name": name, "in": "query", "required": required});
            if let Some(description) = schema.as_object_mut().and_then(|schema| schema.remove("description")) {
                parameter["description"] = description;
            }
            parameter["schema"] = schema;
            self.parameters.push(parameter);
        }
    }

    /// Sets the required request body.
    pub(crate) fn body<T: JsonSchema>(&mut self) {
        let schema = schema::<T>(self.request_schemas);
        self.body = Some(json!({"required": true, "content": {"application/json": {"schema": schema}}}));
    }

    /// Documents a successful response with a body of type `T`. Repeated calls for one status add media types.
    ///
    /// It also documents the `Location` header for status 201, and `ETag` if `T` has a `revision` field.
    pub(crate) fn answer<T: JsonSchema>(&mut self, status: u16, media: &str) {
        let schema = schema::<T>(self.response_schemas);
        let name = schema.get("$ref").and_then(Value::as_str).and_then(|name| name.rsplit('/').next());
        if name.is_some_and(|name| self.response_schemas.definitions()[name]["properties"].get("revision").is_some()) {
            self.response_header("ETag");
        }
        if status == 201 {
            self.response_header("Location");
        }
        let (code, phrase) = match axum::http::StatusCode::from_u16(status) {
            Ok(code) => (code.as_str().to_owned(), code.canonical_reason().unwrap_or("Success")),
            Err(_) => (status.to_string(), "Success"),
        };
        let answer = self.answers.entry(code).or_insert_with(|| json!({"description": phrase, "content": {}}));
        answer["content"][media] = json!({"schema": schema});
    }

    /// Marks the operation as accepting only password authentication.
    pub(crate) fn by_password(&mut self) {
        self.security = Some(json!([{"password": []}]));
    }

    pub(super) fn finish(self, path: &str, summary: &str, permission: Option<String>) -> Value {
        let mut parameters: Vec<Value> = path_parameters(path)
            .map(|name| json!({"name": name, "in": "path", "required": true, "schema": {"type": "string"}}))
            .collect();
        parameters.extend(self.parameters);
        let mut answers = self.answers;
        for answer in answers.values_mut() {
            answer["headers"] = headers(self.headers.iter().copied());
        }
        answers.insert("default".into(), json!({"$ref": "#/components/responses/Error"}));
        let words = path.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
        let id = words.fold(self.method.name().to_ascii_lowercase(), |id, word| format!("{id}_{word}"));
        let tag = path.split('/').nth(1).unwrap_or_default();
        let mut operation = json!({"operationId": id, "tags": [tag], "summary": summary});
        if let Some(permission) = permission {
            operation["description"] = json!(permission);
        }
        if !parameters.is_empty() {
            operation["parameters"] = json!(parameters);
        }
        if let Some(body) = self.body {
            operation["requestBody"] = body;
        }
        operation["responses"] = Value::Object(answers);
        if let Some(security) = self.security {
            operation["security"] = security;
        }
        operation
    }
}

/// Returns the JSON schema of `T`, with the generator's transforms applied. `SchemaGenerator::subschema_for` alone does
/// not transform a schema that it inlines.
fn schema<T: JsonSchema>(generator: &mut SchemaGenerator) -> Schema {
    let mut schema = generator.subschema_for::<T>();
    generator.transforms_mut().for_each(|transform| transform.transform(&mut schema));
    schema
}

/// Returns references to headers defined in the document's components.
pub(super) fn headers(names: impl IntoIterator<Item = &'static str>) -> Value {
    let described = |name: &str| json!({"$ref": format!("#/components/headers/{name}")});
    names.into_iter().map(|name| (name.to_owned(), described(name))).collect::<Map<_, _>>().into()
}

/// Returns the names of a path's `{parameters}`.
fn path_parameters(path: &str) -> impl Iterator<Item = &str> {
    path.split('/').filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'))
}
