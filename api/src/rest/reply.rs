//! JSON responses and errors, and the headers common to all routes.

use std::num::NonZeroU64;

use axum::Json;
use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use flotilla_model::{LogIndex, RequestId};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::document::{Method, Operation, OperationPart};
use super::extract::QueryParams;
use crate::error::{ApiError, Code};
use crate::service::AppliedChange;
use crate::service::request::request_context;

/// A JSON response. One of its headers gives the Raft log index at which the data was read or written.
pub(crate) struct JsonResponse<T, const STATUS: u16 = 200> {
    body: T,
    headers: HeaderMap,
}

impl<T, const STATUS: u16> JsonResponse<T, STATUS> {
    pub(crate) fn at(index: LogIndex, body: T) -> Self {
        let headers = HeaderMap::from_iter([(LOG_INDEX, HeaderValue::from(index))]);
        JsonResponse { body, headers }
    }

    /// Builds the response to a change, with its log index, request id and warnings.
    pub(crate) fn of(changed: &AppliedChange, body: T) -> Self {
        let mut answer =
            JsonResponse::at(changed.index, body).header(REQUEST_ID, &format_request_id(changed.request_id));
        for warning in request_context::warnings().iter().filter_map(|text| HeaderValue::from_str(text).ok()) {
            answer.headers.append("flotilla-warning", warning);
        }
        answer
    }

    /// Adds the record's revision as `ETag`.
    pub(crate) fn revision(self, revision: LogIndex) -> Self {
        self.header("etag", &format!("\"{revision}\""))
    }

    /// Forbids caching, for a response that holds a secret.
    pub(crate) fn no_store(self) -> Self {
        self.header("cache-control", "no-store")
    }

    pub(crate) fn header(mut self, name: &'static str, text: &str) -> Self {
        if let Ok(text) = HeaderValue::from_str(text) {
            self.headers.insert(name, text);
        }
        self
    }
}

pub(super) const LOG_INDEX: HeaderName = HeaderName::from_static("flotilla-log-index");
const REQUEST_ID: &str = "flotilla-request-id";

impl<T: Serialize, const STATUS: u16> IntoResponse for JsonResponse<T, STATUS> {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(STATUS).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        (status, self.headers, Json(self.body)).into_response()
    }
}

impl<T: JsonSchema, const STATUS: u16> OperationPart for JsonResponse<T, STATUS> {
    fn describe(operation: &mut Operation<'_>) {
        operation.answer::<T>(STATUS, "application/json");
    }
}

/// The response to a change that returns no record.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Message {
    message: String,
    /// Nodes that have not confirmed closing the sessions that this change ends. Even so, these nodes stop
    /// acknowledging the sessions' operations within one lease period.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unconfirmed_nodes: Vec<u64>,
    /// The settings of a dump that were stored but have no effect in this version, by record.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    without_effect: Vec<String>,
    /// After a load: what became of SFTPGo's event rules, and the records that do not work as they did there.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    notes: Vec<String>,
    /// Problems that did not prevent the change.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

impl Message {
    pub(crate) fn new(message: impl Into<String>) -> Message {
        Message {
            message: message.into(),
            unconfirmed_nodes: Vec::new(),
            without_effect: Vec::new(),
            notes: Vec::new(),
            warnings: request_context::warnings(),
        }
    }
}

/// Builds the response to `/loaddata`. It lists the settings that were stored but have no effect in this version.
pub(crate) fn loaded(
    changed: &AppliedChange,
    message: &str,
    without_effect: Vec<String>,
    notes: Vec<String>,
) -> JsonResponse<Message> {
    let mut answer = done(changed, message);
    (answer.body.without_effect, answer.body.notes) = (without_effect, notes);
    answer
}

/// Builds the response to a change that returns no record.
pub(crate) fn done<const STATUS: u16>(
    changed: &AppliedChange,
    message: impl Into<String>,
) -> JsonResponse<Message, STATUS> {
    let unconfirmed_nodes = changed.unconfirmed.iter().map(|node| node.0).collect();
    JsonResponse::of(changed, Message { unconfirmed_nodes, ..Message::new(message) })
}

/// An [`ApiError`] as an HTTP response.
pub(crate) struct ErrorResponse(pub ApiError);

impl From<ApiError> for ErrorResponse {
    fn from(error: ApiError) -> Self {
        ErrorResponse(error)
    }
}

impl IntoResponse for ErrorResponse {
    fn into_response(self) -> Response {
        let error = self.0;
        let (_, status, ..) = error.code.wire_info();
        let body = error_body(&error);
        let status = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let mut response = (status, Json(body)).into_response();
        if matches!(status, StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS) {
            response.headers_mut().insert("retry-after", HeaderValue::from(error.retry_after_s));
        }
        if status == StatusCode::UNAUTHORIZED {
            let schemes = HeaderValue::from_static("Bearer, Basic realm=\"flotilla\"");
            response.headers_mut().insert("www-authenticate", schemes);
        }
        if let Some(id) = error.request_id.and_then(|id| HeaderValue::from_str(&format_request_id(id)).ok()) {
            response.headers_mut().insert(REQUEST_ID, id);
        }
        if let Some(index) = error.log_index {
            response.headers_mut().insert(LOG_INDEX, HeaderValue::from(index));
        }
        response
    }
}

/// An error, with SFTPGo's `message` and `error` fields and machine-readable details.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Error")]
pub(crate) struct ErrorBody {
    message: String,
    error: String,
    #[schemars(extend("enum" = Code::ALL.map(|code| code.wire_info().0)))]
    code: &'static str,
    /// Whether it is certain that the request had no effect and will have none.
    definite: bool,
    /// Whether a retry with the same request id may succeed.
    retryable: bool,
    /// The id of the failed request, a UUIDv7.
    request_id: Option<String>,
    log_index: Option<u64>,
    /// The invalid field of the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    field: Option<String>,
    /// For `events_compacted`, the number of the last discarded event.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u64")]
    compacted_through: Option<u64>,
}

pub(crate) fn error_body(error: &ApiError) -> ErrorBody {
    let (code, status, _, retryable) = error.code.wire_info();
    ErrorBody {
        message: error.message.clone(),
        error: if status == 404 { "Not Found".to_owned() } else { error.message.clone() },
        code,
        definite: error.definite,
        retryable,
        request_id: error.request_id.map(format_request_id),
        log_index: error.log_index,
        field: error.field.clone(),
        compacted_through: error.compacted_through.map(NonZeroU64::get),
    }
}

/// Extracts the `consistency` parameter of a read.
pub(crate) struct ReadOptions {
    pub stale: bool,
}

/// Extracts the request id header, for write requests that do not support `If-Match`.
pub(crate) struct RequestIdHeader {
    pub request_id: Option<RequestId>,
}

/// Extracts the request id and the `If-Match` revision of a change to a record.
pub(crate) struct ChangeHeaders {
    pub request_id: Option<RequestId>,
    pub expected_revision: Option<LogIndex>,
}

impl<S: Send + Sync> FromRequestParts<S> for ReadOptions {
    type Rejection = ErrorResponse;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, ErrorResponse> {
        let QueryParams(ReadQuery { consistency }) = QueryParams::from_request_parts(parts, state).await?;
        match consistency.as_deref() {
            None | Some("linearizable") => Ok(ReadOptions { stale: false }),
            Some("stale") => Ok(ReadOptions { stale: true }),
            Some(other) => {
                Err(ApiError::field("consistency", format_args!("{other:?} is neither linearizable nor stale")).into())
            }
        }
    }
}

impl<S: Sync> FromRequestParts<S> for RequestIdHeader {
    type Rejection = ErrorResponse;

    async fn from_request_parts(parts: &mut Parts, _state: &S) -> Result<Self, ErrorResponse> {
        // Refuse a precondition that cannot be checked, rather than ignore it.
        if expected_revision(&parts.headers)?.is_some() {
            return Err(ErrorResponse(ApiError::invalid(
                "If-Match: the target of this call has no revision: leave it out",
            )));
        }
        Ok(RequestIdHeader { request_id: request_id(&parts.headers)? })
    }
}

impl<S: Sync> FromRequestParts<S> for ChangeHeaders {
    type Rejection = ErrorResponse;

    async fn from_request_parts(parts: &mut Parts, _state: &S) -> Result<Self, ErrorResponse> {
        let (request_id, expected_revision) = (request_id(&parts.headers)?, expected_revision(&parts.headers)?);
        Ok(ChangeHeaders { request_id, expected_revision })
    }
}

#[derive(Deserialize, JsonSchema)]
struct ReadQuery {
    /// `linearizable`, or `stale` to read the node's local state. The response gives that state's log index.
    #[schemars(extend("enum" = ["linearizable", "stale"]))]
    consistency: Option<String>,
}

impl OperationPart for ReadOptions {
    fn describe(operation: &mut Operation<'_>) {
        operation.query::<ReadQuery>();
    }
}

impl OperationPart for RequestIdHeader {
    fn describe(operation: &mut Operation<'_>) {
        let uuid = json!({"type": "string", "format": "uuid"});
        operation.header(
            "Flotilla-Request-Id",
            "A UUIDv7. A retry with this id gets the original response. A different change with it is refused (409, \
             `request_id_reused`). Responses are retained for at least ten minutes from the time in the id. The \
             outcome of an older id may be unknown (409, `request_expired`).",
            uuid,
        );
        let text = json!({"type": "string"});
        operation.header("Idempotency-Key", "An alias of Flotilla-Request-Id. Ignored unless it is a UUIDv7.", text);
        operation.response_header("Flotilla-Request-Id");
    }
}

impl OperationPart for ChangeHeaders {
    fn describe(operation: &mut Operation<'_>) {
        RequestIdHeader::describe(operation);
        let text = json!({"type": "string"});
        operation.header("If-Match", "The record's ETag. The call fails if the revision differs (412).", text);
        if operation.method == Method::Put {
            operation.response_header("ETag");
        }
    }
}

/// Reads `Flotilla-Request-Id`, or else `Idempotency-Key`. The latter is ignored unless it is a UUIDv7.
fn request_id(headers: &HeaderMap) -> Result<Option<RequestId>, ErrorResponse> {
    let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
    let version_7 = |text: &str| uuid::Uuid::try_parse(text).ok().filter(|id| id.get_version_num() == 7);
    if let Some(own) = text(REQUEST_ID) {
        let id = version_7(own).ok_or_else(|| ApiError::invalid("Flotilla-Request-Id: not a UUIDv7"))?;
        return Ok(Some(RequestId(id.as_u128())));
    }
    Ok(text("idempotency-key").and_then(version_7).map(|id| RequestId(id.as_u128())))
}

fn expected_revision(headers: &HeaderMap) -> Result<Option<LogIndex>, ErrorResponse> {
    let Some(value) = headers.get("if-match") else { return Ok(None) };
    let text = value.to_str().unwrap_or_default().trim();
    if text == "*" {
        return Ok(None);
    }
    let number = text.trim_start_matches("W/").trim_matches('"').parse();
    number
        .map(Some)
        .map_err(|_| ErrorResponse(ApiError::new(Code::Invalid, format!("If-Match: {text:?} is not a revision"))))
}

fn format_request_id(id: RequestId) -> String {
    uuid::Uuid::from_u128(id.0).to_string()
}

/// Returns a record's percent-encoded path for the `Location` header.
pub(super) fn location(kind: &str, name: &str) -> String {
    const ENCODED: &percent_encoding::AsciiSet =
        &percent_encoding::NON_ALPHANUMERIC.remove(b'.').remove(b'_').remove(b'@').remove(b'-');
    format!("/api/v2/{kind}/{}", percent_encoding::utf8_percent_encode(name, ENCODED))
}
