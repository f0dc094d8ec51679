//! Reads the rights in a user, a group or a folder that cannot be imported, so that its revocations still arrive.

use flotilla_auth::name;
use flotilla_model::command::GroupChange;
use flotilla_model::{FolderSpec, GroupSpec, ImportedRecord, PlannedRound, User, UserSpec, codec};
use flotilla_proto::admin::v1::ImportRecord;
use serde_json::Value;

use super::records::group_verdict;
use super::{Importer, Verdict};
use crate::error::ApiError;
use crate::sources::directories::denials_for_limits;

/// The fields that decide no access, so a fault in them hides no revocation. Credentials are compared elsewhere.
const HARMLESS_FIELDS: [&str; 12] = [
    "password",
    "public_keys",
    "uid",
    "gid",
    "email",
    "description",
    "additional_info",
    "max_sessions",
    "quota_size",
    "quota_files",
    "upload_bandwidth",
    "download_bandwidth",
];

/// SFTPGo's unserved filters that suspend nobody. Any other unserved or unknown filter counts as a restriction.
const HARMLESS_FILTERS: [&str; 11] = [
    "additional_emails",
    "allow_api_key_auth",
    "bandwidth_limits",
    "default_shares_expiration",
    "disable_fs_checks",
    "hooks",
    "max_shares_expiration",
    "password_strength",
    "recovery_codes",
    "tls_certs",
    "user_type",
];

impl Importer<'_> {
    /// Reads a user's rights from its refused row. The `untold` fields have no column, and keep their last values.
    pub(crate) async fn refused_user(
        &self,
        round: &PlannedRound,
        user: &User,
        json: &str,
        untold: &[String],
    ) -> Result<UserSpec, ApiError> {
        // `only_rights` drops the exemptions, so they apply first.
        let mut whole: Value = serde_json::from_str(json).unwrap_or_default();
        self.refuse_new_exemption(&round.trial, &whole)?;
        let mut json = match self.settle_exemptions(&mut whole) {
            Some(_) => only_rights(&whole.to_string())?,
            None => only_rights(json)?,
        };
        self.settle_user(&round.trial, Some(&round.source), &mut json);

        // A member's own home may be unused, and lie in no storage.
        let is_unplaced = json["home_dir"].as_str().is_some_and(|home| self.service.root_of(home).is_err());
        if is_unplaced && user.home != *user.own_home() {
            remove(&mut json, &["home_dir"]);
        }

        let (row, secrets) = self.imported_user(&json.to_string(), false, |_| None).await?;
        if secrets.totp.is_some() {
            return Err(ApiError::field("filters.totp_config", "a refused row enrols nobody"));
        }

        let last = round.trial.imported_spec(user);
        let mut spec = row.spec;
        for field in untold {
            match field.as_str() {
                "home_dir" => spec.home.clone_from(&last.home),
                "role" => spec.role.clone_from(&last.role),
                "groups" => spec.groups.clone_from(&last.groups),
                "virtual_folders" => spec.rules.mounts.clone_from(&last.rules.mounts),
                _ => return Err(ApiError::field("untold_fields", "not home_dir, role, groups or virtual_folders")),
            }
        }
        round.drop_moved(&mut spec.rules.mounts);
        Ok(spec)
    }

    /// Notes a refused folder in `round`, unless the source still has it at the same place.
    ///
    /// A mounted folder cannot change its path, so the source's users lose their mounts in this round. Once nobody
    /// mounts the folder, the next round changes its path and mounts it again.
    pub(crate) async fn refused_folder(&self, round: &mut PlannedRound, given: &ImportRecord) -> Result<(), ApiError> {
        let name = name::record_name(&given.refused_name)?;
        let stored = round.trial.record::<FolderSpec>(&name).and_then(|row| row.spec.location());
        let at_source = self.folder_at_source(round, given).await.ok().and_then(|folder| folder.location());
        if at_source != stored {
            round.moved_folders.insert(name);
        }
        Ok(())
    }

    async fn folder_at_source(&self, round: &PlannedRound, given: &ImportRecord) -> Result<FolderSpec, ApiError> {
        let mut json = only_rights(&given.json)?;
        self.follow_links(&round.trial, &mut json, given.depth_in_home > 0).await?;
        let (name, input) = crate::folder_of_json(&json.to_string())?;
        self.service.folder_spec(&round.trial, &name, input)
    }

    /// Notes a refused group in `round`, and narrows it there. Also returns the encoded change, for the plan.
    pub(crate) async fn refused_group(
        &self,
        round: &mut PlannedRound,
        given: &ImportRecord,
        tries_members: bool,
    ) -> Result<(Verdict, Vec<u8>), ApiError> {
        let name = name::record_name(&given.refused_name)?;
        let group = self.group_at_source(round, given).map_err(|error| error.message);
        round.groups.insert(name.clone(), group.clone());
        let Ok(group) = group else { return Ok((Verdict::Unchanged, Vec::new())) };

        let change = GroupChange { name, group, only_revokes: true };
        let verdict = group_verdict(round, &change, tries_members).await?;
        Ok((verdict, codec::encode(&change)))
    }

    fn group_at_source(&self, round: &PlannedRound, given: &ImportRecord) -> Result<GroupSpec, ApiError> {
        let readable = ImportRecord { json: only_rights(&given.json)?.to_string(), ..given.clone() };
        let ImportedRecord::Group(_, mut group) = self.imported_record(&round.trial, &readable)? else {
            return Err(ApiError::field("kind", "only a folder or a group can revoke"));
        };
        round.drop_moved(&mut group.virtual_folders);
        Ok(GroupSpec { new_secret: None, ..*group })
    }
}

fn only_rights(json: &str) -> Result<Value, ApiError> {
    let record = serde_json::from_str::<Value>(json).ok().filter(Value::is_object);
    let mut record = record.ok_or_else(|| ApiError::invalid("the plan says why it is refused"))?;

    for settings in ["", "/user_settings"] {
        let Some(settings) = record.pointer_mut(settings) else { continue };
        remove(settings, &HARMLESS_FIELDS);
        if let Some(filters) = settings.get_mut("filters") {
            close_limited_parts(filters);
            remove(filters, &HARMLESS_FILTERS);
        }
    }
    for mount in record.get_mut("virtual_folders").and_then(Value::as_array_mut).into_iter().flatten() {
        remove(mount, &HARMLESS_FIELDS);
    }
    Ok(record)
}

/// Closes the parts of the portal whose limits are not served, as a directory's answer does.
fn close_limited_parts(filters: &mut Value) {
    let Some(filters) = filters.as_object_mut() else { return };
    for denial in denials_for_limits(filters).into_iter().map(Value::from) {
        let denied = filters.entry("web_client").or_insert(Value::Null);
        if denied.is_null() {
            *denied = Value::Array(Vec::new());
        }
        if let Some(denied) = denied.as_array_mut()
            && !denied.contains(&denial)
        {
            denied.push(denial);
        }
    }
}

fn remove(object: &mut Value, names: &[&str]) {
    if let Some(fields) = object.as_object_mut() {
        fields.retain(|name, _| !names.contains(&name.as_str()));
    }
}
