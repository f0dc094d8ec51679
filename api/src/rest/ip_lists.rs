//! `/iplists`: the block and safe lists, which are SFTPGo's list of type 2.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use flotilla_model::Ban;
use flotilla_model::command::WriteCondition;
use schemars::JsonSchema;
use serde::Deserialize;

use super::extract::{JsonBody, QueryParams};
use super::reply::{JsonResponse, Message, done, location};
use super::{ChangeHeaders, ErrorResponse, ReadOptions, RequestIdHeader};
use crate::error::ApiError;
use crate::json::ip_lists::{IpListEntry, IpListEntryInput, check_type, with_bits};
use crate::service::records::bans::parse_range;
use crate::service::records::users::MAX_PAGE;
use crate::service::{Caller, Service};

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct ListQuery {
    /// Only entries whose `ipornet` starts with this.
    filter: String,
    /// Only entries after this one. Pass the last `ipornet` of the previous page.
    from: String,
    /// The page size, at most 500. The default is 100.
    limit: Option<usize>,
    /// The sort order, by address.
    #[schemars(extend("enum" = ["ASC", "DESC"]))]
    order: Option<String>,
}

pub(super) async fn list(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    Path(list_type): Path<String>,
    QueryParams(query): QueryParams<ListQuery>,
    ReadOptions { stale }: ReadOptions,
) -> Result<JsonResponse<Vec<IpListEntry>>, ErrorResponse> {
    check_type(&list_type)?;
    let from = (!query.from.is_empty()).then(|| parse_range("from", &query.from)).transpose()?;
    let state = service.ban_lists(&caller, stale).await?;
    let entries: Box<dyn Iterator<Item = &Arc<Ban>>> = match query.order.as_deref() {
        None | Some("ASC") => Box::new(state.list_entries(from)),
        Some("DESC") => {
            Box::new(state.list_entries(None).rev().filter(|entry| from.is_none_or(|from| entry.range < from)))
        }
        Some(other) => return Err(ApiError::field("order", format_args!("{other:?}: ASC or DESC")).into()),
    };
    let wanted = entries.map(IpListEntry::of).filter(|entry| entry.ipornet.starts_with(&query.filter));
    Ok(JsonResponse::at(state.applied_index(), wanted.take(query.limit.unwrap_or(100).min(MAX_PAGE)).collect()))
}

pub(super) async fn get(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    Path((list_type, ipornet)): Path<(String, String)>,
    ReadOptions { stale }: ReadOptions,
) -> Result<JsonResponse<IpListEntry>, ErrorResponse> {
    check_type(&list_type)?;
    let (range, state) = (parse_range("ipornet", &ipornet)?, service.ban_lists(&caller, stale).await?);
    let entry = state.list_entry(range).ok_or_else(|| ApiError::not_found(format!("{range} is on no list")))?;
    Ok(JsonResponse::at(state.applied_index(), IpListEntry::of(entry)).revision(entry.revision))
}

pub(super) async fn create(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    Path(list_type): Path<String>,
    JsonBody(body): JsonBody<IpListEntryInput>,
) -> Result<JsonResponse<Message, 201>, ErrorResponse> {
    check_type(&list_type)?;
    let (range, spec) = body.parse()?;
    let changed = service.put_ban(&caller, id_header.request_id, range, Some(WriteCondition::Absent), spec).await?;
    Ok(done(&changed, "Entry added").header("location", &location("iplists/2", &with_bits(range))))
}

pub(super) async fn replace(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    ChangeHeaders { request_id, expected_revision }: ChangeHeaders,
    Path((list_type, ipornet)): Path<(String, String)>,
    JsonBody(body): JsonBody<IpListEntryInput>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    let (range, spec) = body.at(&list_type, ipornet)?;
    let changed =
        service.put_ban(&caller, request_id, range, Some(WriteCondition::of(expected_revision)), spec).await?;
    Ok(done(&changed, "Entry updated").revision(changed.index))
}

pub(super) async fn delete(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    ChangeHeaders { request_id, expected_revision }: ChangeHeaders,
    Path((list_type, ipornet)): Path<(String, String)>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    check_type(&list_type)?;
    let range = parse_range("ipornet", &ipornet)?;
    Ok(done(&service.delete_ban(&caller, request_id, range, expected_revision).await?, "Entry deleted"))
}
