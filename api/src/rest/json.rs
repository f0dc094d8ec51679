//! A user as SFTPGo's clients read and write it.

pub(crate) mod known;
mod shown;

use std::collections::BTreeMap;

use flotilla_model::{Filters, Permission, Username};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::page::{self, Received};
use crate::error::ApiError;
use crate::service::checks::PasswordKind;
use crate::service::input::UserInput;
pub(crate) use shown::{Filesystem, FiltersShown, Nothing, Totp, UserShown, permissions_shown};

/// What a client may send beside what `known.rs` knows. Another field is refused by name.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "UserInput", description = "", transform = user_fields)]
pub(crate) struct UserBody {
    /// At most 255 bytes, without `/` and `:`. A replacement may leave it out: the path names it.
    pub username: String,
    /// 0: disabled, 1: enabled. Left out: enabled in a creation, as stored in a replacement.
    #[schemars(range(max = 1))]
    pub status: Option<u32>,
    email: String,
    /// Milliseconds since 1970; 0: never.
    expiration_date: u64,
    /// Plain, or a hash of a known kind. Left out in a replacement: the stored one stays.
    pub password: Option<String>,
    /// What `password` is: `auto` is told by its form (a known hash is kept, other hashes are refused, all else is the password
    /// itself), `clear` is the password whatever it looks like, `hash` is a hash.
    pub password_kind: PasswordKind,
    /// Lines of `authorized_keys`.
    public_keys: Vec<String>,
    /// An absolute path under a storage of the nodes; empty: one of the user's name in the first storage.
    home_dir: String,
    /// The user's own storage, which takes the place of `home_dir`: see docs/object-storage.md.
    filesystem: Value,
    /// Whose new files are on the nodes; 0: the service's own user.
    uid: u32,
    gid: u32,
    /// 0: no limit.
    max_sessions: u32,
    /// Bytes; 0: no limit.
    quota_size: u64,
    /// Files; 0: no limit.
    quota_files: u64,
    /// By path; `/` is needed.
    #[schemars(with = "BTreeMap<String, Vec<PermissionName>>")]
    permissions: BTreeMap<String, Vec<String>>,
    /// KB/s; 0: no limit.
    upload_bandwidth: u64,
    /// KB/s; 0: no limit.
    download_bandwidth: u64,
    description: String,
    /// Free text.
    additional_info: String,
    /// At most 8, one of them primary.
    groups: Vec<MembershipBody>,
    /// Admins of a role see and change only the users of it.
    role: String,
    filters: FiltersBody,
}

fn user_fields(schema: &mut schemars::Schema) {
    known::of_users(schema);
    known::needed(schema, &["username", "permissions"]);
}

/// A group of a user.
#[derive(Clone, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Membership")]
pub(crate) struct MembershipBody {
    name: String,
    /// 1: primary, 2: secondary, 3: membership.
    #[schemars(range(min = 1, max = 3))]
    r#type: u32,
}

/// The filters that have an effect.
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

/// The name of a user's permission, for the document: a text, since few generators make a map of lists of an enumeration.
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

impl Received for UserBody {
    /// Says which field was wrong.
    fn receive(body: Value) -> Result<UserBody, ApiError> {
        page::typed(known::strip(body)?)
    }
}

/// A user as `POST /users` takes it, with its name.
pub(crate) fn user_of_json(text: &str) -> Result<(Username, UserInput), ApiError> {
    let body = UserBody::receive(serde_json::from_str(text).map_err(|error| ApiError::field("user_json", error))?)?;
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
