//! Lets a tenant narrow what its users may do in a mount, but never widen it (protocol rule 21.3).
//!
//! The comparisons are conservative. They call a change wider if they cannot show that it is not.

use std::collections::{BTreeMap, BTreeSet};

use super::{Change, Writer, authorship};
use crate::apply::narrowing::bits;
use crate::apply::validate::invalid;
use crate::record::tenancy::PathEntries;
use crate::rights::{self, Permissions};
use crate::{FilePatterns, Permission, Refusal, Retention, State, User, UserSpec, merge};

/// Holds the user's access in each mount against what it would be without the tenant's edits.
pub(super) fn check(state: &State, change: Change<'_>) -> Result<(), Refusal> {
    let Change { writer, username, before, spec, merged, .. } = change;
    if merged.rules.mounts.is_empty() || spec.role.is_none() {
        return Ok(());
    }
    let granted = authorship::granted(state, change);
    let unedited = granted.as_ref().map_or_else(|| spec.clone(), |granted| granted.in_spec(spec));
    let in_force = |spec: &UserSpec| {
        merge::merge(username, 0, spec, |name| state.group_spec(name)).map(|merged| PathEntries::of(&merged))
    };
    let limit = in_force(&unedited)?;
    check_mounts(merged, &PathEntries::of(merged), &limit)?;
    let has_new_permissions = before.is_some_and(|user| *user.permissions != merged.permissions);
    if writer == Writer::Tenant && has_new_permissions && state.feature_level() >= crate::level::BOUND_NAMES {
        check_no_way_out(merged, &limit.permissions)?;
    }
    // One group may restrict what another mounts.
    match before.filter(|user| writer == Writer::Tenant && user.groups != spec.groups) {
        Some(user) => check_mounts(merged, &limit, &in_force(&UserSpec { groups: user.groups.clone(), ..unedited })?),
        None => Ok(()),
    }
}

/// Returns whether a stored user would pass [`check`] if `granted` were its entries without the tenant's edits.
pub(super) fn fits(state: &State, user: &User, granted: &PathEntries) -> bool {
    let in_force = |spec: &UserSpec| merge::merge(&user.username, 0, spec, |name| state.group_spec(name));
    let own = user.spec();
    let (Ok(held), Ok(limit)) = (in_force(&own), in_force(&granted.in_spec(&own))) else { return true };

    check_mounts(&held, &PathEntries::of(&held), &PathEntries::of(&limit)).is_ok()
}

/// Refuses a first right to rename in the home, if a mount allows renames but no downloads. The user could then rename
/// the files of others into its home.
fn check_no_way_out(user: &UserSpec, limit: &Permissions) -> Result<(), Refusal> {
    let renames = |list: &[Permission]| bits(list) & bits(&[Permission::RenameFiles]) != 0;
    let renames_in_home = |permissions: &Permissions| {
        permissions.iter().any(|(path, list)| user.rules.mount_of(path.as_bytes()).is_none() && renames(list))
    };
    if renames_in_home(limit) || !renames_in_home(&user.permissions) {
        return Ok(());
    }

    for mount in user.rules.mounts.iter().filter(|mount| !mount.read_only) {
        let top = &mount.virtual_path;
        for path in user.permissions.keys().filter(|path| is_within(top, path)).chain([top]) {
            let list = rights::rights_in(&user.permissions, path.as_bytes());
            if renames(list) && bits(list) & bits(&[Permission::Download]) == 0 {
                let why =
                    format_args!("a rename into the home would fetch files that {path} does not let the user read");
                return Err(invalid("permissions", why));
            }
        }
    }
    Ok(())
}

fn check_mounts(user: &UserSpec, new: &PathEntries, limit: &PathEntries) -> Result<(), Refusal> {
    if new == limit {
        return Ok(());
    }
    // Apply does not know which storages ignore case.
    let (folded_new, folded_limit) = (folded(new), folded(limit));
    for path in user.rules.mounts.iter().map(|mount| &mount.virtual_path) {
        let lower = path.to_lowercase();
        let field = wider_field(path, new, limit)
            .or_else(|| wider_field(&lower, &folded_new, &folded_limit))
            .or_else(|| (twins(&lower, &new.patterns) > twins(&lower, &limit.patterns)).then_some("file_patterns"))
            .or_else(|| (twins(&lower, &new.retention) > twins(&lower, &limit.retention)).then_some("retention"));
        if let Some(field) = field {
            let why = format!("what an admin with a role has set would widen the access to the mount {path}");
            return Err(invalid(field, format_args!("{why}: such an admin may only narrow it")));
        }
    }
    Ok(())
}

fn wider_field(mount: &str, new: &PathEntries, limit: &PathEntries) -> Option<&'static str> {
    if !permissions_fit(mount, &new.permissions, &limit.permissions) {
        return Some("permissions");
    }
    if !patterns_fit(mount, &new.patterns, &limit.patterns) {
        return Some("file_patterns");
    }
    (!retention_fits(mount, &new.retention, &limit.retention)).then_some("retention")
}

/// Lowercases the paths. Permissions whose paths become equal keep what they have in common, as on the nodes.
fn folded(entries: &PathEntries) -> PathEntries {
    let mut permissions = Permissions::new();
    for (path, list) in &entries.permissions {
        let path = path.to_lowercase();
        let common = bits(list) & permissions.get(&path).map_or(u32::MAX, |known| bits(known));
        let all = Permission::NAMES.iter().map(|(permission, _)| *permission);
        permissions.insert(path, all.filter(|permission| bits(&[*permission]) & !common == 0).collect());
    }
    PathEntries { permissions, patterns: folded_rules(&entries.patterns), retention: folded_rules(&entries.retention) }
}

fn folded_rules<T: Clone>(rules: &BTreeMap<String, T>) -> BTreeMap<String, T> {
    rules.iter().map(|(path, rule)| (path.to_lowercase(), rule.clone())).collect()
}

/// Counts the rules in or above a lowercased mount that differ from another only by case. Either of two may apply.
fn twins<T>(mount: &str, rules: &BTreeMap<String, T>) -> usize {
    let lowercased = rules.keys().map(|path| path.to_lowercase());
    let paths = Vec::from_iter(lowercased.filter(|path| is_within(mount, path) || is_within(path, mount)));
    paths.len() - BTreeSet::from_iter(&paths).len()
}

/// Returns a canonical path and the folders above it, nearest first.
fn upwards(path: &str) -> impl Iterator<Item = &str> {
    std::iter::once(path).chain(path.rmatch_indices('/').map(move |(at, _)| &path[..at.max(1)]))
}

fn is_within(mount: &str, path: &str) -> bool {
    upwards(path).any(|above| above == mount)
}

/// Returns the entry that applies in a folder, with its path.
fn nearest<'a, T>(entries: &'a BTreeMap<String, T>, folder: &str) -> Option<(&'a String, &'a T)> {
    upwards(folder).find_map(|path| entries.get_key_value(path))
}

fn permissions_fit(mount: &str, new: &Permissions, limit: &Permissions) -> bool {
    let (new, limit) = (in_mount(mount, new), in_mount(mount, limit));
    let fits = |held: u32, allowed: u32| held & !allowed == 0;
    let paths = || new.keys().chain(limit.keys());
    if !paths().any(|path| path != mount && rights::is_pattern(path)) {
        let held = |entries: &BTreeMap<String, u32>, path: &str| nearest(entries, path).map_or(0, |(_, held)| *held);
        return paths().all(|path| fits(held(&new, path), held(&limit, path)));
    }
    // With wildcards, a new entry may take the place of any other, and a removed one may uncover any other.
    let least = limit.values().fold(u32::MAX, |least, held| least & held);
    limit.keys().all(|path| new.contains_key(path))
        && new.iter().all(|(path, held)| fits(*held, limit.get(path).copied().unwrap_or(least)))
}

/// Returns the permissions at the mount point, and the entries that can match below it.
fn in_mount(mount: &str, permissions: &Permissions) -> BTreeMap<String, u32> {
    let is_below = |path: &str| {
        path.matches('/').count() > mount.matches('/').count() && rights::components_match(path, mount.as_bytes())
    };
    let below = permissions.iter().filter(|(path, _)| is_below(path)).map(|(path, list)| (path.clone(), bits(list)));
    below.chain([(mount.to_owned(), bits(rights::rights_in(permissions, mount.as_bytes())))]).collect()
}

fn patterns_fit(mount: &str, new: &BTreeMap<String, FilePatterns>, limit: &BTreeMap<String, FilePatterns>) -> bool {
    let inside = new.keys().chain(limit.keys()).map(String::as_str).filter(|path| is_within(mount, path));
    // An entry above the mount can hide it.
    let hiding = upwards(mount).filter(|path| nearest(limit, path).is_some_and(|(_, entry)| entry.hides));
    inside.chain([mount]).chain(hiding).all(|folder| match (nearest(new, folder), nearest(limit, folder)) {
        (_, None) => true,
        (None, Some(_)) => false,
        (Some((_, new)), Some((_, limit))) => entry_fits(new, limit),
    })
}

fn entry_fits(new: &FilePatterns, limit: &FilePatterns) -> bool {
    let is_subset = |some: &[String], all: &[String]| some.iter().all(|pattern| all.contains(pattern));
    // Such an entry leaves the contents of the subfolders that it allows free.
    let selects = |entry: &FilePatterns| !entry.allowed.is_empty() && entry.denied.first().is_some_and(|it| it == "*");
    let allows_no_more = match (&new.allowed[..], &limit.allowed[..]) {
        ([], []) => is_subset(&limit.denied, &new.denied),
        (_, []) => limit.denied.is_empty(),
        ([], _) => new.denied.iter().any(|pattern| pattern == "*"),
        (new, limit) => is_subset(new, limit),
    };
    // A folder with an entry of its own is never hidden.
    let hides_as_much = !limit.hides || new.hides && new.path == limit.path;
    allows_no_more && hides_as_much && (!selects(new) || selects(limit) && new.path == limit.path)
}

/// Returns whether the new rules remove no file or folder earlier. A rule above a mount does not enter it.
fn retention_fits(mount: &str, new: &BTreeMap<String, Retention>, limit: &BTreeMap<String, Retention>) -> bool {
    let removal = |rules: &BTreeMap<String, Retention>, folder: &str| {
        let rule = nearest(rules, folder).filter(|(path, rule)| is_within(mount, path) && rule.hours > 0);
        rule.map(|(_, rule)| (rule.hours, rule.delete_empty_dirs))
    };
    let mut folders = new.keys().chain(limit.keys()).filter(|path| is_within(mount, path));
    folders.all(|folder| match (removal(new, folder), removal(limit, folder)) {
        (None, _) => true,
        (Some(_), None) => false,
        (Some((hours, dirs)), Some((least, may_dirs))) => hours >= least && (may_dirs || !dirs),
    })
}
