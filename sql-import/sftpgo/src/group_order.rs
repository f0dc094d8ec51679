//! Lists a member's secondary groups in the order in which SFTPGo merges them at a login.
//!
//! That is not the listed order. SFTPGo takes the groups as its database returns them, and then moves the last one into
//! the primary group's place. Of two groups that name the same path, the earlier one wins, there and here.

use std::collections::BTreeMap;
use std::str::FromStr;

use anyhow::{Result, bail, ensure};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::json::{PRIMARY, SECONDARY, entries, fill, number, text};

/// The order in which SFTPGo's database returns groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum GroupOrder {
    /// SQLite reads its index of names.
    Name,
    /// The providers `bolt` and `memory` follow the member's list.
    Listed,
    /// PostgreSQL and MySQL promise no order. They often read a small table from its start.
    Id,
}

impl FromStr for GroupOrder {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "name" => Ok(GroupOrder::Name),
            "listed" => Ok(GroupOrder::Listed),
            "id" => Ok(GroupOrder::Id),
            _ => Err("expected name, listed or id"),
        }
    }
}

/// A group of the member, with the type of the membership.
pub(crate) type Membership<'a> = (u64, &'a Value);
/// The settings that go by path. The key has the path and the kind of setting.
pub(crate) type ByPath = BTreeMap<(String, Setting), Value>;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Setting {
    Permissions,
    Mount,
    Patterns,
}

/// Reorders `groups` and the user's list if the order changes the user's rights. Returns a note if the order is a
/// guess. Fails if the databases would disagree.
pub(crate) fn fit(
    user: &mut Value,
    groups: &mut [Membership<'_>],
    known: Option<GroupOrder>,
) -> Result<Option<String>> {
    let Some(path) = contested_path(user, groups) else { return Ok(None) };
    let order = as_merged(groups, known.unwrap_or(GroupOrder::Name));
    let names = Vec::from_iter(order.iter().filter(|(kind, _)| *kind == SECONDARY).map(|(_, group)| &group["name"]));
    let shown = Vec::from_iter(names.iter().map(|name| text(name))).join(", ");
    let is_guess = known.is_none();
    let has_ids = groups.iter().all(|(_, group)| group["id"].is_u64());
    let mut others = [GroupOrder::Listed].into_iter().chain(has_ids.then_some(GroupOrder::Id));
    if is_guess && others.any(|other| in_force(user, &as_merged(groups, other)) != in_force(user, &order)) {
        bail!(
            "groups: the secondary groups {shown} differ at {path}, and SFTPGo's database decides which one wins: say \
             `--group-order name` for SQLite, `listed` for bolt, or `id`"
        );
    }
    let listed = user["groups"].as_array_mut().into_iter().flatten();
    let secondary = Vec::from_iter(listed.filter(|membership| number(&membership["type"]) == SECONDARY));
    ensure!(secondary.len() == names.len(), "groups: their order matters at {path}, and the source lacks one of them");
    for (membership, name) in secondary.into_iter().zip(names) {
        membership["name"] = name.clone();
    }
    groups.copy_from_slice(&order);
    Ok(is_guess.then(|| format!("secondary groups differ at {path}, and are taken in the order {shown}")))
}

/// Returns the groups in the order of SFTPGo's merge, the primary one first.
fn as_merged<'a>(listed: &[Membership<'a>], order: GroupOrder) -> Vec<Membership<'a>> {
    let mut groups = listed.to_vec();
    match order {
        GroupOrder::Name => groups.sort_by_key(|&(_, group)| text(&group["name"])),
        GroupOrder::Id => groups.sort_by_key(|&(_, group)| number(&group["id"])),
        GroupOrder::Listed => {}
    }
    let primary = groups.iter().position(|(kind, _)| *kind == PRIMARY).map(|at| groups.swap_remove(at));
    primary.into_iter().chain(groups).collect()
}

/// Returns a path to which two secondary groups give different settings, unless the user or its primary group decides.
fn contested_path(user: &Value, groups: &[Membership<'_>]) -> Option<String> {
    let (primary, secondary): (Vec<_>, Vec<_>) = groups.iter().copied().partition(|(kind, _)| *kind == PRIMARY);
    if secondary.len() < 2 {
        return None;
    }
    let (decided, mut seen) = (in_force(user, &primary), ByPath::new());
    let mut all = secondary.iter().flat_map(|membership| of_group(user, *membership));
    let (key, _) = all.find(|(key, value)| {
        !decided.contains_key(key) && *seen.entry(key.clone()).or_insert(value.clone()) != *value
    })?;
    Some(key.0)
}

/// Returns what a user has at each path, if its secondary groups are merged in the given order.
pub(crate) fn in_force(user: &Value, groups: &[Membership<'_>]) -> ByPath {
    let mut all = by_path(user, user, str::to_owned);
    let of_kind = |wanted| groups.iter().filter(move |(kind, _)| *kind == wanted);
    for (key, value) in of_kind(PRIMARY).chain(of_kind(SECONDARY)).flat_map(|one| of_group(user, *one)) {
        // Only the primary group has a say on `/`, where its permissions win.
        if !all.contains_key(&key) || key.0 == "/" && key.1 == Setting::Permissions {
            all.insert(key, value);
        }
    }
    all
}

fn of_group(user: &Value, (kind, group): Membership<'_>) -> ByPath {
    let mut all = by_path(group, &group["user_settings"], |path| fill(path, user));
    all.retain(|(path, _), _| kind == PRIMARY || path != "/");
    all
}

fn by_path(record: &Value, settings: &Value, filled: impl Fn(&str) -> String) -> ByPath {
    let mut all = ByPath::new();
    for (path, names) in settings["permissions"].as_object().into_iter().flatten() {
        let mut names = Vec::from_iter(entries(names).iter().map(text));
        names.sort_unstable();
        all.insert((filled(path), Setting::Permissions), json!(names));
    }
    for mount in entries(&record["virtual_folders"]) {
        let shown = json!({
            "name": mount["name"], "subpath": text(&mount["subpath"]), "read_only": mount["read_only"] == true,
            "counts_for_user": mount["quota_size"] == -1,
        });
        all.insert((filled(text(&mount["virtual_path"])), Setting::Mount), shown);
    }
    for patterns in entries(&settings["filters"]["file_patterns"]) {
        all.insert((filled(text(&patterns["path"])), Setting::Patterns), patterns.clone());
    }
    all
}
