//! The JSON representation of a user, compatible with SFTPGo's clients.

mod filters;
mod old_spellings;
mod rules;
mod shown;

use std::collections::BTreeMap;

use flotilla_model::{Permission, Username};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::body::{FromJsonBody, deserialize_body};
use super::known;
use crate::error::ApiError;
use crate::service::records::input::UserInput;
use crate::service::records::omitted::OmittedFields;
use crate::service::request::checks::PasswordKind;
pub use filters::rules_to_json;
pub(crate) use filters::{FiltersBody, RulesShown, Totp, TransferLimits, is_unset};
pub(crate) use rules::MountBody;
pub(crate) use shown::{Filesystem, Nothing, UserShown, membership_shown, permissions_shown};

/// The body of a user request. `known.rs` lists further accepted fields. Any other field is refused.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "UserInput", description = "", transform = user_fields)]
pub(crate) struct UserBody {
    /// The user's name, at most 255 bytes, without `/` and `:`. Optional in a PUT, whose URL names the user.
    pub username: String,
    /// 0 is disabled and 1 is enabled. A new user is enabled by default. A PUT needs the field.
    #[schemars(range(max = 1))]
    pub status: Option<u32>,
    email: String,
    /// When the user expires, in milliseconds since 1970. 0 means never.
    expiration_date: u64,
    /// A plain password, or a hash in a supported format. A PUT keeps the stored password if the field is omitted,
    /// and removes it if the field is empty.
    pub password: Option<String>,
    /// How to interpret `password`. `auto` stores a supported hash, refuses other hashes, and treats anything else as a
    /// plain password. `clear` always treats it as a plain password. `hash` requires a hash.
    pub password_kind: PasswordKind,
    /// The user's SSH public keys, each as a line in `authorized_keys` format.
    public_keys: Vec<String>,
    /// An absolute path in a configured storage. If empty, a folder named after the user in the first storage.
    pub home_dir: String,
    /// The settings of the user's own object store, used instead of `home_dir`. See docs/object-storage.md.
    pub filesystem: Value,
    /// The owner of new files on the nodes. 0 means the service's own user.
    uid: u32,
    gid: u32,
    /// The maximum number of concurrent sessions. 0 means unlimited.
    max_sessions: u32,
    /// The maximum total size of the user's files, in bytes. 0 means unlimited.
    quota_size: u64,
    /// The maximum number of files. 0 means unlimited.
    quota_files: u64,
    /// The permissions by path. An entry for `/` is required. A plain list is taken as that entry.
    #[schemars(with = "BTreeMap<String, Vec<PermissionName>>")]
    permissions: BTreeMap<String, Vec<String>>,
    /// The upload rate limit in KB/s. 0 means unlimited.
    upload_bandwidth: u64,
    /// The download rate limit in KB/s. 0 means unlimited.
    download_bandwidth: u64,
    /// The MiB that the user may upload until the counters are reset. 0 means unlimited.
    upload_data_transfer: u64,
    download_data_transfer: u64,
    /// The MiB for uploads and downloads together. It replaces the other two limits.
    total_data_transfer: u64,
    description: String,
    /// Free text.
    additional_info: String,
    /// The groups that the user belongs to, at most 8. Only one can be the primary group. A PUT that omits the field
    /// keeps only the groups with which LDAP restricts the user.
    #[schemars(with = "Vec<MembershipBody>")]
    groups: Option<Vec<MembershipBody>>,
    /// The user's role. Admins with a role see and change only that role's users.
    role: String,
    filters: FiltersBody,
    /// The folders that the user mounts, at most 64.
    virtual_folders: Vec<MountBody>,
}

impl UserBody {
    /// Returns the omitted fields that a replacement keeps, apart from the password.
    pub(crate) fn omitted(&self) -> OmittedFields {
        let of_rules = self.filters.omitted(self.transfer(), &self.virtual_folders);
        OmittedFields { status: self.status.is_none(), groups: self.groups.is_none(), ..of_rules }
    }

    /// Returns whether the body has `"password": ""`, which removes the password.
    pub(crate) fn has_empty_password(&self) -> bool {
        self.password.as_deref() == Some("")
    }

    fn transfer(&self) -> TransferLimits {
        [self.upload_data_transfer, self.download_data_transfer, self.total_data_transfer]
    }
}

fn user_fields(schema: &mut schemars::Schema) {
    known::of_users(schema);
    old_spellings::describe(schema);
    known::set_required(schema, &["username", "permissions"]);
}

/// A user's membership in a group.
#[derive(Clone, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Membership")]
pub(crate) struct MembershipBody {
    pub name: String,
    /// The kind of membership: 1 for the primary group, 2 for a secondary group, 3 for plain membership.
    #[schemars(range(min = 1, max = 3))]
    pub r#type: u32,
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
        let mut body = known::strip(body)?;
        old_spellings::rewrite(&mut body)?;
        fill_empty_permissions(&mut body);
        deserialize_body(body)
    }
}

/// Reads `null` as a path without permissions. SFTPGo's Terraform provider sends that, and SFTPGo stores it.
pub(crate) fn fill_empty_permissions(settings: &mut Value) {
    let Some(by_path) = settings.get_mut("permissions").and_then(Value::as_object_mut) else { return };
    for names in by_path.values_mut().filter(|names| names.is_null()) {
        *names = Value::Array(Vec::new());
    }
}

/// Parses a user in the format of `POST /users`.
pub fn user_of_json(text: &str) -> Result<(Username, UserInput), ApiError> {
    let body = UserBody::from_json(serde_json::from_str(text).map_err(|error| ApiError::field("user_json", error))?)?;
    Ok((flotilla_auth::name::username(&body.username)?, body.try_into()?))
}

impl TryFrom<UserBody> for UserInput {
    type Error = ApiError;

    fn try_from(body: UserBody) -> Result<UserInput, ApiError> {
        let (transfer, claims_totp) = (body.transfer(), body.filters.claims_totp());
        let (filters, rules) = body.filters.parse(transfer, body.virtual_folders)?;
        Ok(UserInput {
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
            filters,
            rules,
            claims_totp,
            groups: body.groups.into_iter().flatten().map(|one| (one.name, one.r#type)).collect(),
            role: body.role,
            email: body.email,
            description: body.description,
            additional_info: body.additional_info,
        })
    }
}
