//! Compares the values in force in two states.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use flotilla_model::{
    FolderSpec, GroupSpec, Membership, Name, RecordKind, Referrer, Root, State, StorageName, User, UserSpec, Username,
    merge,
};
use flotilla_proto::admin::v1::ValueChange;

use super::flaws::{
    flaws_of_folder, flaws_of_group, flaws_of_membership, flaws_of_settings, flaws_of_setup, quota_below_use,
};
use super::wider::{deletes_more, dropped, wider};
use super::{Preview, Subject, bans};
use crate::human::settings::{Row, Rows};
use crate::service::home_dir;
use crate::service::records::dry_run::obstacle_to_all_logins;
use crate::service::records::folders::folder_usage;
use crate::service::records::groups::as_user;

/// The most changes, and the most warnings about members, that are told apart.
pub(super) const MAX_ROWS: usize = 100;

pub(super) struct States {
    pub before: State,
    pub after: State,
    pub storages: Vec<(StorageName, PathBuf)>,
    pub most_members: usize,
}

pub(super) struct Comparison {
    pub preview: Preview,
    /// The changes of the record itself. Those of a group's members are in the preview.
    pub own_changes: Vec<ValueChange>,
}

impl States {
    pub fn compare(&self, subject: &Subject) -> Comparison {
        let users = self.users_of(subject);
        let mut preview = self.sessions_of(&users);
        let mut own_changes = match subject {
            Subject::User(name) => self.user(name, &mut preview),
            Subject::Group(name) => self.group(name, &users, &mut preview),
            Subject::Folder(name) => self.folder(name, &mut preview),
            Subject::ListEntry(range) => bans::compare(&self.before, &self.after, *range, &mut preview),
        };
        preview.warnings.extend(super::links::ended(&self.before, &self.after, users.iter().take(self.most_members)));
        own_changes.truncate(MAX_ROWS);
        if preview.changes.is_empty() && (preview.members == 0 || !matches!(subject, Subject::Group(_))) {
            preview.changes.clone_from(&own_changes);
        }
        Comparison { preview, own_changes }
    }

    fn users_of(&self, subject: &Subject) -> BTreeSet<Username> {
        let mut users = BTreeSet::new();
        let mut records = match subject {
            Subject::User(name) => return [name.clone()].into(),
            Subject::Group(name) => vec![(RecordKind::Group, name)],
            Subject::Folder(name) => vec![(RecordKind::Folder, name)],
            Subject::ListEntry(_) => Vec::new(),
        };
        while let Some((kind, name)) = records.pop() {
            for referrer in self.after.referrers(kind, name) {
                match referrer {
                    Referrer::User(user) => {
                        let inherits = |user: &User| inherited_groups(user).any(|group| group == name);
                        let counts = kind == RecordKind::Folder || self.after.user(user).is_some_and(|it| inherits(it));
                        users.extend(counts.then(|| user.clone()));
                    }
                    Referrer::Group(group) => records.push((RecordKind::Group, group)),
                    _ => {}
                }
            }
        }
        users
    }

    fn sessions_of(&self, users: &BTreeSet<Username>) -> Preview {
        let is_open = |state: &State, id| state.session(id).is_some_and(|row| state.session_cut(row).is_none());
        let sessions = users.iter().flat_map(|name| self.before.user_sessions(name)).map(|row| row.id);
        let open = Vec::from_iter(sessions.filter(|id| is_open(&self.before, *id)));
        Preview {
            log_index: self.before.applied_index(),
            changes: Vec::new(),
            members: users.len(),
            open_sessions: open.len(),
            ending_sessions: open.into_iter().filter(|id| !is_open(&self.after, *id)).collect(),
            leaves_place: false,
            deletes_files: false,
            retention: None,
            warnings: Vec::new(),
            old_flaws: Vec::new(),
        }
    }

    fn rows(&self, spec: &UserSpec) -> Vec<Row> {
        Rows::of(spec, &self.path(&spec.home)).0
    }

    fn path(&self, root: &Root) -> String {
        home_dir(&self.storages, root)
    }

    fn user(&self, name: &Username, preview: &mut Preview) -> Vec<ValueChange> {
        let (was, Some(is)) = (self.before.user(name), self.after.user(name)) else { return Vec::new() };
        let (old, new) = (was.map(|user| user.effective()), is.effective());
        let (mut changes, warnings) = self.member(was.map(|user| &**user), is, preview);
        preview.warnings.extend(warnings);
        preview
            .warnings
            .extend(was.into_iter().flat_map(|was| dropped(&self.rows(&was.spec()), &self.rows(&is.spec()))));
        add_flaws(preview, [old.as_ref(), Some(&new)], |spec| flaws_of_settings(name, spec, &self.storages));
        if old.is_some_and(|old| {
            old.password_hash.is_some() && old.password_hash != new.password_hash && new.password_hash.is_some()
        }) {
            changes.push(ValueChange {
                field: "password".into(),
                before: "set".into(),
                after: "replaced".into(),
                ..Default::default()
            });
        }
        let inherited = inherited_rows(&self.after, is, |root| self.path(root));
        for change in &mut changes {
            let given = inherited.iter().find(|(row, _)| (row.field, &row.text) == (&change.field, &change.after));
            change.group = given.map(|(_, group)| group.to_string()).unwrap_or_default();
        }
        changes
    }

    /// Returns the changed values in force of one user, and the warnings about them.
    fn member(&self, was: Option<&User>, is: &User, preview: &mut Preview) -> (Vec<ValueChange>, Vec<String>) {
        let (old, new) = (was.map(User::effective), is.effective());
        let flaws = |state, user| [flaws_of_membership(state, user), flaws_of_setup(state, user)].concat();
        let known = was.map(|was| flaws(&self.before, was)).unwrap_or_default();
        let mut warnings = flaws(&self.after, is);
        warnings.retain(|flaw| !known.contains(flaw));
        if let Some(old) = &old {
            warnings.extend(wider(old, &new));
            let is_new = |_: &_| was.is_some_and(|was| obstacle_to_all_logins(&self.before, was).is_none());
            let obstacle = obstacle_to_all_logins(&self.after, is).filter(is_new);
            warnings.extend(obstacle.map(|ruling| format!("no login will work: {ruling}")));
            preview.leaves_place |= old.home != new.home;
            preview.deletes_files |= deletes_more(&old.rules, &new.rules);
            let used = self.after.account(is.account).map(|account| account.used.at_least_zero()).unwrap_or_default();
            warnings.extend(quota_below_use([old.quota_size, new.quota_size], used.bytes.unsigned_abs()));
        }

        (user_differences(&old.map(|old| self.rows(&old)).unwrap_or_default(), &self.rows(&new)), warnings)
    }

    fn group(&self, name: &Name, members: &BTreeSet<Username>, preview: &mut Preview) -> Vec<ValueChange> {
        let [was, is] = [&self.before, &self.after].map(|state| state.record::<GroupSpec>(name).map(|row| &row.spec));
        let rows = |group: &GroupSpec| {
            let home = group.home.as_ref().map_or_else(|| group.settings.home_dir.clone(), |home| self.path(home));
            let mut rows = Rows::of(&as_user(group), &home);
            rows.number("expires_in", group.settings.expires_in.into());
            rows.0
        };
        let [old, new] = [was, is].map(|group| group.map(rows).unwrap_or_default());
        preview.warnings.extend(dropped(&old, &new));
        add_flaws(preview, [was, is], |group| flaws_of_group(group, &self.storages));
        self.members(members, preview);
        differences(&old, &new)
    }

    /// Counts the members that share a change or a warning.
    fn members(&self, members: &BTreeSet<Username>, preview: &mut Preview) {
        let mut warned = BTreeMap::<String, (&Username, usize)>::new();
        for name in members.iter().take(self.most_members) {
            let Some((was, is)) = self.before.user(name).zip(self.after.user(name)) else { continue };
            let (changes, warnings) = self.member(Some(was), is, preview);
            changes.into_iter().for_each(|change| count_change(&mut preview.changes, change));
            for warning in warnings {
                if warned.len() < MAX_ROWS || warned.contains_key(&warning) {
                    warned.entry(warning).or_insert((name, 0)).1 += 1;
                }
            }
        }
        let least = if members.len() > self.most_members { "at least " } else { "" };
        preview.warnings.extend(warned.into_iter().map(|(warning, (first, count))| match count {
            1 if least.is_empty() => format!("{warning} (for the member {first})"),
            _ => format!("{warning} (for {least}{count} members, such as {first})"),
        }));
    }

    fn folder(&self, name: &Name, preview: &mut Preview) -> Vec<ValueChange> {
        let [was, is] = [&self.before, &self.after].map(|state| state.record::<FolderSpec>(name).map(|row| &row.spec));
        let rows = |folder: &FolderSpec| {
            let mut rows = Rows::default();
            rows.text(
                "mapped_path",
                &folder.location().map_or_else(|| folder.mapped_path.clone(), |at| self.path(&at)),
            );
            rows.size("quota_size", folder.quota_size);
            rows.number("quota_files", folder.quota_files);
            rows.0
        };
        add_flaws(preview, [was, is], flaws_of_folder);
        if let Some((was, is)) = was.zip(is) {
            preview.leaves_place = was.location().is_some_and(|place| Some(place) != is.location());
            preview.warnings.extend(quota_below_use([was.quota_size, is.quota_size], folder_usage(&self.after, is).0));
        }
        differences(&was.map(rows).unwrap_or_default(), &is.map(rows).unwrap_or_default())
    }
}

fn add_flaws<S>(preview: &mut Preview, [was, is]: [Option<&S>; 2], flaws: impl Fn(&S) -> Vec<String>) {
    let known = was.map(&flaws).unwrap_or_default();
    for flaw in is.map(&flaws).unwrap_or_default() {
        if known.contains(&flaw) { &mut preview.old_flaws } else { &mut preview.warnings }.push(flaw);
    }
}

/// Adds one member's change. Values that differ between members, such as homes, are folded after a few examples.
fn count_change(changes: &mut Vec<ValueChange>, mut change: ValueChange) {
    const EXAMPLES: usize = 8;
    let is_same = |one: &ValueChange, other: &ValueChange| {
        (&one.field, &one.before, &one.after) == (&other.field, &other.before, &other.after)
    };
    let is_known = changes.iter().any(|known| is_same(known, &change));
    if !is_known && changes.iter().filter(|known| known.field == change.field).count() >= EXAMPLES {
        (change.before, change.after) = ("other values".into(), "other values".into());
    }
    match changes.iter().position(|known| is_same(known, &change)) {
        Some(at) => changes[at].members += 1,
        None => changes.push(ValueChange { members: 1, ..change }),
    }
}

pub(super) fn user_differences(old: &[Row], new: &[Row]) -> Vec<ValueChange> {
    let mut changes = differences(old, new);
    for change in &mut changes {
        // An enabled user has no row for its status, so the change would be shown as "disabled -> (none)".
        if change.field == "status" && change.after.is_empty() {
            change.after = "enabled".into();
        }
    }
    changes
}

fn differences(old: &[Row], new: &[Row]) -> Vec<ValueChange> {
    let texts =
        |rows: &[Row]| BTreeMap::from_iter(rows.iter().map(|row| ((row.field, row.key.clone()), row.text.clone())));
    let (mut before, mut after) = (texts(old), texts(new));
    let changed = new.iter().chain(old).filter_map(|row| {
        let key = (row.field, row.key.clone());
        let [before, after] = [before.remove(&key), after.remove(&key)].map(Option::unwrap_or_default);
        (before != after).then(|| ValueChange { field: row.field.into(), before, after, ..Default::default() })
    });
    changed.collect()
}

/// Returns the groups from which a user inherits, the primary one first.
fn inherited_groups(user: &User) -> impl Iterator<Item = &Name> {
    let of_kind = |kind| user.groups.iter().filter(move |one| one.membership == kind).map(|one| &one.group);
    of_kind(Membership::Primary).chain(of_kind(Membership::Secondary))
}

/// Returns the values that a user has from its groups, each with its group. `path` shows a home.
pub fn inherited_rows(state: &State, user: &User, path: impl Fn(&Root) -> String) -> Vec<(Row, Name)> {
    let (own, groups) = (user.spec(), Vec::from_iter(inherited_groups(user)));
    let rows = |spec: &UserSpec| Rows::of(spec, &path(&spec.home)).0;
    let (mut known, mut inherited) = (rows(&own), Vec::new());
    if state.group_at_top(user).is_some() {
        known.retain(|row| (row.field, row.key.as_str()) != ("permissions", "/"));
    }
    for (last, group) in groups.iter().enumerate() {
        let so_far =
            |name: &Name| Some(&state.record::<GroupSpec>(name).filter(|_| groups[..=last].contains(&name))?.spec);
        let Ok(merged) = merge::merge(&user.username, user.created_at, &own, so_far) else { break };
        let merged = rows(&merged);
        inherited.retain(|(row, _)| merged.contains(row));
        inherited.extend(merged.iter().filter(|row| !known.contains(row)).map(|row| (row.clone(), Name::clone(group))));
        known = merged;
    }
    inherited
}
