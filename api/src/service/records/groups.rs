//! Turns the fields of a request into a group, and decides whether its members inherit from it.

use std::collections::BTreeMap;

use flotilla_model::{
    GroupSettings, GroupSpec, LogIndex, Name, Permission, RecordKind, RequestId, Root, Rule, SealedSecret, Spec, State,
    StorageName, UserSpec,
};
use serde_json::Value;

use super::filesystem::{WithSecret, is_local};
use super::nested_fields::{TRANSFER, copy_filter, copy_transfer};
use super::omitted::OmittedFields;
use super::record_input::GroupInput;
use super::rule_input;
use crate::error::ApiError;
use crate::service::request::{checks, request_context};
use crate::service::{AppliedChange, Caller, Service};

impl Service {
    /// Validates a request's group fields and converts them to an active group.
    pub fn group_spec(&self, state: &State, name: &Name, input: GroupInput) -> Result<GroupSpec, ApiError> {
        let mut spec = dormant_group(&input)?;
        self.activate(state, name, &mut spec, Some(&input.filesystem))?;
        Ok(spec)
    }

    /// Like [`Self::group_spec`], but a dormant group stays so if the request only sends back stored settings.
    pub(crate) fn resent_group(&self, state: &State, name: &Name, input: GroupInput) -> Result<GroupSpec, ApiError> {
        let spec = dormant_group(&input)?;
        if spec.is_dormant() && is_local(&input.filesystem) && adds_nothing(state, name, &spec) {
            request_context::warn(format!("group {name} stays dormant: `flotilla group activate` puts it in force"));
            return Ok(spec);
        }
        self.group_spec(state, name, input)
    }

    /// Copies the fields of `input` that `mask` names to `spec`. Any field but the description activates the group.
    pub(crate) fn patch_group(
        &self,
        name: &Name,
        spec: &mut GroupSpec,
        mask: &[String],
        input: &GroupInput,
        omitted: &OmittedFields,
    ) -> Result<(), ApiError> {
        let (state, mut filesystem) = (self.local_state(), None);
        for field in mask {
            match field.as_str() {
                "description" => spec.description.clone_from(&input.description),
                "user_settings" => spec.settings = settings(input)?,
                "active" => {}
                "filesystem" => filesystem = Some(&input.filesystem),
                path if path.starts_with("user_settings.") => copy_setting(&mut spec.settings, input, path)?,
                path if path.starts_with(TRANSFER) => {
                    copy_transfer(&mut spec.rules.transfer_quota, &input.rules.transfer_quota, path)?;
                }
                other => match rule_input::masked(&input.rules, other)? {
                    Rule::Mounts(mut mounts) => {
                        omitted.fill_mounts(&mut mounts, &spec.virtual_folders);
                        spec.virtual_folders = mounts;
                    }
                    rule => spec.rules.extend([rule]),
                },
            }
        }
        // The parts of a transfer quota depend on each other, so they are normalized together.
        if mask.iter().any(|path| path.starts_with(TRANSFER)) {
            let quota = rule_input::normalize(Rule::TransferQuota(spec.rules.transfer_quota))?;
            spec.rules.set(quota);
        }
        if mask.iter().all(|field| field == "description") {
            return Ok(());
        }
        self.activate(&state, name, spec, filesystem)
    }

    /// Puts the stored settings of a dormant group in force.
    pub async fn activate_group(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        name: &Name,
        expected: Option<LogIndex>,
    ) -> Result<AppliedChange, ApiError> {
        self.edit_record(caller, id, name, expected, |spec| self.activate_spec(name, spec)).await
    }

    /// Puts the settings of `spec` in force, as a part of an edit.
    pub fn activate_spec(&self, name: &Name, spec: &mut GroupSpec) -> Result<(), ApiError> {
        self.patch_group(name, spec, &["active".to_owned()], &GroupInput::default(), &OmittedFields::default())
    }

    /// Resolves a group's home and marks the group as active. Without `filesystem`, only a `home_dir` replaces a store.
    fn activate(
        &self,
        state: &State,
        name: &Name,
        spec: &mut GroupSpec,
        filesystem: Option<&Value>,
    ) -> Result<(), ApiError> {
        self.require_readable(rule_input::set_rules(&spec.rules))?;
        let has_store = state.secret(&SealedSecret::name_for_record(RecordKind::Group, name)).is_some();
        if filesystem.is_some() || !has_store || !spec.settings.home_dir.is_empty() {
            let store = self.store_of(state, RecordKind::Group, name, filesystem.unwrap_or(&Value::Null));
            match store.map_err(in_settings)? {
                Some(WithSecret { record, sealed }) => {
                    (spec.home, spec.new_secret) = (Some(record), sealed);
                    spec.settings.home_dir.clear();
                }
                None if spec.settings.home_dir.is_empty() => spec.home = None,
                None => spec.home = Some(self.root_of(&spec.settings.home_dir).map_err(in_settings)?),
            }
        }
        spec.is_active = spec.has_settings();
        Ok(())
    }
}

/// Converts a request's fields to a group whose settings are not in force.
pub(crate) fn dormant_group(input: &GroupInput) -> Result<GroupSpec, ApiError> {
    let mut rules = rule_input::normalize_all(&input.rules)?;
    Ok(GroupSpec {
        description: input.description.clone(),
        settings: settings(input)?,
        virtual_folders: std::mem::take(&mut rules.mounts),
        rules,
        ..GroupSpec::default()
    })
}

/// Returns the name and value of each setting of a dormant group, and nothing for any other group.
pub(crate) fn dormant_settings(group: &GroupSpec) -> Vec<(&'static str, String)> {
    if !group.is_dormant() {
        return Vec::new();
    }
    let unset = GroupSpec { description: group.description.clone(), ..GroupSpec::default() }.fields();
    group.fields().into_iter().filter(|field| !unset.contains(field)).collect()
}

/// Moves the field that an error names below `user_settings`.
pub(crate) fn in_settings(error: ApiError) -> ApiError {
    match &error.field {
        Some(field) => ApiError {
            field: Some(format!("user_settings.{field}")),
            message: format!("user_settings.{}", error.message),
            ..error
        },
        None => ApiError { code: error.code, ..ApiError::field("user_settings", error.message) },
    }
}

fn adds_nothing(state: &State, name: &Name, spec: &GroupSpec) -> bool {
    let stored = state.record::<GroupSpec>(name).map(|group| dormant_settings(&group.spec)).unwrap_or_default();
    dormant_settings(spec).iter().all(|setting| stored.contains(setting))
}

fn settings(input: &GroupInput) -> Result<GroupSettings, ApiError> {
    Ok(GroupSettings {
        home_dir: input.home_dir.clone(),
        max_sessions: input.max_sessions,
        quota_size: input.quota_size,
        quota_files: input.quota_files,
        permissions: permissions(input.permissions.clone())?,
        upload_bandwidth: input.upload_bandwidth,
        download_bandwidth: input.download_bandwidth,
        expires_in: input.expires_in,
        filters: checks::filters(input.filters.clone())?,
    })
}

/// Validates and copies the one setting that a path below `user_settings` names.
fn copy_setting(settings: &mut GroupSettings, input: &GroupInput, path: &str) -> Result<(), ApiError> {
    match path {
        "user_settings.home_dir" => settings.home_dir.clone_from(&input.home_dir),
        "user_settings.max_sessions" => settings.max_sessions = input.max_sessions,
        "user_settings.quota_size" => settings.quota_size = input.quota_size,
        "user_settings.quota_files" => settings.quota_files = input.quota_files,
        "user_settings.permissions" => settings.permissions = permissions(input.permissions.clone())?,
        "user_settings.upload_bandwidth" => settings.upload_bandwidth = input.upload_bandwidth,
        "user_settings.download_bandwidth" => settings.download_bandwidth = input.download_bandwidth,
        "user_settings.expires_in" => settings.expires_in = input.expires_in,
        "user_settings.filters" => settings.filters = checks::filters(input.filters.clone())?,
        _ => {
            copy_filter(&mut settings.filters, &input.filters, path)?;
            settings.filters = checks::filters(settings.filters.clone())?;
        }
    }
    Ok(())
}

/// Parses a group's permissions. Unlike a user's, they need no entry for `/`.
fn permissions(mut named: BTreeMap<String, Vec<String>>) -> Result<BTreeMap<String, Vec<Permission>>, ApiError> {
    let has_top = named.contains_key("/");
    named.entry("/".into()).or_default();
    Ok(checks::permissions(named)?.into_iter().filter(|(path, _)| has_top || path != "/").collect())
}

/// Returns a group's settings in a user's shape, for the parts that show both. Its home means nothing.
pub fn as_user(group: &GroupSpec) -> UserSpec {
    let GroupSpec { description, settings, virtual_folders, mut rules, .. } = group.clone();
    let nowhere = StorageName::parse("none").and_then(|storage| Root::new(storage, "")).expect("a valid root");
    rules.set(Rule::Mounts(virtual_folders));
    UserSpec {
        max_sessions: settings.max_sessions,
        quota_size: settings.quota_size,
        quota_files: settings.quota_files,
        permissions: settings.permissions,
        upload_bandwidth: settings.upload_bandwidth,
        download_bandwidth: settings.download_bandwidth,
        filters: settings.filters,
        description,
        rules,
        ..UserSpec::new(nowhere)
    }
}
