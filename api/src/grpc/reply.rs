//! Converts errors to gRPC statuses with typed details, and handles the fields common to all calls.

use std::collections::HashMap;
use std::time::Duration;

use flotilla_model::RequestId;
use flotilla_proto::admin::v1;
use tonic::{Request, Response, Status};
use tonic_types::{ErrorDetails, StatusExt};

use super::digest::DigestFilter;
use crate::error::{ApiError, Code};
use crate::requests;
use crate::service::request::checks::PasswordKind;
use crate::service::request::request_context;
use crate::service::{AppliedChange, Caller};

const DOMAIN: &str = "flotilla";

impl From<ApiError> for Status {
    fn from(error: ApiError) -> Status {
        let (name, _, code, retryable) = error.code.wire_info();
        let mut facts = HashMap::from([
            ("definite".to_owned(), error.definite.to_string()),
            ("retryable".to_owned(), retryable.to_string()),
        ]);
        facts.extend(error.request_id.map(|id| ("request_id".to_owned(), format_request_id(id))));
        facts.extend(error.log_index.map(|index| ("log_index".to_owned(), index.to_string())));
        facts.extend(error.compacted_through.map(|through| ("compacted_through".to_owned(), through.to_string())));
        let mut details = ErrorDetails::with_error_info(name.to_uppercase(), DOMAIN, facts);
        if let Some(field) = &error.field {
            let why = error.message.strip_prefix(field.as_str()).and_then(|rest| rest.strip_prefix(": "));
            details.add_bad_request_violation(field, why.unwrap_or(&error.message));
        }
        if retryable {
            details.set_retry_info(Some(Duration::from_secs(error.retry_after_s.into())));
        }
        Status::with_error_details(code, error.message, details)
    }
}

/// Rewrites tonic's own errors for oversized or malformed messages with this API's codes and details.
pub(super) async fn map_tonic_errors(response: http::Response<axum::body::Body>) -> http::Response<axum::body::Body> {
    let refused = Status::from_header_map(response.headers()).filter(|status| status.details().is_empty());
    let error = match refused.as_ref().map(Status::code) {
        Some(tonic::Code::OutOfRange) => {
            ApiError::new(Code::TooLarge, format!("the message is longer than {} MiB", super::MAX_MESSAGE >> 20))
        }
        Some(tonic::Code::Internal) => ApiError::invalid("the message cannot be decoded as this call's request type"),
        _ => return response,
    };
    Status::from(error).into_http()
}

/// Returns the token that requests the page after the row with the key `last`. It holds the key, not an offset, so no
/// row is missed or repeated when the list changes.
pub(super) fn page_token(list: &str, last: impl std::fmt::Display) -> String {
    format!("{list}:{last}")
}

/// Parses a page token into the key after which the page begins. `read` parses a key of this list.
pub(super) fn page_after<T, E>(
    list: &str,
    token: &str,
    read: impl Fn(&str) -> Result<T, E>,
) -> Result<Option<T>, ApiError> {
    let last = match token.split_once(':') {
        None if token.is_empty() => return Ok(None),
        None => return Err(ApiError::field("page_token", "not a valid page token")),
        Some((of, last)) if of == list => last,
        Some((of, _)) => {
            return Err(ApiError::field("page_token", format_args!("it belongs to a list of {of}, not of {list}")));
        }
    };
    read(last).map(Some).map_err(|_| ApiError::field("page_token", "not a valid page token"))
}

/// Returns the authenticated caller. Also stores the message in the request context, where it is hashed to detect a
/// reused request id.
///
/// Authentication runs before every call, so a missing caller is an internal error.
pub(super) fn caller<T: prost::Message>(request: &Request<T>) -> Result<Caller, ApiError> {
    caller_of(request.extensions(), &request.get_ref().encode_to_vec())
}

/// The part of [`caller`] that is compiled once, and not for each message.
fn caller_of(extensions: &tonic::Extensions, message: &[u8]) -> Result<Caller, ApiError> {
    let digest_filter = extensions.get::<DigestFilter>().cloned().unwrap_or_default();
    request_context::with_message(digest_filter.digest_input(message));
    let found = extensions.get::<Caller>().cloned();
    found.ok_or_else(|| ApiError::new(Code::Internal, "the call was not authenticated"))
}

/// Parses a request id. An empty text gives `None`, and the service then generates an id.
pub(super) fn request_id(text: &str) -> Result<Option<RequestId>, ApiError> {
    if text.is_empty() {
        return Ok(None);
    }
    let id = uuid::Uuid::try_parse(text).ok().filter(|id| id.get_version_num() == 7);
    let id = id.ok_or_else(|| ApiError::field("request_id", "not a UUIDv7"))?;
    Ok(Some(RequestId(id.as_u128())))
}

pub(super) fn is_stale(consistency: i32) -> Result<bool, ApiError> {
    match v1::Consistency::try_from(consistency) {
        Ok(v1::Consistency::Unspecified) => Ok(false),
        Ok(v1::Consistency::Stale) => Ok(true),
        Err(_) => Err(ApiError::field("consistency", format_args!("{consistency} is unknown"))),
    }
}

pub(super) fn password_kind(kind: i32) -> Result<PasswordKind, ApiError> {
    match v1::PasswordKind::try_from(kind) {
        Ok(v1::PasswordKind::Unspecified) => Ok(PasswordKind::Auto),
        Ok(v1::PasswordKind::Clear) => Ok(PasswordKind::Clear),
        Ok(v1::PasswordKind::Hash) => Ok(PasswordKind::Hash),
        Err(_) => Err(ApiError::field("password_kind", format_args!("{kind} is unknown"))),
    }
}

/// Converts a gRPC `UserStatus` to 0 (disabled) or 1 (enabled), or to `None` if it is unspecified.
pub(super) fn status(status: i32) -> Result<Option<u32>, ApiError> {
    match v1::UserStatus::try_from(status) {
        Ok(v1::UserStatus::Unspecified) => Ok(None),
        Ok(v1::UserStatus::Enabled) => Ok(Some(1)),
        Ok(v1::UserStatus::Disabled) => Ok(Some(0)),
        Err(_) => Err(ApiError::field("status", format_args!("{status} is unknown"))),
    }
}

/// Validates a page size. 0 selects the default.
pub(super) fn page_size(asked: u32) -> Result<usize, ApiError> {
    match asked {
        0 => Ok(100),
        1..=1000 => Ok(asked as usize),
        more => Err(ApiError::field("page_size", format_args!("{more} is more than 1000"))),
    }
}

pub(super) fn result(changed: &AppliedChange) -> v1::ChangeResult {
    v1::ChangeResult {
        log_index: changed.index,
        request_id: format_request_id(changed.request_id),
        warnings: request_context::warnings(),
        changes: request_context::changes(),
        unconfirmed_nodes: changed.unconfirmed.iter().map(|node| node.0).collect(),
    }
}

fn format_request_id(id: RequestId) -> String {
    let shown = uuid::Uuid::from_u128(id.0).to_string();
    requests::record_request_id(&shown);
    shown
}

/// Builds a response that carries the Raft log index in the metadata entry `flotilla-log-index`, like REST's header.
pub(super) fn answer<T>(index: u64, message: T) -> Response<T> {
    let mut response = Response::new(message);
    response.metadata_mut().insert("flotilla-log-index", index.into());
    response
}
