//! The JSON representation of a user, compatible with SFTPGo's clients.

pub(crate) mod known;
mod shown;

use std::collections::BTreeMap;

use flotilla_model::{Filters, Permission, Username};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::extract::{self, FromJsonBody};
use crate::error::ApiError;
use crate::service::checks::PasswordKind;
use crate::service::input::UserInput;
pub(crate) use shown::{Filesystem, FiltersShown, Nothing, Totp, UserShown, permissions_shown};

/// The body of a user request. `known.rs` lists further accepted fields. Any other field is refused.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "UserInput", description = "", transform = user_fields)]
pub(crate) struct UserBody {
    /// The user's name, at most 255 bytes, without `/` and `:`. Optional in a PUT, whose URL names the user.
    pub username: String,
    /// 0 is disabled and 1 is enabled. If omitted, a new user is enabled and a replaced user keeps its status.
    #[schemars(range(max = 1))]
    pub status: Option<u32>,
    email: String,
    /// When the user expires, in milliseconds since 1970. 0 means never.
    expiration_date: u64,
    /// A plain password, or a hash in a supported format. If a PUT omits it, the stored password is kept.
    pub password: Option<String>,
    /// How to interpret `password`. `auto` stores a supported hash, refuses other hashes, and treats anything else as a
    /// plain password. `clear` always treats it as a plain password. `hash` requires a hash.
    pub password_kind: PasswordKind,
    /// The user's SSH public keys, each as a line in `authorized_keys` format.
    public_keys: Vec<String>,
    /// An absolute path in a configured storage. If empty, a folder named after the user in the first storage.
    home_dir: String,
    /// The settings of the user's own object store, used instead of `home_dir`. See docs/object-storage.md.
    filesystem: Value,
    /// The owner of new files on the nodes. 0 means the service's own user.
    uid: u32,
    gid: u32,
    /// The maximum number of concurrent sessions. 0 means unlimited.
    max_sessions: u32,
    /// The maximum total size of the user's files, in bytes. 0 means unlimited.
    quota_size: u64,
    /// The maximum number of files. 0 means unlimited.
    quota_files: u64,
    /// The permissions by path. An entry for `/` is required.
    #[schemars(with = "BTreeMap<String, Vec<PermissionName>>")]
    permissions: BTreeMap<String, Vec<String>>,
    /// The upload rate limit in KB/s. 0 means unlimited.
    upload_bandwidth: u64,
    /// The download rate limit in KB/s. 0 means unlimited.
    download_bandwidth: u64,
    description: String,
    /// Free text.
    additional_info: String,
    /// The groups that the user belongs to, at most 8. Only one can be the primary group.
    groups: Vec<MembershipBody>,
    /// The user's role. Admins with a role see and change only that role's users.
    role: String,
    filters: FiltersBody,
}

fn user_fields(schema: &mut schemars::Schema) {
    known::of_users(schema);
    known::set_required(schema, &["username", "permissions"]);
}

/// A user's membership in a group.
#[derive(Clone, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Membership")]
pub(crate) struct MembershipBody {
    name: String,
    /// The kind of membership: 1 for the primary group, 2 for a secondary group, 3 for plain membership.
    #[schemars(range(min = 1, max = 3))]
    r#type: u32,
}

/// The supported restrictions on a user's addresses, login methods, protocols and upload size.
#[derive(Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "FiltersInput", description = "", transform = known::of_filters)]
pub(crate) struct FiltersBody {
    allowed_ip: Vec<String>,
    denied_ip: Vec<String>,
    denied_login_methods: Vec<String>,
    denied_protocols: Vec<String>,
    max_upload_file_size: u64,
}

/// A marker type that gives a user permission its OpenAPI schema. The schema is a string, not an enum, because few
/// client generators support enums nested in a map of lists.
pub(crate) enum PermissionName {}

impl JsonSchema for PermissionName {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Permission".into()
    }

    fn inline_schema() -> bool {
        true
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        let names = Permission::NAMES.map(|(_, name)| name).join(", ");
        schemars::json_schema!({"type": "string", "description": format!("One of: {names}")})
    }
}

impl FromJsonBody for UserBody {
    fn from_json(body: Value) -> Result<UserBody, ApiError> {
        extract::deserialize_body(known::strip(body)?)
    }
}

/// Parses a user in the format of `POST /users`.
pub(crate) fn user_of_json(text: &str) -> Result<(Username, UserInput), ApiError> {
    let body = UserBody::from_json(serde_json::from_str(text).map_err(|error| ApiError::field("user_json", error))?)?;
    Ok((flotilla_auth::name::username(&body.username)?, body.into()))
}

impl From<FiltersBody> for Filters {
    fn from(body: FiltersBody) -> Filters {
        Filters {
            allowed_ip: body.allowed_ip,
            denied_ip: body.denied_ip,
            denied_login_methods: body.denied_login_methods,
            denied_protocols: body.denied_protocols,
            max_upload_file_size: body.max_upload_file_size,
        }
    }
}

impl From<UserBody> for UserInput {
    fn from(body: UserBody) -> UserInput {
        UserInput {
            status: body.status,
            expiration_date: body.expiration_date,
            password: body.password,
            password_kind: body.password_kind,
            public_keys: body.public_keys,
            home_dir: body.home_dir,
            filesystem: body.filesystem,
            uid: body.uid,
            gid: body.gid,
            max_sessions: body.max_sessions,
            quota_size: body.quota_size,
            quota_files: body.quota_files,
            permissions: body.permissions,
            upload_bandwidth: body.upload_bandwidth,
            download_bandwidth: body.download_bandwidth,
            filters: body.filters.into(),
            groups: body.groups.into_iter().map(|one| (one.name, one.r#type)).collect(),
            role: body.role,
            email: body.email,
            description: body.description,
            additional_info: body.additional_info,
        }
    }
}
