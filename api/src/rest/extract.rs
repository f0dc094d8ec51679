//! Extractors for a request's path, query and body. They reject bad input in the API's error format.

use std::sync::Arc;

use axum::extract::rejection::QueryRejection;
use axum::extract::{FromRequest, FromRequestParts, Query, RawPathParams, Request};
use axum::http::request::Parts;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use schemars::JsonSchema;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::ErrorResponse;
use super::document::{Operation, OperationPart};
use crate::error::{ApiError, Code};
use crate::json::body::{FromJsonBody, parse_body};
use crate::service::records::users::MAX_PAGE;
use crate::service::request::rows::PageRequest;

/// The query parameters that a route accepts.
pub(super) struct RouteParameters {
    pub parameters: Vec<String>,
    /// A query parameter that the route accepts and ignores, because SFTPGo's clients may send it. The OpenAPI document
    /// omits it.
    pub ignored: Option<&'static str>,
}

/// Refuses paths that are not UTF-8, and unknown query parameters. If a misspelled filter parameter were ignored, a
/// list request would return every row.
pub(super) async fn reject_unknown_parameters(known: Arc<RouteParameters>, request: Request, next: Next) -> Response {
    let (mut parts, body) = request.into_parts();
    match validate_parameters(&known, &mut parts).await {
        Ok(()) => next.run(Request::from_parts(parts, body)).await,
        Err(error) => ErrorResponse(error).into_response(),
    }
}

async fn validate_parameters(known: &RouteParameters, parts: &mut Parts) -> Result<(), ApiError> {
    if let Err(error) = RawPathParams::from_request_parts(parts, &()).await {
        let text = error.body_text();
        return Err(ApiError::invalid(format!("path: {}", text.trim_start_matches("Invalid URL: "))));
    }
    let QueryParams(given) = QueryParams::<Vec<(String, String)>>::from_request_parts(parts, &())
        .await
        .map_err(|ErrorResponse(error)| error)?;
    let is_known = |name: &String| known.parameters.contains(name) || known.ignored == Some(name);
    let Some((name, _)) = given.into_iter().find(|(name, _)| !is_known(name)) else { return Ok(()) };
    let why = match &known.parameters[..] {
        [] => "this route takes no parameters".to_owned(),
        several => format!("this route has no such parameter; it accepts {}", several.join(", ")),
    };
    Err(ApiError::field(name, why))
}

/// Extracts the pagination parameters of a list.
pub(crate) struct Page(PageRequest);

impl Page {
    pub(crate) fn parts(self) -> PageRequest {
        self.0
    }
}

/// Extracts the query string as `T`.
pub(crate) struct QueryParams<T>(pub T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequestParts<S> for QueryParams<T> {
    type Rejection = ErrorResponse;

    async fn from_request_parts(parts: &mut Parts, _state: &S) -> Result<Self, ErrorResponse> {
        let read = Query::<T>::try_from_uri(&parts.uri);
        let invalid = |error: QueryRejection| ApiError::invalid(format!("query: {}", error.body_text()));
        read.map(|Query(read)| QueryParams(read)).map_err(|error| invalid(error).into())
    }
}

impl<T: JsonSchema> OperationPart for QueryParams<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.query::<T>();
    }
}

#[derive(Deserialize, JsonSchema)]
#[serde(default)]
struct PageQuery {
    /// Only rows after this name or id, in list order. Pass the last one of the previous page. Unlike `offset`, this
    /// never skips or repeats a row when the list changes between pages.
    after: String,
    /// Rows to skip.
    offset: usize,
    /// The page size, at most 500.
    limit: usize,
    /// The sort order, by name.
    #[schemars(extend("enum" = ["ASC", "DESC"]))]
    order: String,
}

impl OperationPart for Page {
    fn describe(operation: &mut Operation<'_>) {
        operation.query::<PageQuery>();
    }
}

impl Default for PageQuery {
    fn default() -> Self {
        PageQuery { after: String::new(), offset: 0, limit: 100, order: "ASC".into() }
    }
}

impl<S: Send + Sync> FromRequestParts<S> for Page {
    type Rejection = ErrorResponse;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, ErrorResponse> {
        let QueryParams(PageQuery { after, offset, limit, order }) =
            QueryParams::from_request_parts(parts, state).await?;
        let descending = match order.as_str() {
            "ASC" => false,
            "DESC" => true,
            other => return Err(ApiError::field("order", format_args!("{other:?}: ASC or DESC")).into()),
        };
        // Clamp the limit silently, as SFTPGo does.
        Ok(Page(PageRequest { after, offset, limit: limit.min(MAX_PAGE), descending }))
    }
}

/// Extracts the JSON body as `T`.
pub(crate) struct JsonBody<T>(pub T);

impl<T: FromJsonBody, S: Send + Sync> FromRequest<S> for JsonBody<T> {
    type Rejection = ErrorResponse;

    async fn from_request(request: Request, _state: &S) -> Result<Self, ErrorResponse> {
        let body = Limited::new(request.into_body(), T::MAX_BYTES).collect().await.map_err(|error| {
            if error.is::<LengthLimitError>() {
                return ApiError::new(Code::TooLarge, format!("body: at most {} MiB", T::MAX_BYTES >> 20));
            }
            ApiError::invalid(format!("body: {error}"))
        })?;
        Ok(JsonBody(parse_body(&body.to_bytes())?))
    }
}

impl<T: JsonSchema> OperationPart for JsonBody<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.body::<T>();
    }
}
