//! Shows a user, and the settings that it shares with groups. JSON has the REST API's names and units.

use flotilla_api::human::rules::{display_access_times, display_mount, display_patterns, display_retention};
use flotilla_api::human::value::cell;
use flotilla_api::rules_to_json;
use flotilla_model::Name;
use flotilla_proto::admin::v1;
use flotilla_proto::convert;
use serde_json::{Map, Value, json};

use crate::output::{Data, Format, Output, table};

/// Shows a user. The table has the values in force, followed by the groups that they come from.
pub(super) fn show(user: &v1::User) -> Output {
    let (value, mut fields) = (to_json(user), in_force(user));
    let settings = user.effective.as_deref().unwrap_or(user);
    shorten_rules(&mut fields, settings);
    fields["virtual_folders"] = mount_lines(&settings.virtual_folders);
    fields["groups"] = user.groups.iter().map(membership_line).collect();
    let mut text = Data::One(fields).text(Format::Table);
    if let Some(inherited) = value["inherited"].as_array().filter(|inherited| !inherited.is_empty()) {
        let row = |one: &Value| {
            let shown = cell(one["field"].as_str().unwrap_or_default(), &one["value"]);
            json!({"inherited": one["field"], "from_group": one["group"], "value": shown})
        };
        text += "\n";
        text += &table(&["inherited", "from_group", "value"], &Vec::from_iter(inherited.iter().map(row)));
    }
    Output::preformatted(value, text).with_warnings(&user.warnings)
}

/// Converts a user with its own values. A member also gets `effective` and `inherited`.
pub(super) fn to_json(user: &v1::User) -> Value {
    let mut value = record(user, user);
    if let Some(effective) = &user.effective {
        let origin = |one: &v1::InheritedValue| {
            let value = serde_json::from_str(&one.value).unwrap_or_else(|_| json!(one.value));
            json!({"field": one.field, "value": value, "group": one.group})
        };
        value["effective"] = mergeable(effective);
        value["inherited"] = user.inherited.iter().map(origin).collect();
    }
    value
}

/// Converts a user with the values in force.
pub(super) fn in_force(user: &v1::User) -> Value {
    record(user, user.effective.as_deref().unwrap_or(user))
}

/// Converts a user. The fields that groups can change are taken from `values`.
fn record(user: &v1::User, values: &v1::User) -> Value {
    let mut value = json!({
        "has_password": user.has_password,
        "public_keys": user.public_keys,
        "filesystem": filesystem(&user.filesystem),
        "uid": user.uid,
        "gid": user.gid,
        "used_quota_size": user.used_quota_size,
        "used_quota_files": user.used_quota_files,
        "groups": Vec::from_iter(user.groups.iter().map(|one| json!({"name": one.name, "type": one.r#type}))),
        "role": user.role,
        "email": user.email,
        "description": user.description,
        "additional_info": user.additional_info,
        "created_at": user.created_at,
        "updated_at": user.updated_at,
        "last_login": user.last_login,
        "last_upload": user.last_upload,
        "keys_last_used": user.keys_last_used,
        "revision": user.revision,
    });
    if !user.pending_setup.is_empty() {
        value["pending_setup"] = json!(user.pending_setup);
    }
    if !user.sign_on.is_empty() {
        value["sign_on"] = json!(user.sign_on);
    }
    if !user.owner.is_empty() {
        value["owned_by_import"] = json!(user.owner);
    }
    if !user.held_fields.is_empty() {
        value["held_fields"] = json!(user.held_fields);
    }
    if !user.disabled_by.is_empty() {
        value["disabled_by"] = json!(user.disabled_by);
    }
    if !user.lockout.is_empty() {
        value["lockout"] = json!(user.lockout);
    }
    let mut value = joined(joined(json!({"username": user.username}), mergeable(values)), value);
    if user.has_totp {
        value["filters"]["totp_config"] = json!({"enabled": true, "protocols": user.totp_protocols});
    }
    value
}

fn mergeable(user: &v1::User) -> Value {
    let status = i32::from(user.status == i32::from(v1::UserStatus::Enabled));
    let mut value = joined(json!({"status": status, "expiration_date": user.expiration_date}), settings(user));
    value["virtual_folders"] = mounts(&user.virtual_folders);
    value
}

/// Converts the fields that a group's `user_settings` has too.
pub(crate) fn settings(user: &v1::User) -> Value {
    let permissions = Map::from_iter(user.permissions.iter().map(|(path, held)| (path.clone(), json!(held.names))));
    let mut rules = rules_to_json(&convert::rules_from(user.rules.clone()));
    rules["filters"] = joined(json!(convert::filters_from(user.filters.clone())), rules["filters"].take());
    let limits = json!({
        "home_dir": user.home_dir,
        "max_sessions": user.max_sessions,
        "quota_size": user.quota_size,
        "quota_files": user.quota_files,
        "permissions": permissions,
        "upload_bandwidth": user.upload_bandwidth,
        "download_bandwidth": user.download_bandwidth,
    });
    joined(limits, rules)
}

pub(crate) fn filesystem(json: &str) -> Value {
    serde_json::from_str(json).unwrap_or(json!({"provider": 0}))
}

pub(crate) fn mounts(mounts: &[v1::Mount]) -> Value {
    let shown = |mount: &v1::Mount| {
        json!({
            "name": mount.name,
            "virtual_path": mount.virtual_path,
            "quota_size": mount.quota_size,
            "quota_files": mount.quota_files,
            "subpath": mount.subpath(),
            "read_only": mount.read_only(),
        })
    };
    mounts.iter().map(shown).collect()
}

/// Converts mounts to the text that `--mount` takes.
pub(crate) fn mount_lines(mounts: &[v1::Mount]) -> Value {
    let line =
        |mount: &v1::Mount| Some(display_mount(&convert::mount_from(Name::parse(&mount.name).ok()?, mount.clone())));
    mounts.iter().map(line).collect()
}

/// Replaces the lists of rules in `fields` by the text that their options take.
pub(crate) fn shorten_rules(fields: &mut Value, user: &v1::User) {
    let rules = convert::rules_from(user.rules.clone());
    let lists = [
        ("access_time", display_access_times(&rules.access_times)),
        ("file_patterns", rules.file_patterns.iter().map(display_patterns).collect()),
        ("retention", rules.retention.iter().map(display_retention).collect()),
    ];
    for (name, lines) in lists.into_iter().filter(|(_, lines)| !lines.is_empty()) {
        fields["filters"][name] = lines.into();
    }
}

fn membership_line(one: &v1::GroupMembership) -> String {
    match one.r#type {
        1 => format!("{} (primary)", one.name),
        2 => one.name.clone(),
        _ => format!("{} (membership only)", one.name),
    }
}

fn joined(mut object: Value, more: Value) -> Value {
    if let (Value::Object(fields), Value::Object(more)) = (&mut object, more) {
        fields.extend(more);
    }
    object
}
