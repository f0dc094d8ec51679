//! The JSON representation of a virtual folder, alone and as a mount.

use flotilla_model::{Folder, FolderSpec, Mount, Name, RecordKind, State};
use flotilla_proto::convert;
use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Base, JsonRecord, OUTPUT_ONLY, named_body};
use crate::error::ApiError;
use crate::json::body::{FromJsonBody, deserialize_body};
use crate::json::known;
use crate::json::user::{Filesystem, is_unset};
use crate::service::callers::visibility::visible_referrers;
use crate::service::records::folders::folder_usage;
use crate::service::records::omitted::OmittedFields;
use crate::service::records::record_input::FolderInput;
use crate::service::{Caller, Service};

#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "FolderInput", transform = fields)]
pub(crate) struct FolderBody {
    name: String,
    /// An absolute path in a configured storage. It may contain `%username%` and `%role%`.
    mapped_path: String,
    /// The settings of the folder's own object store, used instead of `mapped_path`. See docs/object-storage.md.
    filesystem: Value,
    description: String,
    /// The limit in bytes for all of the folder's users together. 0 means unlimited. A PUT that omits it keeps it.
    quota_size: Option<u64>,
    /// The maximum number of files. 0 means unlimited. A PUT that omits it keeps it.
    quota_files: Option<u64>,
}

fn output_only() -> Vec<&'static str> {
    [&OUTPUT_ONLY[..], &["groups", "used_quota_size", "used_quota_files", "last_quota_update"]].concat()
}

fn fields(schema: &mut Schema) {
    known::add_ignored_fields(schema, &output_only(), &[]);
    known::set_required(schema, &["name"]);
}

impl FromJsonBody for FolderBody {
    fn from_json(body: Value) -> Result<Self, ApiError> {
        deserialize_body(known::strip_of(body, &output_only(), &[], &[])?)
    }
}

impl From<FolderBody> for FolderInput {
    fn from(FolderBody { mapped_path, filesystem, description, quota_size, quota_files, .. }: FolderBody) -> Self {
        let (quota_size, quota_files) = (quota_size.unwrap_or_default(), quota_files.unwrap_or_default());
        FolderInput { mapped_path, filesystem, description, quota_size, quota_files }
    }
}

/// Parses a folder in the format of `POST /folders`.
pub fn folder_of_json(text: &str) -> Result<(Name, FolderInput), ApiError> {
    named_body::<FolderSpec>(text).map(|(name, body)| (name, body.into()))
}

/// A folder.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Folder")]
pub(crate) struct FolderShown {
    #[serde(flatten)]
    fields: FolderFields,
    #[serde(skip_serializing_if = "is_unset")]
    quota_size: u64,
    #[serde(skip_serializing_if = "is_unset")]
    quota_files: u64,
    /// The names of the users who mount the folder themselves.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    users: Vec<String>,
}

/// The fields of a folder that its mounts show too.
#[derive(Serialize, JsonSchema)]
struct FolderFields {
    #[serde(flatten)]
    base: Base,
    name: String,
    mapped_path: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    description: String,
    /// The bytes that the quota is held against. A folder inside a home has the usage of that home.
    used_quota_size: u64,
    used_quota_files: u64,
    last_quota_update: u64,
    /// The names of the groups that mount the folder.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    groups: Vec<String>,
    filesystem: Filesystem,
}

impl FolderFields {
    fn of(service: &Service, state: &State, row: &Folder, groups: Vec<String>) -> FolderFields {
        let (used_quota_size, used_quota_files) = folder_usage(state, &row.spec);
        FolderFields {
            base: Base::of(row),
            name: row.name.to_string(),
            mapped_path: row.spec.mapped_path.clone(),
            description: row.spec.description.clone(),

            used_quota_size,
            used_quota_files,
            last_quota_update: 0,
            groups,
            filesystem: Filesystem::of(service.record_filesystem(state, RecordKind::Folder, &row.name)),
        }
    }
}

impl JsonRecord for FolderSpec {
    const KEY: &'static str = "name";

    type Body = FolderBody;
    type Shown = FolderShown;

    fn name(body: &FolderBody) -> &str {
        &body.name
    }

    async fn spec(service: &Service, name: &Name, body: FolderBody) -> Result<Self, ApiError> {
        service.folder_spec(&service.local_state(), name, body.into())
    }

    fn filesystem(body: &mut FolderBody) -> Option<&mut Value> {
        Some(&mut body.filesystem)
    }

    fn omitted(body: &FolderBody) -> OmittedFields {
        let limits = [("quota_size", body.quota_size), ("quota_files", body.quota_files)];
        let names = limits.into_iter().filter_map(|(name, limit)| limit.is_none().then_some(name)).collect();
        OmittedFields { names, ..OmittedFields::default() }
    }

    fn fill_omitted(&mut self, stored: &Self, omitted: &OmittedFields) {
        // The mounts in a dump may have given a limit that its folder omits.
        if omitted.names.contains(&"quota_size") && self.quota_size == 0 {
            self.quota_size = stored.quota_size;
        }
        if omitted.names.contains(&"quota_files") && self.quota_files == 0 {
            self.quota_files = stored.quota_files;
        }
    }

    fn show(service: &Service, caller: &Caller, state: &State, row: &Folder) -> FolderShown {
        let by = visible_referrers(caller, state, RecordKind::Folder, &row.name);
        let fields = FolderFields::of(service, state, row, by.groups);
        FolderShown { fields, quota_size: row.spec.quota_size, quota_files: row.spec.quota_files, users: by.users }
    }
}

/// A folder mounted by a user or a group.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Mount")]
pub(crate) struct MountShown {
    #[serde(flatten)]
    folder: FolderFields,
    virtual_path: String,
    /// The folder's limit in bytes, or -1 if the mount was saved with that.
    quota_size: i64,
    quota_files: i64,
    /// The subfolder that is mounted, with a leading slash.
    #[serde(skip_serializing_if = "is_unset")]
    subpath: String,
    #[serde(skip_serializing_if = "is_unset")]
    read_only: bool,
}

impl MountShown {
    /// Shows a mount, unless its folder is gone. The folder's groups are listed only for a `caller`.
    pub(crate) fn of(service: &Service, caller: Option<&Caller>, state: &State, mount: &Mount) -> Option<MountShown> {
        let Mount { folder, virtual_path, quota_size, quota_files, subpath, read_only } =
            convert::with_folder_quota(state, mount);
        let by = caller.map(|caller| visible_referrers(caller, state, RecordKind::Folder, &folder)).unwrap_or_default();
        let folder = FolderFields::of(service, state, state.record::<FolderSpec>(&folder)?, by.groups);
        let subpath = if subpath.is_empty() { subpath } else { format!("/{subpath}") };
        Some(MountShown { folder, virtual_path, quota_size, quota_files, subpath, read_only })
    }
}
