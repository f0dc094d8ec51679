//! The REST handler for `/events`, which returns the cluster's event history as JSON pages or server-sent events.

mod export;
mod reports;
mod search;

use std::convert::Infallible;
use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::sse::{self, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures::StreamExt;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;

pub(super) use self::export::export;
pub(super) use self::reports::{file, totals, user};
use self::search::SearchQuery;
use super::ErrorResponse;
use super::document::{Operation, OperationPart};
use super::extract::QueryParams;
use super::reply::{JsonResponse, ReadOptions, error_body};
use crate::error::ApiError;
use crate::service::activity::events::{EventCursor, EventPage, EventSearch, PageOptions, Position};
use crate::service::{Caller, Service};

/// The maximum page size.
const MAX_PAGE_SIZE: usize = 1000;

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct Query {
    /// Only events whose sequence number is greater than this.
    since: Option<u64>,
    /// Resumes after the event with this token. A stream also accepts the token in `Last-Event-ID`.
    ///
    /// The special value `changes` selects only administrative changes, starting after `since` or at the oldest one.
    /// They are retained separately, so a flood of logins does not push them out.
    resume_token: Option<String>,
    /// The page size, at most 1000.
    limit: Option<usize>,
    /// Only events after this log index, which every list gives in `Flotilla-Log-Index`. It takes the place of `since`.
    after_index: Option<u64>,
    /// Reverses the order. To get the next page, repeat the request with `before` set to `next_before`.
    newest_first: bool,
    /// Only events with a smaller number. It needs `newest_first`.
    before: u64,
    /// Lets a page be short or empty although `more` is set. Without this, a page that is too slow or too large fails.
    allow_short_page: bool,
    /// Reads past the ranges in `missing`, and includes the administrative changes that are retained from them. Without
    /// this, a read from a given position fails there (410).
    allow_missing: bool,
    /// Adds each event's `proof`.
    with_proof: bool,
    /// Adds the changes of the groups that `username` was a member of at the time. Only for pages.
    with_groups: bool,
}

/// The response of `/events`. It is one page of events, or a stream of events if the client accepts
/// `text/event-stream`.
pub(super) enum EventsResponse {
    Page(Box<JsonResponse<EventPage>>),
    Stream(Box<Response>),
}

impl IntoResponse for EventsResponse {
    fn into_response(self) -> Response {
        match self {
            EventsResponse::Page(page) => page.into_response(),
            EventsResponse::Stream(stream) => *stream,
        }
    }
}

impl OperationPart for EventsResponse {
    fn describe(operation: &mut Operation<'_>) {
        <JsonResponse<EventPage>>::describe(operation);
        operation.answer::<String>(200, "text/event-stream");
        let about = "Resumes a stream after the event with this id.";
        operation.header("Last-Event-ID", about, serde_json::json!({"type": "string"}));
    }
}

pub(super) async fn events(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    Extension(shutdown): Extension<CancellationToken>,
    QueryParams(query): QueryParams<Query>,
    QueryParams(search): QueryParams<SearchQuery>,
    ReadOptions { stale }: ReadOptions,
    headers: HeaderMap,
) -> Result<EventsResponse, ErrorResponse> {
    let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
    let Query {
        since,
        after_index,
        newest_first,
        before,
        allow_short_page,
        allow_missing,
        with_proof,
        with_groups,
        ..
    } = query;
    let (token, search) = (query.resume_token.unwrap_or_default(), search.parse()?);
    if text("accept").is_some_and(|accept| accept.contains("text/event-stream")) {
        if newest_first || before != 0 || allow_missing || with_proof || with_groups {
            return Err(ApiError::invalid(
                "newest_first, before, allow_missing, with_proof and with_groups are only for pages",
            )
            .into());
        }
        let from = EventCursor::of(text("last-event-id").unwrap_or(&token), since, after_index, Position::Now)?;
        return stream(service, caller, shutdown, from, search).await;
    }
    let from = EventCursor::of(&token, since, after_index, Position::Beginning)?;
    let limit = query.limit.unwrap_or(100).min(MAX_PAGE_SIZE);
    let options =
        PageOptions { limit, newest_first, before, allow_short_page, allow_missing, with_proof, with_groups, stale };
    let (index, page) = service.events(&caller, from, search, options).await?;
    Ok(EventsResponse::Page(Box::new(JsonResponse::at(index, page))))
}

async fn stream(
    service: Arc<Service>,
    caller: Caller,
    shutdown: CancellationToken,
    since: EventCursor,
    search: EventSearch,
) -> Result<EventsResponse, ErrorResponse> {
    let events = service.watch_events(caller, since, search).await?;
    let frames = events.map(|event| {
        let event = match event {
            Ok(event) => {
                sse::Event::default().id(event.resume_token.clone()).event(event.kind.clone()).data(text(&event))
            }
            // Report the error, so that the client does not reconnect with the same token.
            Err(error) => sse::Event::default().event("error").data(text(&error_body(&error))),
        };
        Ok::<_, Infallible>(event)
    });
    let frames = frames.take_until(shutdown.cancelled_owned());
    Ok(EventsResponse::Stream(Box::new(Sse::new(frames).keep_alive(KeepAlive::default()).into_response())))
}

fn text(body: &impl Serialize) -> String {
    serde_json::to_string(body).expect("strings, numbers and maps of strings are JSON")
}
