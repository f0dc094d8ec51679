//! Gives each folder one quota. SFTPGo has one for each mount, and −1 there counts the folder in the user's quota.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Result, bail, ensure};
use serde_json::{Value, json};

use crate::json::{QUOTAS, entries, place, quota, text};

pub(crate) struct Folders {
    by_name: BTreeMap<String, Folder>,
    /// The names of the folders at each place.
    by_place: BTreeMap<String, Vec<String>>,
}

#[derive(Default)]
struct Folder {
    place: String,
    /// The limits on bytes and files that its mounts have.
    of_mounts: [u64; 2],
    /// The first user or group that mounts it with a limit.
    limited_by: String,
    /// A user or group that mounts it with another limit.
    differs_for: Option<String>,
    has_unlimited_mount: bool,
    /// The sum of the quotas of the users who store files in it at their own cost.
    of_users: [u64; 2],
    /// The nearest home around it that is written or has a quota.
    home: Option<Home>,
}

struct Home {
    length: usize,
    username: String,
    has_quota: bool,
}

/// Refuses a mount that would show more here than in SFTPGo.
pub fn check_mount(mount: &Value) -> Result<()> {
    let hides = match &mount["exposed_subpaths"] {
        // A database holds the list as text.
        Value::String(list) => !matches!(list.trim(), "" | "[]" | "null"),
        list => !entries(list).is_empty(),
    };
    ensure!(!hides, "exposed_subpaths is not served: mount each subpath by itself");
    Ok(())
}

impl Folders {
    pub fn new(records: &[Value]) -> Folders {
        let mut folders = Folders { by_name: BTreeMap::new(), by_place: BTreeMap::new() };
        for record in records {
            let (name, place) = (text(&record["name"]).to_owned(), place(record, "mapped_path").unwrap_or_default());
            folders.by_place.entry(place.clone()).or_default().push(name.clone());
            folders.by_name.insert(name, Folder { place, ..Folder::default() });
        }
        folders
    }

    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    pub fn is_in_home(&self, name: &str) -> bool {
        self.by_name.get(name).is_some_and(|folder| folder.home.is_some())
    }

    pub fn check_own_mounts(&self, user: &Value) -> Result<()> {
        for name in entries(&user["virtual_folders"]).iter().map(|mount| text(&mount["name"])) {
            let place = self.by_name.get(name).map_or("", |folder| folder.place.as_str());
            ensure!(
                !place.contains("%username%") && !place.contains("%role%"),
                "virtual_folders: folder:{name} has a placeholder, which SFTPGo replaces only for groups"
            );
        }
        Ok(())
    }

    /// Notes the quotas of the mounts of a user or a group, and removes them there.
    pub fn take_quotas(&mut self, record: &mut Value, owner: &str) -> Result<()> {
        for mount in record.get_mut("virtual_folders").and_then(Value::as_array_mut).into_iter().flatten() {
            check_mount(mount).map_err(|why| why.context("virtual_folders"))?;
            let (asked, counts_for_user) = (quota(mount), QUOTAS.iter().all(|field| mount[*field] == -1));
            let Some(folder) = self.by_name.get_mut(text(&mount["name"])) else { continue };
            folder.note_mount(asked, owner);
            for (field, limit) in QUOTAS.into_iter().zip(asked) {
                if limit > 0 || counts_for_user {
                    mount[field] = json!(0);
                }
            }
        }
        Ok(())
    }

    /// Notes a home that is written or has a quota.
    pub fn note_home(&mut self, home: &str, username: &str, has_quota: bool) {
        let inside = self.by_place.range(format!("{home}/")..format!("{home}0")).map(|(_, names)| names);
        for name in self.by_place.get(home).into_iter().chain(inside).flatten() {
            let Some(folder) = self.by_name.get_mut(name) else { continue };
            if folder.home.as_ref().is_none_or(|other| (other.length, other.has_quota) < (home.len(), has_quota)) {
                folder.home = Some(Home { length: home.len(), username: username.into(), has_quota });
            }
        }
    }

    /// Notes that SFTPGo charges what a user stores in a folder to the user's `limits`.
    pub fn add_user_quota(&mut self, name: &str, home: Option<&str>, limits: [u64; 2]) {
        // A folder in the user's own home counts in its quota here too.
        let is_outside = |folder: &Folder| home.is_none_or(|home| !Path::new(&folder.place).starts_with(home));
        if let Some(folder) = self.by_name.get_mut(name).filter(|folder| is_outside(folder)) {
            folder.of_users = [0, 1].map(|at| folder.of_users[at].saturating_add(limits[at]));
        }
    }

    pub fn give_quota(&self, record: &mut Value, is_own: bool) -> Result<Option<String>> {
        let Some(folder) = self.by_name.get(text(&record["name"])) else { return Ok(None) };
        let (limits, note) = folder.quota(is_own)?;
        for (field, limit) in QUOTAS.into_iter().zip(limits).filter(|(_, limit)| *limit > 0 || note.is_some()) {
            record[field] = json!(limit.min(i64::MAX.unsigned_abs()));
        }
        Ok(note)
    }
}

impl Folder {
    fn note_mount(&mut self, asked: [u64; 2], owner: &str) {
        self.has_unlimited_mount |= asked == [0, 0];
        if self.of_mounts == [0, 0] {
            self.limited_by = owner.into();
        }
        for (limit, asked) in self.of_mounts.iter_mut().zip(asked).filter(|(_, asked)| *asked > 0) {
            if ![0, asked].contains(limit) {
                self.differs_for.get_or_insert_with(|| owner.into());
            }
            *limit = asked;
        }
    }

    fn quota(&self, is_own: bool) -> Result<([u64; 2], Option<String>)> {
        let (has_own, by) = (self.of_mounts != [0, 0], &self.limited_by);
        let limits = if has_own { self.of_mounts } else { self.of_users };
        let note = match (self.home.as_ref().filter(|_| !is_own), &self.differs_for) {
            _ if limits == [0, 0] => None,
            // A limit of its own would be compared with all files of the home, and so block the folder and the home.
            (Some(Home { username, has_quota: true, .. }), _) => {
                return Ok(([0, 0], Some(format!("it lies in the home of {username}, whose quota replaces its own"))));
            }
            (_, Some(other)) => {
                bail!(
                    "quota: {by} and {other} mount it with different quotas, and a folder has one here: make them equal"
                )
            }
            (Some(Home { username, .. }), _) if has_own => {
                bail!("quota: the home of {username} has none, and contains the folder: give that home a quota")
            }
            (Some(Home { username, .. }), _) => {
                let note = format!("it lies in the home of {username}, which has no quota, and counts in no other");
                return Ok(([0, 0], Some(note)));
            }
            _ if !has_own => Some("it counts in no user's quota here, and gets the sum of its writers' quotas".into()),
            _ if self.has_unlimited_mount && !is_own => {
                Some(format!("the quota that {by} has holds for all its users"))
            }
            _ => None,
        };
        Ok((limits, note))
    }
}
