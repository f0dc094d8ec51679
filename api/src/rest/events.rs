//! The REST handler for `/events`, which returns the cluster's event history as JSON pages or server-sent events.

use std::collections::BTreeMap;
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

use super::ErrorResponse;
use super::document::{Operation, OperationPart};
use super::extract::QueryParams;
use super::reply::{JsonResponse, error_body};
use crate::error::ApiError;
use crate::service::events::{EventCursor, EventFilter, EventView};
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
    /// Only events of this user.
    username: Option<String>,
    /// Only events for this file, or for files below this folder. Give the path as the SFTP user sees it.
    path: Option<String>,
    /// Only events from this time on. Milliseconds since 1970.
    from_time: Option<u64>,
    /// Only events before this time.
    until_time: Option<u64>,
}

/// A page of the history.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "EventPage")]
pub(super) struct PageShown {
    events: Vec<EventShown>,
    /// The token for the next page.
    resume_token: String,
    /// Events up to this number are no longer kept.
    compacted_through: u64,
    /// The number of the newest event.
    last: u64,
}

/// An event in the history.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Event")]
struct EventShown {
    number: u64,
    log_index: u64,
    /// Milliseconds since 1970.
    timestamp: u64,
    kind: String,
    /// The admin, token or node that caused the event.
    actor: String,
    /// The address that the actor connected from.
    source: String,
    object_type: &'static str,
    object_name: String,
    changes: Vec<ChangeShown>,
    details: BTreeMap<&'static str, String>,
    /// The hash of the history up to this event, in hexadecimal.
    hash: String,
    /// The token to resume after this event.
    resume_token: String,
}

/// The old and new value of a changed field. Secrets are redacted.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "FieldChange")]
struct ChangeShown {
    field: String,
    before: String,
    after: String,
}

/// The response of `/events`. It is one page of events, or a stream of events if the client accepts
/// `text/event-stream`.
pub(super) enum EventsResponse {
    Page(Box<JsonResponse<PageShown>>),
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
        <JsonResponse<PageShown>>::describe(operation);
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
    headers: HeaderMap,
) -> Result<EventsResponse, ErrorResponse> {
    let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
    let search = EventFilter {
        username: query.username.unwrap_or_default(),
        path: query.path.unwrap_or_default(),
        from_time: query.from_time.unwrap_or_default(),
        until_time: query.until_time.unwrap_or_default(),
        ..Default::default()
    };
    if text("accept").is_some_and(|accept| accept.contains("text/event-stream")) {
        let token = text("last-event-id").map(str::to_owned).or(query.resume_token);
        return stream(service, caller, shutdown, starting_point(query.since, token, EventCursor::Now)?, search).await;
    }
    let since = starting_point(query.since, query.resume_token, EventCursor::Beginning)?;
    let page = service.events(&caller, since, &search, query.limit.unwrap_or(100).min(MAX_PAGE_SIZE)).await?;
    let body = PageShown {
        events: page.events.iter().map(event_body).collect(),
        resume_token: page.resume_token,
        compacted_through: page.compacted_through,
        last: page.last,
    };
    Ok(EventsResponse::Page(Box::new(JsonResponse::at(page.log_index, body))))
}

async fn stream(
    service: Arc<Service>,
    caller: Caller,
    shutdown: CancellationToken,
    since: EventCursor,
    search: EventFilter,
) -> Result<EventsResponse, ErrorResponse> {
    let events = service.watch_events(caller, since, search).await?;
    let frames = events.map(|event| {
        let event = match event {
            Ok(event) => sse::Event::default()
                .id(event.resume_token.clone())
                .event(event.kind.clone())
                .data(text(&event_body(&event))),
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

fn starting_point(since: Option<u64>, token: Option<String>, otherwise: EventCursor) -> Result<EventCursor, ApiError> {
    let otherwise = match since {
        Some(0) => EventCursor::Beginning,
        Some(number) => EventCursor::Number(number),
        None => otherwise,
    };
    EventCursor::of(token.as_deref().unwrap_or_default(), since, otherwise)
}

fn event_body(event: &EventView) -> EventShown {
    let change = |change: &flotilla_model::FieldChange| ChangeShown {
        field: change.field.clone(),
        before: change.before.clone(),
        after: change.after.clone(),
    };
    EventShown {
        number: event.number,
        log_index: event.log_index,
        timestamp: event.timestamp,
        kind: event.kind.clone(),
        actor: event.actor.clone(),
        source: event.source.clone(),
        object_type: event.object_type,
        object_name: event.object_name.clone(),
        changes: event.changes.iter().map(change).collect(),
        details: event.details.clone(),
        hash: hex::encode(event.hash),
        resume_token: event.resume_token.clone(),
    }
}
