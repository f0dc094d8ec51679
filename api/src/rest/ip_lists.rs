//! `/iplists`: the block and safe lists, which are SFTPGo's list of type 2.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use flotilla_model::command::{BanCommand, WriteCondition};
use flotilla_model::{Ban, BanMode, BanSpec, Cidr, Command};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::extract::{FromJsonBody, JsonBody, QueryParams, deserialize_body};
use super::reply::{JsonResponse, Message, done, location};
use super::{ChangeHeaders, ErrorResponse, ReadOptions, RequestIdHeader};
use crate::error::ApiError;
use crate::service::bans::parse_range;
use crate::service::users::MAX_PAGE;
use crate::service::{Caller, Service, request_context};

/// An entry of the block list or the safe list.
#[derive(Serialize, JsonSchema)]
pub(crate) struct IpListEntry {
    /// The range, as ADDRESS/BITS.
    ipornet: String,
    description: String,
    /// Always 2.
    r#type: i64,
    /// 1 is safe, and 2 is blocked.
    mode: i64,
    /// The sum of 1 for SSH, 2 for FTP and 8 for the portal. 0 means all.
    protocols: i64,
    /// Milliseconds since 1970.
    created_at: u64,
    updated_at: u64,
}

impl IpListEntry {
    pub(crate) fn of(entry: &Arc<Ban>) -> IpListEntry {
        let (mode, protocols) = entry.spec.to_sftpgo();
        IpListEntry {
            ipornet: with_bits(entry.range),
            description: entry.spec.description.clone(),
            r#type: BanSpec::SFTPGO_TYPE,
            mode,
            protocols,
            created_at: entry.created_at,
            updated_at: entry.updated_at,
        }
    }
}

fn with_bits(range: Cidr) -> String {
    format!("{}/{}", range.address(), range.prefix())
}

/// An entry for the block list or the safe list.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct IpListEntryInput {
    /// An address or a range (ADDRESS/BITS). A PUT takes it from the path.
    ipornet: String,
    description: String,
    /// Only 2 is served.
    r#type: Option<i64>,
    /// 1 is safe, and 2 is blocked.
    mode: i64,
    /// The sum of 1 for SSH, 2 for FTP and 8 for the portal. 0 means all. WebDAV (4) is dropped, and refused alone.
    protocols: i64,
    /// Ignored.
    created_at: Value,
    /// Ignored.
    updated_at: Value,
    /// Ignored.
    first: Value,
    /// Ignored.
    last: Value,
    /// Ignored.
    ip_type: Value,
}

impl FromJsonBody for IpListEntryInput {
    fn from_json(body: Value) -> Result<Self, ApiError> {
        deserialize_body(body)
    }
}

impl IpListEntryInput {
    pub(crate) fn is_for_other_services(&self) -> bool {
        BanSpec::is_for_other_services(self.r#type.unwrap_or(BanSpec::SFTPGO_TYPE), self.protocols)
    }

    /// Parses the body of a request whose path names the list and the range.
    pub(super) fn at(self, list_type: &str, ipornet: String) -> Result<(Cidr, BanSpec), ApiError> {
        check_type(list_type)?;
        IpListEntryInput { ipornet, r#type: None, ..self }.parse()
    }

    pub(crate) fn parse(self) -> Result<(Cidr, BanSpec), ApiError> {
        let range = parse_range("ipornet", &self.ipornet)?;
        let spec = BanSpec::from_sftpgo(
            self.r#type.unwrap_or(BanSpec::SFTPGO_TYPE),
            self.mode,
            self.protocols,
            self.description,
        );
        let spec = spec.map_err(|(field, why)| ApiError::field(field, why))?;
        Command::Ban(BanCommand::Put { range, expected: None, spec: spec.clone() }).check_bounds()?;
        if spec.mode == BanMode::Block && matches!(self.protocols, 0 | 8..) {
            request_context::warn(
                "the block list does not cover the admin listener: restrict admins by their allow_list".into(),
            );
        }
        Ok((range, spec))
    }
}

/// Refuses a path that names a list other than the defender's.
fn check_type(text: &str) -> Result<(), ApiError> {
    let any_entry = BanSpec::from_sftpgo(text.parse().unwrap_or(0), 1, 0, String::new());
    any_entry.map(drop).map_err(|(field, why)| ApiError::field(field, why))
}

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
