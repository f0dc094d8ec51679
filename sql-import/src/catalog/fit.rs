//! Passes the records and the users through the rules that `loaddata` applies too, and notes what the survey needs.

use anyhow::{Result, ensure};
use flotilla_sftpgo::{Choices, Installation, Records};
use serde_json::{Value, json};

use super::{Catalog, Key, Kind, Record};
use crate::mapping::Mapping;
use crate::row::{MountedPlace, Outcome, Row, User};
use crate::value::date;
use crate::value::sftpgo::entries;

impl Catalog {
    /// Fits the groups, and returns the installation that then fits the users and the folders.
    pub(crate) fn fit_groups(&mut self, mapping: &Mapping, login_hooks: &[String]) -> Installation {
        let with_id = |record: &mut Record| {
            let mut json = record.json.clone();
            json["id"] = json!(record.id);
            json
        };
        let records = Records {
            folders: self.usable(Kind::Folder).map(with_id).collect(),
            groups: self.usable(Kind::Group).map(with_id).collect(),
            event_rules: std::mem::take(&mut self.event_rules),
            event_actions: std::mem::take(&mut self.event_actions),
            is_own: self.is_own,
        };
        let choices = Choices {
            group_order: mapping.group_order,
            ignored_event_rules: mapping.ignore_event_rules.clone(),
            event_rules_for_existing: mapping.event_rules_for_existing,
            login_hooks: login_hooks.to_vec(),
        };
        let (mut installation, is_own) = (Installation::new(records, choices), self.is_own);
        for group in self.usable(Kind::Group) {
            group.refusal = installation.fit_group(&mut group.json).err().map(|why| format!("{why:#}"));
            // The members get these. `loaddata` refuses such a group, because its members may come in a later dump.
            flotilla_sftpgo::drop_exemptions(&mut group.json["user_settings"]);
            // A group keeps its retention if the source does not mention it. Flotilla's dump omits an empty one.
            if is_own && group.json["user_settings"]["filters"]["retention"].is_null() {
                group.json["user_settings"]["filters"]["retention"] = json!([]);
            }
        }
        // A role keeps these rights if the source does not mention them. Flotilla's dump omits an empty list.
        for role in self.usable(Kind::Role) {
            if is_own && role.json["may_grant_portal"].is_null() {
                role.json["may_grant_portal"] = json!([]);
            }
        }
        installation
    }

    /// Fits a user, or refuses its row.
    pub(crate) fn fit_row(&self, installation: &mut Installation, row: &mut Row) {
        if let Outcome::User(user) = &mut row.outcome
            && let Err(why) = self.fit_user(installation, user)
        {
            row.refuse(format!("{why:#}"));
        }
    }

    pub(crate) fn fit_folders(&mut self, installation: &Installation) {
        for folder in self.usable(Kind::Folder) {
            match installation.fit_folder(&mut folder.json) {
                Ok(note) => folder.note = note,
                Err(why) => folder.refusal = Some(format!("{why:#}, or say `--without folder_quotas`")),
            }
        }
    }

    fn usable(&mut self, kind: Kind) -> impl Iterator<Item = &mut Record> {
        let records = self.records.iter_mut().filter(move |(key, record)| key.kind == kind && record.refusal.is_none());
        records.map(|(_, record)| record)
    }

    fn fit_user(&self, installation: &mut Installation, user: &mut User) -> Result<()> {
        for key in user.needs.iter().filter(|key| key.kind != Kind::Role && !self.has_only_users) {
            ensure!(self.records.contains_key(key), "{}: the source lacks {key}", key.kind.field());
        }
        let mut json: Value = serde_json::from_str(&user.json)?;
        let fitted = installation.fit_user(&mut json, user.created_at.unwrap_or_default())?;
        user.notes.extend(fitted.notes);
        let primary = entries(&json["groups"]).find(|membership| membership["type"] == 1);
        if let Some(group) = primary.and_then(|primary| self.records.get(&Key::new(Kind::Group, &primary["name"]))) {
            inherit_place(user, &json, group);
        }
        (user.has_quota, user.writes) = (fitted.has_quota, fitted.writes);
        user.is_limited |= fitted.has_quota;
        user.is_expired = json["expiration_date"].as_u64().is_some_and(date::has_passed);
        user.mounts = self.mounted_places(&json);
        user.json = json.to_string();
        Ok(())
    }

    fn mounted_places(&self, user: &Value) -> Vec<MountedPlace> {
        let groups = entries(&user["groups"]).filter_map(|one| self.records.get(&Key::new(Kind::Group, &one["name"])));
        let inherited = groups.flat_map(|group| entries(&group.json["virtual_folders"]));

        let mounts = entries(&user["virtual_folders"]).chain(inherited);
        mounts.filter_map(|mount| self.mounted_place(user, mount)).collect()
    }

    fn mounted_place(&self, user: &Value, mount: &Value) -> Option<MountedPlace> {
        let folder = self.records.get(&Key::new(Kind::Folder, &mount["name"]))?.place.as_deref()?;
        let subpath = mount["subpath"].as_str().unwrap_or_default().trim_matches('/');
        let template = if subpath.is_empty() { folder.to_owned() } else { format!("{folder}/{subpath}") };

        let path = fill(&template, user);
        let is_part = path != folder;
        Some(MountedPlace { path, has_own_files: is_part || mount["read_only"] != true })
    }
}

fn fill(template: &str, user: &Value) -> String {
    let [role, username] = ["role", "username"].map(|field| user[field].as_str().unwrap_or_default());
    template.replace("%role%", role).replace("%username%", username)
}

/// Gives a member the place of its primary group's home, where the survey looks for nested homes.
fn inherit_place(user: &mut User, json: &Value, group: &Record) {
    let Some(template) = &group.place else { return };
    let place = fill(template, json);
    if json["filesystem"].is_object() {
        return;
    }
    match group.json["user_settings"]["filesystem"].is_object() {
        true => (user.store, user.home) = (Some(place), None),
        false => user.home = Some(place),
    }
}
