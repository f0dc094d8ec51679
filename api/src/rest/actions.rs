//! The REST handlers for `/actions`, which list, resend and dismiss hook calls.

use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use flotilla_proto::admin::v1;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::extract::{JsonBody, QueryParams};
use super::reply::{JsonResponse, Message, done};
use super::{ErrorResponse, RequestIdHeader};
use crate::error::ApiError;
use crate::json::body::{FromJsonBody, deserialize_body};
use crate::service::activity::actions::{ActionChange, ActionSelection};
use crate::service::records::users::MAX_PAGE;
use crate::service::{Caller, Service};

/// A page of hook calls, oldest first. It may be short although more follow.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ActionPage")]
pub(super) struct PageShown {
    actions: Vec<v1::Action>,
    /// The `after` of the next page, or 0 on the last page.
    next_after: u64,
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct ListQuery {
    /// Only the given-up hook calls.
    given_up: bool,
    /// Only hook calls with a greater id.
    after: u64,
    /// The page size, from 1 to 500. The default is 100.
    limit: Option<usize>,
}

/// A selection of given-up hook calls, by either `ids` or `all`.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "ActionSelection")]
pub(super) struct SelectionBody {
    /// At most 100,000. If one of them is not given up, the request fails and changes nothing.
    ids: Vec<u64>,
    /// Selects the oldest 100,000. A warning says if more are left.
    all: bool,
}

impl FromJsonBody for SelectionBody {
    fn from_json(body: Value) -> Result<Self, ApiError> {
        deserialize_body(body)
    }
}

pub(super) async fn list(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    QueryParams(ListQuery { given_up, after, limit }): QueryParams<ListQuery>,
) -> Result<JsonResponse<PageShown>, ErrorResponse> {
    let page = service.actions(&caller, given_up, after, limit.unwrap_or(100).clamp(1, MAX_PAGE)).await?;
    Ok(JsonResponse::at(page.log_index, PageShown { actions: page.actions, next_after: page.next_after.unwrap_or(0) }))
}

const NOTHING_GIVEN_UP: &str = "No action is given up, so nothing has changed";

pub(super) async fn resend(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    JsonBody(SelectionBody { ids, all }): JsonBody<SelectionBody>,
) -> Result<JsonResponse<Message, 202>, ErrorResponse> {
    let (id, selection) = (id_header.request_id, ActionSelection { ids, all });
    let changed = service.change_actions(&caller, id, ActionChange::Resend, selection).await?;
    Ok(done(&changed, if changed.has_changed_nothing() { NOTHING_GIVEN_UP } else { "Actions queued" }))
}

pub(super) async fn dismiss(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    JsonBody(SelectionBody { ids, all }): JsonBody<SelectionBody>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    let (id, selection) = (id_header.request_id, ActionSelection { ids, all });
    let changed = service.change_actions(&caller, id, ActionChange::Dismiss, selection).await?;
    Ok(done(&changed, if changed.has_changed_nothing() { NOTHING_GIVEN_UP } else { "Actions dismissed" }))
}
