//! The JSON representations of admins, groups, folders and roles, compatible with SFTPGo's clients.

mod admin;
mod folder;
mod group;

use flotilla_auth::name;
use flotilla_model::{Ceilings, LogIndex, Name, Record, RecordKind, RequestId, RoleSpec, State};
use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub(crate) use self::folder::MountShown;
pub use self::folder::folder_of_json;
pub(crate) use self::group::GroupBody;
pub use self::group::group_of_json;
use super::body::{FromJsonBody, deserialize_body};
use super::known;
use crate::error::ApiError;
use crate::service::callers::visibility::{visible_description, visible_referrers};
use crate::service::records::filesystem::drop_absent_secrets;
use crate::service::records::generic::RecordPolicy;
use crate::service::records::omitted::OmittedFields;
use crate::service::records::rule_input::portal_rights;
use crate::service::{AppliedChange, Caller, Service};

/// The JSON representation of a kind of record.
pub(crate) trait JsonRecord: RecordPolicy {
    /// The field that holds the record's name.
    const KEY: &'static str;

    /// The request body.
    type Body: FromJsonBody + JsonSchema + Send;
    /// The response body.
    type Shown: Serialize + JsonSchema + Send;

    /// Returns the name in a request body. It may be empty in a PUT, whose URL names the record.
    fn name(body: &Self::Body) -> &str;
    /// Validates a request body and returns the record's settings.
    fn spec(service: &Service, name: &Name, body: Self::Body) -> impl Future<Output = Result<Self, ApiError>> + Send;
    fn show(service: &Service, caller: &Caller, state: &State, row: &Record<Self>) -> Self::Shown;

    /// Returns the settings of the record's own store in a request body, if this kind of record can have one.
    fn filesystem(_body: &mut Self::Body) -> Option<&mut Value> {
        None
    }
    /// Runs the extra checks that apply only to records in a dump.
    fn validate_dump_row(_body: &Self::Body) -> Result<(), ApiError> {
        Ok(())
    }
    /// Returns the fields that the body omits, and that keep their stored values when the record is replaced.
    fn omitted(_body: &Self::Body) -> OmittedFields {
        OmittedFields::default()
    }
    /// Fills in the fields that the request body omitted, by copying them from the stored record.
    fn fill_omitted(&mut self, _stored: &Self, _omitted: &OmittedFields) {}
}

/// Replaces an admin, group, folder or role, except for the omitted fields.
pub(crate) async fn replace<S: JsonRecord>(
    service: &Service,
    caller: &Caller,
    id: Option<RequestId>,
    name: Name,
    expected: Option<LogIndex>,
    (spec, omitted): (S, OmittedFields),
) -> Result<AppliedChange, ApiError> {
    if omitted == OmittedFields::default() {
        return service.replace_record(caller, id, name, expected, spec).await;
    }
    let edit = |stored: &mut S| {
        let mut spec = spec.clone();
        spec.fill_omitted(stored, &omitted);
        *stored = spec;
        Ok(())
    };
    service.edit_record(caller, id, &name, expected, edit).await
}

/// Applies [`drop_absent_secrets`] to the body of a PUT.
pub(crate) fn fit_secrets<S: JsonRecord>(service: &Service, name: &Name, body: &mut S::Body) {
    if let Some(filesystem) = S::filesystem(body) {
        drop_absent_secrets(filesystem, service.record_filesystem(&service.local_state(), S::KIND, name));
    }
}

/// Returns the plural name of a record type, such as `admins`, as used in URLs and dumps.
pub(crate) fn path<S: JsonRecord>() -> String {
    format!("{}s", S::KIND.word())
}

pub(crate) fn parse_name<S: JsonRecord>(name: &str) -> Result<Name, ApiError> {
    name::record_name(name).map_err(|error| ApiError::field(S::KEY, error.reason))
}

/// Parses the body of a request that creates a record, and the name in it.
fn named_body<S: JsonRecord>(text: &str) -> Result<(Name, S::Body), ApiError> {
    let body = S::Body::from_json(serde_json::from_str(text).map_err(|error| ApiError::field(S::KIND.word(), error))?)?;
    Ok((parse_name::<S>(S::name(&body))?, body))
}

/// The record fields that only the server sets. They are ignored in requests, so that a client can send back a record
/// that it read.
const OUTPUT_ONLY: [&str; 9] =
    ["id", "created_at", "updated_at", "last_login", "revision", "has_password", "users", "admins", "used_quota"];

/// The fields common to all records.
#[derive(Clone, Serialize, JsonSchema)]
struct Base {
    id: u64,
    /// When the record was created, in milliseconds since 1970.
    created_at: u64,
    updated_at: u64,
    /// The log index of the last change. It is also the ETag.
    revision: u64,
}

impl Base {
    fn of<S>(row: &Record<S>) -> Base {
        Base { id: row.incarnation, created_at: row.created_at, updated_at: row.updated_at, revision: row.revision }
    }
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "RoleInput", transform = role_fields)]
pub(crate) struct RoleBody {
    name: String,
    description: String,
    /// The ceiling in bytes for the sum of the users' `quota_size`. 0 means none. A PUT that omits a ceiling keeps it.
    total_quota_size: Option<u64>,
    /// The ceiling for the sum of the users' `max_sessions`.
    total_sessions: Option<u64>,
    /// The ceiling in bytes for the sum of the users' `total_data_transfer`.
    total_transfer_size: Option<u64>,
    /// The portal rights that the role's admins may grant to its users: some of `files`, `links`, `password`, `keys`
    /// and `codes`, or `all`. A PUT that omits the list keeps it.
    may_grant_portal: Option<Vec<String>>,
}

const MAY_GRANT_PORTAL: &str = "may_grant_portal";
const CEILINGS: [&str; 3] = ["total_quota_size", "total_sessions", "total_transfer_size"];

impl RoleBody {
    fn ceilings(&self) -> [Option<u64>; 3] {
        [self.total_quota_size, self.total_sessions, self.total_transfer_size]
    }

    fn into_spec(self) -> Result<RoleSpec, ApiError> {
        let [quota_size, sessions, transfer_size] = self.ceilings().map(Option::unwrap_or_default);
        Ok(RoleSpec {
            description: self.description,
            ceilings: Ceilings { quota_size, sessions, transfer_size },
            may_grant_portal: portal_rights(MAY_GRANT_PORTAL, &self.may_grant_portal.unwrap_or_default())?,
        })
    }
}

/// Parses a role in the format of `POST /roles`. Its omitted fields get the stored values.
pub(crate) fn role_of_json(state: &State, text: &str) -> Result<(Name, RoleSpec), ApiError> {
    let (name, body) = named_body::<RoleSpec>(text)?;
    let omitted = RoleSpec::omitted(&body);

    let mut spec = body.into_spec()?;
    if let Some(stored) = state.record::<RoleSpec>(&name) {
        spec.fill_omitted(&stored.spec, &omitted);
    }
    Ok((name, spec))
}

fn role_fields(schema: &mut Schema) {
    known::add_ignored_fields(schema, &OUTPUT_ONLY, &[]);
    known::set_required(schema, &["name"]);
}

impl FromJsonBody for RoleBody {
    fn from_json(body: Value) -> Result<Self, ApiError> {
        deserialize_body(known::strip_of(body, &OUTPUT_ONLY, &[], &[])?)
    }
}

/// A role.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Role")]
pub(crate) struct RoleShown {
    #[serde(flatten)]
    base: Base,
    name: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    description: String,
    /// The ceiling in bytes for the sum of the users' `quota_size`.
    #[serde(skip_serializing_if = "Option::is_none")]
    total_quota_size: Option<u64>,
    /// The ceiling for the sum of the users' `max_sessions`.
    #[serde(skip_serializing_if = "Option::is_none")]
    total_sessions: Option<u64>,
    /// The ceiling in bytes for the sum of the users' `total_data_transfer`.
    #[serde(skip_serializing_if = "Option::is_none")]
    total_transfer_size: Option<u64>,
    /// The portal rights that the role's admins may grant to its users.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    may_grant_portal: Vec<String>,
    /// The names of the admins that have this role.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    admins: Vec<String>,
    /// The names of the users that have this role.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    users: Vec<String>,
}

impl JsonRecord for RoleSpec {
    const KEY: &'static str = "name";

    type Body = RoleBody;
    type Shown = RoleShown;

    fn name(body: &RoleBody) -> &str {
        &body.name
    }

    async fn spec(_service: &Service, _name: &Name, body: RoleBody) -> Result<Self, ApiError> {
        body.into_spec()
    }

    fn omitted(body: &RoleBody) -> OmittedFields {
        let given = CEILINGS.into_iter().zip(body.ceilings());
        let ceilings = given.filter_map(|(name, ceiling)| ceiling.is_none().then_some(name));
        let names = ceilings.chain(body.may_grant_portal.is_none().then_some(MAY_GRANT_PORTAL)).collect();
        OmittedFields { names, ..OmittedFields::default() }
    }

    fn fill_omitted(&mut self, stored: &Self, omitted: &OmittedFields) {
        let source = |at: usize| if omitted.names.contains(&CEILINGS[at]) { stored.ceilings } else { self.ceilings };
        let [quota_size, sessions, transfer_size] = std::array::from_fn(|at| source(at).amounts()[at]);
        self.ceilings = Ceilings { quota_size, sessions, transfer_size };
        if omitted.names.contains(&MAY_GRANT_PORTAL) {
            self.may_grant_portal.clone_from(&stored.may_grant_portal);
        }
    }

    fn show(_service: &Service, caller: &Caller, state: &State, row: &Record<Self>) -> RoleShown {
        let by = visible_referrers(caller, state, RecordKind::Role, &row.name);
        let [total_quota_size, total_sessions, total_transfer_size] =
            row.spec.ceilings.amounts().map(|ceiling| (ceiling != 0).then_some(ceiling));
        RoleShown {
            total_quota_size,
            total_sessions,
            total_transfer_size,
            base: Base::of(row),
            name: row.name.to_string(),
            description: visible_description(caller, &row.spec),
            may_grant_portal: row.spec.may_grant_portal.clone(),
            admins: by.admins,
            users: by.users,
        }
    }
}
