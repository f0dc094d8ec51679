//! Parses JSON bodies. An error names the invalid field.

use serde::de::DeserializeOwned;
use serde_json::Value;

use super::known::OUTPUT_ONLY;
use crate::error::ApiError;
use crate::service::request::request_context;

/// A type that can be parsed from a JSON request body.
pub(crate) trait FromJsonBody: Sized {
    /// The maximum body size, in bytes.
    const MAX_BYTES: usize = 1 << 20;

    fn from_json(body: Value) -> Result<Self, ApiError>;
}

/// Parses a request's body, and adds it to the hash that identifies the request across retries.
pub(crate) fn parse_body<T: FromJsonBody>(bytes: &[u8]) -> Result<T, ApiError> {
    let body = value(bytes)?;
    // serde would accept an array as the fields in order.
    if !body.is_object() {
        return Err(ApiError::invalid("body: not a JSON object"));
    }
    request_context::with_json(&body, &OUTPUT_ONLY);
    T::from_json(body)
}

/// Parses a body as JSON. UTF-16 is accepted too, because clients often send a file in its editor's encoding.
fn value(bytes: &[u8]) -> Result<Value, ApiError> {
    let text = flotilla_auth::text::decode(bytes).map_err(|error| ApiError::invalid(format!("body: {error}")))?;
    serde_json::from_str(&text).map_err(|error| ApiError::invalid(format!("body: {error}")))
}

/// Deserializes a body. The error names the invalid field.
pub(crate) fn deserialize_body<T: DeserializeOwned>(body: Value) -> Result<T, ApiError> {
    serde_path_to_error::deserialize(body).map_err(|error| match error.path().to_string() {
        path if path == "." => ApiError::invalid(format!("body: {}", error.inner())),
        path => ApiError::field(path, error.inner()),
    })
}
