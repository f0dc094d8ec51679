//! Adjusts users and mounts where the cluster would otherwise give other rights than SFTPGo did.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::{Catalog, Key, Kind, Record};
use crate::row::{Outcome, Row, User};
use crate::value::sftpgo::{self, entries};
use crate::value::{date, home};

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;
const QUOTAS: [&str; 2] = ["quota_size", "quota_files"];

pub(super) fn quota(json: &Value) -> [u64; 2] {
    QUOTAS.map(|field| json[field].as_u64().unwrap_or_default())
}

impl Catalog {
    /// Moves the quotas of all groups' mounts to their folders.
    pub(crate) fn resolve_groups(&mut self) {
        let mut rest = self.records.split_off(&Key { kind: Kind::Group, name: String::new() });
        for (key, record) in &mut rest {
            if let Err(why) = self.take_quotas(&mut record.json, &key.to_string()) {
                record.refusal = Some(format!("{why:#}"));
            }
        }
        self.records.append(&mut rest);
    }

    /// Fits a user to its groups and folders, or refuses the row.
    pub(crate) fn resolve(&mut self, row: &mut Row) {
        if let Outcome::User(user) = &mut row.outcome
            && !user.needs.is_empty()
            && let Err(why) = self.resolve_user(user, &row.username)
        {
            row.outcome = Outcome::Refused(format!("{why:#}"));
        }
    }

    fn resolve_user(&mut self, user: &mut User, username: &str) -> Result<()> {
        let mut json: Value = serde_json::from_str(&user.json)?;
        self.take_quotas(&mut json, username)?;
        for key in user.needs.iter().filter(|key| key.kind == Kind::Folder) {
            let is_template = self.get(key)?.place.as_deref().is_some_and(home::has_placeholder);
            ensure!(!is_template, "virtual_folders: {key} has a placeholder, which SFTPGo replaces only for groups");
        }
        let (mut permissions, memberships) = (json["permissions"].clone(), json["groups"].clone());
        let mut memberships = Vec::from_iter(entries(&memberships));
        memberships.sort_by_key(|membership| membership["type"].as_u64());
        for membership in memberships {
            let group = self.get(&Key::new(Kind::Group, &membership["name"]))?;
            let is_primary = membership["type"] == 1;
            if is_primary {
                inherit_home(user, &mut json, group, username);
                inherit_limits(user, &mut json, &group.json["user_settings"])?;
            }
            let inherited = group.json["user_settings"]["permissions"].as_object().filter(|_| membership["type"] != 3);
            for (path, names) in inherited.into_iter().flatten() {
                if permissions.get(path).is_none() || is_primary && path == "/" {
                    permissions[path] = names.clone();
                }
            }
        }
        (user.json, user.writes) = (json.to_string(), sftpgo::allow_changes(&permissions));
        Ok(())
    }

    fn get(&mut self, key: &Key) -> Result<&mut Record> {
        self.records.get_mut(key).with_context(|| format!("{}: the source lacks {key}", key.kind.field()))
    }

    /// Moves the quota of each mount to its folder. SFTPGo has one for each mount, and the cluster one for the folder.
    fn take_quotas(&mut self, json: &mut Value, owner: &str) -> Result<()> {
        for mount in json.get_mut("virtual_folders").and_then(Value::as_array_mut).into_iter().flatten() {
            let (folder, asked) = (self.get(&Key::new(Kind::Folder, &mount["name"]))?, quota(mount));
            let (first, by) = folder.quota.get_or_insert_with(|| (asked, owner.into()));
            if *first != asked && folder.refusal.is_none() {
                folder.refusal = Some(format!(
                    "quota: {by} and {owner} mount it with different quotas, and a folder has one here. Make them \
                     equal, or say `--without folder_quotas`"
                ));
            }
            for (field, limit) in QUOTAS.into_iter().zip(asked).filter(|(_, limit)| *limit > 0) {
                (folder.json[field], mount[field]) = (json!(limit), json!(0));
            }
        }
        Ok(())
    }
}

fn inherit_home(user: &mut User, json: &mut Value, group: &Record, username: &str) {
    let Some(template) = &group.place else { return };
    let place = template.replace("%role%", json["role"].as_str().unwrap_or_default()).replace("%username%", username);
    // A group's store wins in SFTPGo, and a user's own store wins here.
    if group.json["user_settings"]["filesystem"].is_object() {
        if user.store.replace(place).is_some() {
            user.notes.push("its own store is left behind: SFTPGo uses that of the primary group".into());
        }
        (json["filesystem"], json["home_dir"], user.home) = (Value::Null, Value::Null, None);
    } else if user.store.is_none() {
        user.home = Some(place);
    }
}

fn inherit_limits(user: &mut User, json: &mut Value, settings: &Value) -> Result<()> {
    user.has_quota |= quota(settings) != [0, 0];
    user.is_limited |= user.has_quota;
    // The days count from the creation in SFTPGo. The import must not start them again.
    if let Some(days @ 1..) = settings["expires_in"].as_u64().filter(|_| json["expiration_date"].is_null()) {
        let end = user.created_at.context("created_at: the primary group's expires_in needs it")?;
        let end = end.saturating_add(days.saturating_mul(DAY_MS));
        (json["expiration_date"], user.is_expired) = (json!(end), date::has_passed(end));
    }
    Ok(())
}
