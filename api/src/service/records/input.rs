//! The fields of a user as received over gRPC or REST, and their validation. The field names match the API's.

use std::collections::BTreeMap;

use flotilla_model::{Filters, Rules, Status, TotpOwner, UserPatch, UserSpec, Username};

use super::filesystem::WithSecret;
use super::rule_input;
use crate::error::ApiError;
use crate::service::Service;
use crate::service::request::checks::{self, PasswordKind};

/// The input to create or replace a user. The state machine later checks the lengths of its strings and lists.
#[derive(Clone, Debug, Default)]
pub struct UserInput {
    /// 0 is disabled and 1 is enabled. A new user is enabled by default.
    pub status: Option<u32>,
    pub expiration_date: u64,
    pub password: Option<String>,
    pub password_kind: PasswordKind,
    pub public_keys: Vec<String>,
    /// The home path. If empty, a folder named after the user in the first storage.
    pub home_dir: String,
    /// The settings of the user's own object store. If they name a non-local provider, `home_dir` is ignored.
    pub filesystem: serde_json::Value,
    pub uid: u32,
    pub gid: u32,
    pub max_sessions: u32,
    pub quota_size: u64,
    pub quota_files: u64,
    pub permissions: BTreeMap<String, Vec<String>>,
    pub upload_bandwidth: u64,
    pub download_bandwidth: u64,
    pub filters: Filters,
    pub email: String,
    pub description: String,
    pub additional_info: String,
    /// The user's groups, each with the membership type: 1 (primary), 2 (secondary) or 3 (plain).
    pub groups: Vec<(String, u32)>,
    /// The name of the user's role, or empty for none.
    pub role: String,
    /// The rules and mounts. An update mask names them as `rules.NAME` and `virtual_folders`.
    pub rules: Rules,
    /// Whether the request says that the user has one-time codes. It cannot turn them on.
    pub claims_totp: bool,
}

impl Service {
    /// Validates a request's user fields and converts them to the settings to store. The password is hashed last,
    /// because hashing is expensive.
    pub async fn spec(&self, username: &Username, input: UserInput) -> Result<WithSecret<UserSpec>, ApiError> {
        self.require_readable(rule_input::set_rules(&input.rules))?;
        if input.claims_totp {
            crate::service::callers::totp::check_enrolled(&self.local_state(), &TotpOwner::User(username.clone()))?;
        }
        let WithSecret { record: home, sealed } = self.home_of(username, &input.filesystem, &input.home_dir).await?;
        let mut spec = UserSpec {
            status: input.status.map_or(Ok(Status::Enabled), checks::status)?,
            expiration_date: input.expiration_date,
            password_hash: None,
            public_keys: checks::public_keys(input.public_keys)?,
            home,
            uid: checks::id("uid", input.uid)?,
            gid: checks::id("gid", input.gid)?,
            max_sessions: input.max_sessions,
            quota_size: input.quota_size,
            quota_files: input.quota_files,
            permissions: checks::permissions(input.permissions)?,
            upload_bandwidth: input.upload_bandwidth,
            download_bandwidth: input.download_bandwidth,
            filters: checks::filters(input.filters)?,
            email: input.email,
            description: input.description,
            additional_info: input.additional_info,
            groups: checks::memberships(&input.groups)?,
            role: checks::optional_name("role", &input.role)?,
            rules: rule_input::normalize_all(&input.rules)?,
        };
        if let Some(password) = input.password.filter(|password| !password.is_empty()) {
            spec.password_hash = Some(self.hash(password, input.password_kind).await?);
        }
        Ok(WithSecret { record: spec, sealed })
    }

    /// Builds a partial update of a user from the fields of `input` that `mask` names. Fails if `mask` is empty or
    /// names an unknown field.
    pub async fn patch(
        &self,
        username: &Username,
        mask: &[String],
        input: UserInput,
    ) -> Result<WithSecret<UserPatch>, ApiError> {
        if mask.is_empty() {
            return Err(ApiError::field("update_mask", "names no field"));
        }
        let mut patch = UserPatch::default();
        let mut password = None;
        let UserInput { permissions, filters, public_keys, .. } = &input;
        for field in mask {
            match field.as_str() {
                "status" => patch.status = Some(checks::required_status(input.status)?),
                "expiration_date" => patch.expiration_date = Some(input.expiration_date),
                "password" => password = Some(input.password.clone()),
                "public_keys" => patch.public_keys = Some(checks::public_keys(public_keys.clone())?),
                "home_dir" => patch.home = Some(self.root_of(&input.home_dir)?),
                "filesystem" => {}
                "uid" => patch.uid = Some(checks::id("uid", input.uid)?),
                "gid" => patch.gid = Some(checks::id("gid", input.gid)?),
                "max_sessions" => patch.max_sessions = Some(input.max_sessions),
                "quota_size" => patch.quota_size = Some(input.quota_size),
                "quota_files" => patch.quota_files = Some(input.quota_files),
                "permissions" => patch.permissions = Some(checks::permissions(permissions.clone())?),
                "upload_bandwidth" => patch.upload_bandwidth = Some(input.upload_bandwidth),
                "download_bandwidth" => patch.download_bandwidth = Some(input.download_bandwidth),
                "filters" => patch.filters = Some(checks::filters(filters.clone())?),
                "email" => patch.email = Some(input.email.clone()),
                "description" => patch.description = Some(input.description.clone()),
                "groups" => patch.groups = Some(checks::memberships(&input.groups)?),
                "role" => patch.role = Some(checks::optional_name("role", &input.role)?),
                "additional_info" => patch.additional_info = Some(input.additional_info.clone()),
                other => patch.rules.push(rule_input::masked(&input.rules, other)?),
            }
        }
        self.require_readable(patch.rules.iter().cloned())?;
        if let Some(password) = password {
            patch.password_hash = Some(match password {
                Some(password) => Some(self.hash(password, input.password_kind).await?),
                None => None,
            });
        }
        if !mask.iter().any(|field| field == "filesystem") {
            return Ok(patch.into());
        }
        let WithSecret { record: home, sealed } = self.home_of(username, &input.filesystem, &input.home_dir).await?;
        Ok(WithSecret { record: UserPatch { home: Some(home), ..patch }, sealed })
    }
}
