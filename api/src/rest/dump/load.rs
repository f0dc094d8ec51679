//! The REST handler for `/loaddata`, which imports a JSON dump. The whole dump is validated before anything is written.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use flotilla_auth::name;
use flotilla_cluster::new_request_id;
use flotilla_model::{AdminSpec, FolderSpec, GroupSpec, Name, RecordKind, RequestId, RoleSpec, UserSpec, Username};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;

use super::VERSION;
use crate::access::Verb;
use crate::error::{ApiError, Code};
use crate::rest::extract::{FromJsonBody, JsonBody, QueryParams, deserialize_body};
use crate::rest::json::UserBody;
use crate::rest::records::{parse_name, path};
use crate::rest::reply::{self, JsonResponse, Message};
use crate::rest::shape::{JsonRecord, replace};
use crate::rest::{ErrorResponse, RequestIdHeader};
use crate::service::checks::is_lock;
use crate::service::progress::LoadGuard;
use crate::service::records::RecordPolicy;
use crate::service::unsupported::{check_groups, check_logins};
use crate::service::users::OmittedFields;
use crate::service::{AppliedChange, Caller, Service, change_each, merge_outcomes};

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case")]
pub(in crate::rest) struct LoadQuery {
    /// Not supported. Nodes do not read files for callers.
    input_file: String,
    /// 0 replaces existing records, 1 skips them, and 2 replaces them and ends the users' sessions.
    mode: u8,
    /// 1 requests a quota scan for every loaded user, and 2 only for users with a quota.
    scan_quota: u8,
    /// `FROM=TO` rewrites homes at or below the folder FROM to the same place below TO. No file is moved.
    home: String,
}

/// A user parsed from a dump, with flags for the fields that the dump omits.
type UserRow = (Username, crate::WithSecret<UserSpec>, OmittedFields);
/// An admin, group, folder or role parsed from a dump. The flag is true if the dump omits a field whose stored value
/// must be kept.
type Row<S> = (Name, (S, bool));

/// The validated records of a dump, in write order.
#[derive(Default)]
struct ValidatedDump {
    roles: Vec<Row<RoleSpec>>,
    folders: Vec<Row<FolderSpec>>,
    groups: Vec<Row<GroupSpec>>,
    users: Vec<UserRow>,
    admins: Vec<Row<AdminSpec>>,
}

/// Validates the whole dump and then writes it. `mode` decides whether existing records are replaced.
pub(in crate::rest) async fn load(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    QueryParams(query): QueryParams<LoadQuery>,
    body: Result<JsonBody<LoadBody>, ErrorResponse>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    caller.authorize(Verb::Load)?;
    if !query.input_file.is_empty() {
        let text = "input-file: nodes read no files for callers: send the dump as the body of a POST";
        return Err(ApiError::new(Code::Unsupported, text).into());
    }
    if query.mode > 2 || query.scan_quota > 2 {
        return Err(ApiError::invalid("mode, scan-quota: 0, 1 or 2").into());
    }
    let JsonBody(mut body) = body?;
    if !query.home.is_empty() {
        let (from, to) = query.home.split_once('=').ok_or_else(|| ApiError::field("home", "expected FROM=TO"))?;
        body.rewrite_homes(from, to);
    }
    let (id, records) = (id_header.request_id.unwrap_or_else(new_request_id), body.rows() as u64);
    // Each record uses two ids. The cluster must retain all of them until the load ends, plus those of other requests.
    if id_header.request_id.is_some() && records > MAX_RECORDS_WITH_ID {
        let text = format!(
            "Flotilla-Request-Id: {records} records exceed the limit of {MAX_RECORDS_WITH_ID} for a load with a request id: split the \
             dump, or leave the header out"
        );
        return Err(ApiError::invalid(text).into());
    }
    if let Some(before) = service.loaded_before(id).await? {
        return Ok(reply::done(&before, RESTORED));
    }
    let loading = service.loads.begin(id, records);
    // The users of Flotilla's own dump get the rights that they had before.
    let is_own = !body.left_out.is_null();
    let loaded = ValidatedDump::read(&service, &loading, body).await;
    let loaded =
        loaded.and_then(|loaded| if is_own { Ok(loaded) } else { loaded.check_served(&service).map(|()| loaded) });
    let loaded = loaded.map_err(|error| ApiError { request_id: Some(id), ..error })?;
    let without_effect = loaded.without_effect();
    let caller = caller.in_bulk();
    let numbered = id_header.request_id.is_some();
    let writer = Writer { service: &service, caller: &caller, loading: &loading, only_new: query.mode == 1, numbered };
    let changed = async {
        let done = writer.write(loaded, &query).await?;
        let noted = service.note_load(&caller, id, records).await?;
        Ok::<_, ApiError>(done.into_iter().fold(noted, AppliedChange::merge))
    };
    // Part of the dump may be written. Report the load's id, not the failed record's.
    let unsure = |error: ApiError| ApiError { request_id: Some(id), definite: false, ..error };
    Ok(reply::loaded(&changed.await.map_err(unsure)?, RESTORED, without_effect))
}

const RESTORED: &str = "Data restored";
const MAX_RECORDS_WITH_ID: u64 = 2_000;

/// A dump from SFTPGo or Flotilla.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "DumpInput")]
pub(in crate::rest) struct LoadBody {
    #[schemars(with = "Option<Vec<UserBody>>")]
    users: Option<Vec<Value>>,
    #[schemars(with = "Option<Vec<<GroupSpec as JsonRecord>::Body>>")]
    groups: Option<Vec<Value>>,
    #[schemars(with = "Option<Vec<<FolderSpec as JsonRecord>::Body>>")]
    folders: Option<Vec<Value>>,
    #[schemars(with = "Option<Vec<<AdminSpec as JsonRecord>::Body>>")]
    admins: Option<Vec<Value>>,
    #[schemars(with = "Option<Vec<<RoleSpec as JsonRecord>::Body>>")]
    roles: Option<Vec<Value>>,
    /// Not supported. Must be empty.
    api_keys: Option<Vec<Value>>,
    /// Not supported. Must be empty.
    shares: Option<Vec<Value>>,
    /// Not supported. Must be empty.
    event_actions: Option<Vec<Value>>,
    /// Not supported. Must be empty.
    event_rules: Option<Vec<Value>>,
    /// Not supported. Must be empty.
    ip_lists: Option<Vec<Value>>,
    /// Ignored.
    configs: Value,
    /// The version of SFTPGo's dump format.
    #[schemars(range(max = 17))]
    version: Option<u64>,
    /// Present only in dumps written by Flotilla, where it lists the omitted data. Its content is ignored.
    left_out: Value,
    /// Ignored.
    hash_unknown_to_sftpgo: Value,
}

impl LoadBody {
    fn rewrite_homes(&mut self, from: &str, to: &str) {
        for home in self.users.iter_mut().flatten().filter_map(|user| user.get_mut("home_dir")) {
            if let Some(rest) = home.as_str().and_then(|home| Path::new(home).strip_prefix(from).ok()) {
                *home = Path::new(to).join(rest).to_string_lossy().into();
            }
        }
    }

    /// Counts the records in the supported sections.
    fn rows(&self) -> usize {
        let sections = [&self.users, &self.groups, &self.folders, &self.admins, &self.roles];
        sections.into_iter().flatten().map(Vec::len).sum()
    }
}

impl FromJsonBody for LoadBody {
    /// The maximum size of a dump, the same as in SFTPGo.
    const MAX_BYTES: usize = 20 << 20;

    fn from_json(body: Value) -> Result<Self, ApiError> {
        // serde would accept an array as the fields in order.
        if !body.is_object() {
            return Err(ApiError::invalid("body: not a JSON object"));
        }
        deserialize_body(body)
    }
}

impl ValidatedDump {
    async fn read(service: &Service, loading: &LoadGuard, body: LoadBody) -> Result<ValidatedDump, ApiError> {
        let unserved = [
            ("api_keys", body.api_keys),
            ("shares", body.shares),
            ("event_actions", body.event_actions),
            ("event_rules", body.event_rules),
            ("ip_lists", body.ip_lists),
        ];
        for (section, rows) in unserved {
            if rows.is_some_and(|rows| !rows.is_empty()) {
                return Err(ApiError::field(section, "not served in this version: leave the section out"));
            }
        }
        if let Some(version) = body.version.filter(|version| *version > VERSION) {
            return Err(ApiError::field("version", format_args!("{version}: the newest supported is {VERSION}")));
        }
        Ok(ValidatedDump {
            roles: parse_records(service, loading, body.roles).await?,
            folders: parse_records(service, loading, body.folders).await?,
            groups: parse_records(service, loading, body.groups).await?,
            users: parse_users(service, loading, body.users).await?,
            admins: parse_records(service, loading, body.admins).await?,
        })
    }
}

/// The maximum number of records that the response reports as having settings without effect.
const MAX_LISTED: usize = 100;

impl ValidatedDump {
    fn check_served(&self, service: &Service) -> Result<(), ApiError> {
        let state = service.local_state();
        let groups = BTreeMap::from_iter(self.groups.iter().map(|(name, (spec, _))| (name, spec)));
        self.users.iter().enumerate().try_for_each(|(at, (name, user, _))| {
            check_groups(&state, name, &user.record.groups, |group| groups.get(group).copied())
                .and_then(|()| check_logins(&state, name, &user.record.filters))
                .map_err(|error| in_row("users", at, error))
        })
    }

    /// Lists the dump's groups and folders that have settings which this version does not enforce. These records are
    /// still loaded.
    fn without_effect(&self) -> Vec<String> {
        fn named<S: RecordPolicy>((name, (spec, _)): &Row<S>) -> Option<String> {
            let fields: Vec<&str> = spec.without_effect().into_iter().map(|(field, _)| field).collect();
            (!fields.is_empty()).then(|| format!("{} {name}: {}", S::KIND.word(), fields.join(", ")))
        }
        self.groups.iter().filter_map(named).chain(self.folders.iter().filter_map(named)).take(MAX_LISTED).collect()
    }
}

fn in_row(section: &str, at: usize, error: ApiError) -> ApiError {
    ApiError { message: format!("{section}[{at}]: {}", error.message), ..error }
}

async fn parse_records<S: JsonRecord>(
    service: &Service,
    loading: &LoadGuard,
    rows: Option<Vec<Value>>,
) -> Result<Vec<Row<S>>, ApiError> {
    let rows = rows.unwrap_or_default();
    let mut read = Vec::with_capacity(rows.len());
    for (at, row) in rows.into_iter().enumerate() {
        let of_row = |error| in_row(&path::<S>(), at, error);
        let body = S::Body::from_json(row).map_err(of_row)?;
        S::validate_dump_row(&body).map_err(of_row)?;
        let has_omissions = S::omits_fields(&body);
        let (name, spec) = S::spec(service, body).await.map_err(of_row)?;
        read.push((parse_name::<S>(&name).map_err(of_row)?, (spec, has_omissions)));
        loading.checked_one();
    }
    Ok(read)
}

async fn parse_users(
    service: &Service,
    loading: &LoadGuard,
    rows: Option<Vec<Value>>,
) -> Result<Vec<UserRow>, ApiError> {
    let rows = rows.unwrap_or_default();
    let mut read = Vec::with_capacity(rows.len());
    for (at, row) in rows.into_iter().enumerate() {
        let of_row = |error| in_row("users", at, error);
        let mut body = UserBody::from_json(row).map_err(of_row)?;
        let name = name::username(&body.username).map_err(|error| of_row(error.into()))?;
        let has_none = is_lock(body.password.as_deref(), body.password_kind).map_err(of_row)?;
        if has_none {
            body.password = None;
        }
        let status = body.status.is_none();
        let spec = service.spec(&name, body.into()).await.map_err(of_row)?;
        let omitted = OmittedFields { status, password: spec.record.password_hash.is_none() && !has_none };
        read.push((name, spec, omitted));
        loading.checked_one();
    }
    Ok(read)
}

/// Writes the validated records, concurrently within each section.
struct Writer<'a> {
    service: &'a Service,
    caller: &'a Caller,
    loading: &'a LoadGuard,
    only_new: bool,
    /// Whether the caller gave a request id. Each record is then written only once across retries.
    numbered: bool,
}

/// Two request ids for writing one record: the first to create it, the second to replace it if it exists. Both are
/// `None` if the caller sent no request id.
type Ids = (Option<RequestId>, Option<RequestId>);

impl Writer<'_> {
    async fn write(&self, loaded: ValidatedDump, query: &LoadQuery) -> Result<Option<AppliedChange>, ApiError> {
        let names: Vec<Username> = loaded.users.iter().map(|(name, ..)| name.clone()).collect();
        let to_scan = loaded.users.iter().filter(|(_, spec, _)| match query.scan_quota {
            0 => false,
            1 => true,
            _ => spec.record.is_limited(),
        });
        let to_scan: Vec<Username> = to_scan.map(|(name, ..)| name.clone()).collect();
        let mut done = self.write_records(loaded.roles).await?;
        done = merge_outcomes(done, self.write_records(loaded.folders).await?);
        done = merge_outcomes(done, self.write_records(loaded.groups).await?);
        done = merge_outcomes(done, self.write_users(loaded.users).await?);
        done = merge_outcomes(done, self.write_records(loaded.admins).await?);
        if query.mode == 2 {
            done = merge_outcomes(done, self.service.disconnect_users(self.caller, &names).await?);
        }
        Ok(merge_outcomes(done, self.scan(to_scan).await?))
    }

    async fn scan(&self, names: Vec<Username>) -> Result<Option<AppliedChange>, ApiError> {
        let scan = async |name: Username| match self.service.request_scan(self.caller, None, name.as_str(), false).await
        {
            // The user was deleted in the meantime.
            Err(error) if error.code == Code::NotFound => Ok(None),
            done => done.map(Some),
        };
        change_each(names, scan).await
    }

    fn numbered<R>(&self, rows: Vec<R>) -> Vec<(Ids, R)> {
        let ids = || self.numbered.then(|| self.loading.next_ids()).unzip();
        rows.into_iter().map(|row| (ids(), row)).collect()
    }

    async fn write_records<S: JsonRecord>(&self, rows: Vec<Row<S>>) -> Result<Option<AppliedChange>, ApiError> {
        let write = async |((first, second), (name, parsed)): (Ids, Row<S>)| {
            let made = self.service.create_record(self.caller, first, name.clone(), parsed.0.clone()).await;
            let done = match made.map(|(changed, ..)| changed) {
                Err(error) if error.code == Code::AlreadyExists && self.only_new => Ok(None),
                Err(error) if error.code == Code::AlreadyExists => {
                    replace(self.service, self.caller, second, name.clone(), None, parsed).await.map(Some)
                }
                made => made.map(Some),
            };
            self.loading.wrote_one();
            done.map_err(|error| write_error(S::KIND, name.as_str(), error))
        };
        change_each(self.numbered(rows), write).await
    }

    async fn write_users(&self, rows: Vec<UserRow>) -> Result<Option<AppliedChange>, ApiError> {
        let write = async |((first, second), (name, spec, omitted)): (Ids, UserRow)| {
            let made = self.service.create_user(self.caller, first, name.clone(), spec.clone()).await;
            let done = match made.map(|created| created.changed) {
                Err(error) if error.code == Code::AlreadyExists && self.only_new => Ok(None),
                Err(error) if error.code == Code::AlreadyExists => {
                    self.service.replace_user(self.caller, second, name.clone(), None, spec, omitted).await.map(Some)
                }
                made => made.map(Some),
            };
            self.loading.wrote_one();
            done.map_err(|error| write_error(RecordKind::User, name.as_str(), error))
        };
        change_each(self.numbered(rows), write).await
    }
}

fn write_error(kind: RecordKind, name: &str, error: ApiError) -> ApiError {
    let word = kind.word();
    let message = format!("{word} {name}: {} (earlier records of the dump may be loaded already)", error.message);
    ApiError { message, ..error }
}
