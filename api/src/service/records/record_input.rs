//! The fields of admins, groups, folders and roles as received over gRPC or REST, and their validation. The field names
//! match the API's.

use std::collections::BTreeMap;

use flotilla_model::{AdminSpec, Filters, Rules};

use crate::error::ApiError;
use crate::service::Service;
use crate::service::request::checks::{self, PasswordKind};

#[derive(Clone, Debug, Default)]
pub struct AdminInput {
    /// 0 is disabled and 1 is enabled. A new admin is enabled by default.
    pub status: Option<u32>,
    /// The new password or its hash. If it is empty or absent, an existing admin keeps the stored password.
    pub password: Option<String>,
    pub password_kind: PasswordKind,
    pub permissions: Vec<String>,
    pub email: String,
    pub description: String,
    pub additional_info: String,
    /// The role whose users the admin is restricted to, or empty for no restriction.
    pub role: String,
    pub allow_list: Vec<String>,
    pub allow_api_key_auth: bool,
}

#[derive(Clone, Debug, Default)]
pub struct GroupInput {
    pub description: String,
    pub home_dir: String,
    /// The settings of the members' object store. If they name a non-local provider, `home_dir` is ignored.
    pub filesystem: serde_json::Value,
    pub max_sessions: u32,
    pub quota_size: u64,
    pub quota_files: u64,
    pub permissions: BTreeMap<String, Vec<String>>,
    pub upload_bandwidth: u64,
    pub download_bandwidth: u64,
    pub expires_in: u32,
    pub filters: Filters,
    /// The rules and mounts.
    pub rules: Rules,
}

#[derive(Clone, Debug, Default)]
pub struct FolderInput {
    pub mapped_path: String,
    /// The settings of the folder's own object store. If they name a non-local provider, `mapped_path` is ignored.
    pub filesystem: serde_json::Value,
    pub description: String,
    pub quota_size: u64,
    pub quota_files: u64,
}

impl Service {
    /// Validates a request's admin fields and converts them to the settings to store. The password is hashed last,
    /// because hashing is expensive.
    pub async fn admin_spec(&self, input: AdminInput) -> Result<AdminSpec, ApiError> {
        let input = AdminInput { status: input.status.or(Some(1)), ..input };
        let mut spec = EMPTY.clone();
        for field in ADMIN_FIELDS {
            set_admin_field(&mut spec, &input, field)?;
        }
        spec.password_hash = self.admin_hash(input.password, input.password_kind).await?;
        Ok(spec)
    }

    pub async fn admin_hash(&self, password: Option<String>, kind: PasswordKind) -> Result<Option<String>, ApiError> {
        match password.filter(|password| !password.is_empty()) {
            Some(password) => self.hash(password, kind).await.map(Some),
            None => Ok(None),
        }
    }
}

const EMPTY: AdminSpec = AdminSpec {
    status: flotilla_model::Status::Enabled,
    password_hash: None,
    permissions: Vec::new(),
    email: String::new(),
    description: String::new(),
    additional_info: String::new(),
    role: None,
    allow_list: Vec::new(),
    allow_api_key_auth: false,
};

/// The names of all admin fields except the password, as written in a gRPC update mask.
pub const ADMIN_FIELDS: [&str; 8] =
    ["status", "permissions", "email", "description", "additional_info", "role", "allow_list", "allow_api_key_auth"];

/// Validates one field of `input` and copies it to `spec`.
pub fn set_admin_field(spec: &mut AdminSpec, input: &AdminInput, field: &str) -> Result<(), ApiError> {
    match field {
        "status" => spec.status = checks::required_status(input.status)?,
        "permissions" => {
            checks::admin_permissions(&input.permissions)?;
            spec.permissions.clone_from(&input.permissions);
        }
        "email" => spec.email.clone_from(&input.email),
        "description" => spec.description.clone_from(&input.description),
        "additional_info" => spec.additional_info.clone_from(&input.additional_info),
        "role" => spec.role = checks::optional_name("role", &input.role)?,
        "allow_list" => {
            spec.allow_list = checks::networks("filters.allow_list", &input.allow_list)?;
        }
        "allow_api_key_auth" => spec.allow_api_key_auth = input.allow_api_key_auth,
        other => return Err(cannot_change(other)),
    }
    Ok(())
}

pub(crate) fn cannot_change(field: &str) -> ApiError {
    ApiError::field("update_mask", format_args!("{field:?} cannot be changed"))
}
