//! The JSON representation of a group, with its settings and mounted folders.

use std::collections::BTreeMap;

use flotilla_model::{GroupSpec, Name, Record, RecordKind, State};
use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{JsonRecord, MountShown, OUTPUT_ONLY, named_body};
use crate::error::ApiError;
use crate::json::body::{FromJsonBody, deserialize_body};
use crate::json::known;
use crate::json::user::{
    Filesystem, FiltersBody, MountBody, PermissionName, RulesShown, Totp, TransferLimits, permissions_shown,
};
use crate::service::callers::visibility::visible_referrers;
use crate::service::records::groups::in_settings;
use crate::service::records::omitted::OmittedFields;
use crate::service::records::record_input::GroupInput;
use crate::service::{Caller, Service};

#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "GroupInput", transform = fields)]
pub(crate) struct GroupBody {
    name: String,
    description: String,
    user_settings: SettingsBody,
    /// The folders that the members mount, at most 64.
    virtual_folders: Vec<MountBody>,
    /// `true` activates a dormant group, as does a new or changed setting. `false` deactivates nothing.
    pub active: bool,
}

fn fields(schema: &mut Schema) {
    known::add_ignored_fields(schema, &OUTPUT_ONLY, &[]);
    known::set_required(schema, &["name"]);
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "GroupSettingsInput", transform = known::of_settings)]
struct SettingsBody {
    /// The members' home, as an absolute path in a configured storage. It may contain `%username%` and `%role%`.
    home_dir: String,
    /// The settings of the members' object store, used instead of `home_dir`. See docs/object-storage.md.
    filesystem: Value,
    max_sessions: u32,
    quota_size: u64,
    quota_files: u64,
    #[schemars(with = "BTreeMap<String, Vec<PermissionName>>")]
    permissions: BTreeMap<String, Vec<String>>,
    upload_bandwidth: u64,
    download_bandwidth: u64,
    /// MiB, as for a user.
    upload_data_transfer: u64,
    download_data_transfer: u64,
    total_data_transfer: u64,
    /// The number of days from a member's creation to its expiry.
    expires_in: u32,
    filters: FiltersBody,
}

impl SettingsBody {
    fn transfer(&self) -> TransferLimits {
        [self.upload_data_transfer, self.download_data_transfer, self.total_data_transfer]
    }
}

impl FromJsonBody for GroupBody {
    fn from_json(body: Value) -> Result<Self, ApiError> {
        let mut body = known::strip_of(body, &OUTPUT_ONLY, &[], &[])?;
        if let Some(settings) = body.get_mut("user_settings") {
            *settings = known::strip_settings(settings.take()).map_err(in_settings)?;
            crate::json::user::fill_empty_permissions(settings);
        }
        deserialize_body(body)
    }
}

impl TryFrom<GroupBody> for GroupInput {
    type Error = ApiError;

    fn try_from(body: GroupBody) -> Result<GroupInput, ApiError> {
        let (transfer, settings) = (body.user_settings.transfer(), body.user_settings);
        if settings.filters.claims_totp() {
            return Err(ApiError::field("user_settings.filters.totp_config", "a group sets two_factor_protocols"));
        }
        let (filters, rules) = settings.filters.parse(transfer, body.virtual_folders)?;
        Ok(GroupInput {
            description: body.description,
            home_dir: settings.home_dir,
            filesystem: settings.filesystem,
            max_sessions: settings.max_sessions,
            quota_size: settings.quota_size,
            quota_files: settings.quota_files,
            permissions: settings.permissions,
            upload_bandwidth: settings.upload_bandwidth,
            download_bandwidth: settings.download_bandwidth,
            expires_in: settings.expires_in,
            filters,
            rules,
        })
    }
}

/// Parses a group in the format of `POST /groups`.
pub fn group_of_json(text: &str) -> Result<(Name, GroupInput), ApiError> {
    let (name, body) = named_body::<GroupSpec>(text)?;
    Ok((name, body.try_into()?))
}

/// A group.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Group")]
pub(crate) struct GroupShown {
    #[serde(flatten)]
    base: super::Base,
    name: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    description: String,
    /// Whether members inherit the settings. It is false for a dormant group, and absent without settings.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "bool")]
    active: Option<bool>,
    user_settings: SettingsShown,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    virtual_folders: Vec<MountShown>,
    /// The names of the group's members.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    users: Vec<String>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "GroupSettings")]
struct SettingsShown {
    #[serde(skip_serializing_if = "String::is_empty")]
    home_dir: String,
    max_sessions: u32,
    quota_size: u64,
    quota_files: u64,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(with = "BTreeMap<String, Vec<PermissionName>>")]
    permissions: BTreeMap<String, Vec<&'static str>>,
    upload_bandwidth: u64,
    download_bandwidth: u64,
    expires_in: u32,
    #[serde(flatten)]
    rules: RulesShown,
    filesystem: Filesystem,
}

impl JsonRecord for GroupSpec {
    const KEY: &'static str = "name";

    type Body = GroupBody;
    type Shown = GroupShown;

    fn name(body: &GroupBody) -> &str {
        &body.name
    }

    async fn spec(service: &Service, name: &Name, body: GroupBody) -> Result<Self, ApiError> {
        let convert = if body.active { Service::group_spec } else { Service::resent_group };
        convert(service, &service.local_state(), name, body.try_into()?)
    }

    fn filesystem(body: &mut GroupBody) -> Option<&mut Value> {
        Some(&mut body.user_settings.filesystem)
    }

    fn omitted(body: &GroupBody) -> OmittedFields {
        body.user_settings.filters.omitted(body.user_settings.transfer(), &body.virtual_folders)
    }

    fn fill_omitted(&mut self, stored: &Self, omitted: &OmittedFields) {
        let is_dormant = self.is_dormant();
        omitted.fill_rules(&mut self.rules, &stored.rules);
        omitted.fill_mounts(&mut self.virtual_folders, &stored.virtual_folders);
        self.is_active = !is_dormant && self.has_settings();
    }

    fn show(service: &Service, caller: &Caller, state: &State, row: &Record<Self>) -> GroupShown {
        let settings = &row.spec.settings;
        let mounted = |mount| MountShown::of(service, Some(caller), state, mount);
        GroupShown {
            base: super::Base::of(row),
            name: row.name.to_string(),
            description: row.spec.description.clone(),
            active: row.spec.has_settings().then_some(row.spec.is_active),
            user_settings: SettingsShown {
                home_dir: settings.home_dir.clone(),
                max_sessions: settings.max_sessions,
                quota_size: settings.quota_size,
                quota_files: settings.quota_files,
                permissions: permissions_shown(&settings.permissions),
                upload_bandwidth: settings.upload_bandwidth,
                download_bandwidth: settings.download_bandwidth,
                expires_in: settings.expires_in,
                rules: RulesShown::of(&settings.filters, &row.spec.rules, Totp::default()),
                filesystem: Filesystem::of(service.record_filesystem(state, RecordKind::Group, &row.name)),
            },
            virtual_folders: row.spec.virtual_folders.iter().filter_map(mounted).collect(),
            users: visible_referrers(caller, state, RecordKind::Group, &row.name).users,
        }
    }
}
