//! The JSON representations of admins, groups, folders and roles, compatible with SFTPGo's clients.

mod admin;
mod group;

use flotilla_model::{FolderSpec, LogIndex, Name, Record, RecordKind, RequestId, RoleSpec, State};
use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::extract::{FromJsonBody, deserialize_body};
use super::json::{Filesystem, known};
use crate::error::ApiError;
use crate::service::record_input::{folder_spec, role_spec};
use crate::service::records::{RecordPolicy, visible_referrers};
use crate::service::{AppliedChange, Caller, Service};

/// The JSON representation of a kind of record.
pub(crate) trait JsonRecord: RecordPolicy {
    /// The field that holds the record's name.
    const KEY: &'static str;

    /// The request body.
    type Body: FromJsonBody + JsonSchema + Send;
    /// The response body.
    type Shown: Serialize + JsonSchema + Send;

    /// Validates a request body and returns the record's name and settings. The name may be empty in a PUT, whose URL
    /// names the record.
    fn spec(service: &Service, body: Self::Body) -> impl Future<Output = Result<(String, Self), ApiError>> + Send;
    fn show(caller: &Caller, state: &State, row: &Record<Self>) -> Self::Shown;

    /// Runs the extra checks that apply only to records in a dump.
    fn validate_dump_row(_body: &Self::Body) -> Result<(), ApiError> {
        Ok(())
    }
    /// Returns whether the body omits a field that must keep its stored value when the record is replaced.
    fn omits_fields(_body: &Self::Body) -> bool {
        false
    }
    /// Fills in the fields that the request body omitted, by copying them from the stored record.
    fn fill_omitted(&mut self, _stored: &Self) {}
}

/// Replaces an admin, group, folder or role. `has_omissions` means that the request body left out fields that must keep
/// their stored values.
pub(crate) async fn replace<S: JsonRecord>(
    service: &Service,
    caller: &Caller,
    id: Option<RequestId>,
    name: Name,
    expected: Option<LogIndex>,
    (spec, has_omissions): (S, bool),
) -> Result<AppliedChange, ApiError> {
    if !has_omissions {
        return service.replace_record(caller, id, name, expected, spec).await;
    }
    let edit = |stored: &mut S| {
        let mut spec = spec.clone();
        spec.fill_omitted(stored);
        *stored = spec;
        Ok(())
    };
    service.edit_record(caller, id, &name, expected, edit).await
}

/// The record fields that only the server sets. They are ignored in requests, so that a client can send back a record
/// that it read.
const OUTPUT_ONLY: [&str; 9] =
    ["id", "created_at", "updated_at", "last_login", "revision", "has_password", "users", "admins", "used_quota"];

/// The folder fields that only the server sets, in addition to those in [`OUTPUT_ONLY`].
const FOLDER_OUTPUT_ONLY: [&str; 5] =
    ["filesystem", "groups", "used_quota_size", "used_quota_files", "last_quota_update"];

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
#[schemars(rename = "FolderInput", transform = folder_fields)]
pub(crate) struct FolderBody {
    name: String,
    /// The folder's absolute path on the nodes. It has no effect in this version, so a new value is refused unless it
    /// comes from a dump.
    mapped_path: String,
    description: String,
}

fn folder_fields(schema: &mut Schema) {
    known::add_ignored_fields(schema, &[&OUTPUT_ONLY[..], &FOLDER_OUTPUT_ONLY[..]].concat(), &[]);
    known::set_required(schema, &["name"]);
}

impl FromJsonBody for FolderBody {
    fn from_json(mut body: Value) -> Result<Self, ApiError> {
        known::local_only(body.get("filesystem"), "filesystem.provider")?;
        if let Value::Object(fields) = &mut body {
            for made in FOLDER_OUTPUT_ONLY {
                fields.remove(made);
            }
        }
        deserialize_body(known::strip_of(body, &OUTPUT_ONLY, &[], &[])?)
    }
}

/// A folder.
#[derive(Clone, Serialize, JsonSchema)]
#[schemars(rename = "Folder")]
pub(crate) struct FolderShown {
    #[serde(flatten)]
    base: Base,
    name: String,
    mapped_path: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    description: String,
    used_quota_size: u64,
    used_quota_files: u64,
    last_quota_update: u64,
    /// The names of the groups that mount the folder.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    groups: Vec<String>,
    filesystem: Filesystem,
}

impl JsonRecord for FolderSpec {
    const KEY: &'static str = "name";

    type Body = FolderBody;
    type Shown = FolderShown;

    async fn spec(_service: &Service, body: FolderBody) -> Result<(String, Self), ApiError> {
        Ok((body.name, folder_spec(body.mapped_path, body.description)?))
    }

    fn show(caller: &Caller, state: &State, row: &Record<Self>) -> FolderShown {
        FolderShown {
            base: Base::of(row),
            name: row.name.to_string(),
            mapped_path: row.spec.mapped_path.clone(),
            description: row.spec.description.clone(),
            used_quota_size: 0,
            used_quota_files: 0,
            last_quota_update: 0,
            groups: visible_referrers(caller, state, RecordKind::Folder, &row.name).groups,
            filesystem: Filesystem::default(),
        }
    }
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "RoleInput", transform = role_fields)]
pub(crate) struct RoleBody {
    name: String,
    description: String,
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

    async fn spec(_service: &Service, body: RoleBody) -> Result<(String, Self), ApiError> {
        Ok((body.name, role_spec(body.description)))
    }

    fn show(caller: &Caller, state: &State, row: &Record<Self>) -> RoleShown {
        let by = visible_referrers(caller, state, RecordKind::Role, &row.name);
        RoleShown {
            base: Base::of(row),
            name: row.name.to_string(),
            description: row.spec.description.clone(),
            admins: by.admins,
            users: by.users,
        }
    }
}
