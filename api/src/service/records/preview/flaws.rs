//! Finds settings that have no effect, and restrictions that can match nothing.

use std::path::{Path, PathBuf};

use flotilla_model::Permission::{Download, List};
use flotilla_model::{
    AutomationSpec, CalendarDate, Cidr, FilePatterns, Filters, FolderSpec, GroupSpec, Membership, Name, Root, State,
    StorageName, Trigger, User, UserSpec, Username, WallTime, rights, with_dates,
};

use super::wider::{covers, has_more_hours, ranges};
use crate::clock::wall_ms;
use crate::human::examples::{self, Filled};
use crate::human::permissions::{beyond, display};
use crate::human::rules::{display_patterns, display_retention};
use crate::human::size;
use crate::human::value::sanitize;
use crate::service::home_dir;
use crate::service::records::groups::as_user;

/// The most flaws that are named for one record.
const MAX_FLAWS: usize = 10;

/// The years 2001 to 2286 in seconds since 1970.
const DATES_IN_SECONDS: std::ops::Range<u64> = 1_000_000_000..10_000_000_000;

/// Each storage with its path on the server.
type Storages = [(StorageName, PathBuf)];

/// Returns all flaws of a user's values in force.
pub fn flaws_of_user(state: &State, user: &User, storages: &Storages) -> Vec<String> {
    let of_settings = flaws_of_settings(&user.username, &user.effective(), storages);
    [flaws_of_membership(state, user), flaws_of_setup(state, user), of_settings].concat()
}

/// Returns why a user cannot finish its setup in the portal.
pub(super) fn flaws_of_setup(state: &State, user: &User) -> Vec<String> {
    let obstacle = state.pending_setup_obstacle(user, WallTime(wall_ms()));
    Vec::from_iter(obstacle.map(|why| format!("setup: it cannot be finished, because {why}")))
}

/// Returns the flaws that a user's settings have by themselves.
pub fn flaws_of_settings(username: &Username, spec: &UserSpec, storages: &Storages) -> Vec<String> {
    let names = [username.as_str(), spec.role.as_ref().map_or("", Name::as_str)];
    let on_server = server_paths(spec, &home_dir(storages, &spec.home), storages);
    bounded(of_settings(spec, spec.home.path(), Filled::Names(&names)).into_iter().chain(on_server))
}

pub fn flaws_of_group(group: &GroupSpec, storages: &Storages) -> Vec<String> {
    let home = group.home.as_ref().map_or(group.settings.home_dir.as_str(), Root::path);
    let full_home = group.home.as_ref().map_or_else(|| home.to_owned(), |root| home_dir(storages, root));

    let spec = as_user(group);
    let on_server = server_paths(&spec, &full_home, storages);
    bounded(of_settings(&spec, home, Filled::TEMPLATE).into_iter().chain(on_server))
}

pub fn flaws_of_folder(folder: &FolderSpec) -> Vec<String> {
    let location = folder.location();
    let path = location.as_ref().map_or(folder.mapped_path.as_str(), Root::path);
    bounded(of_place("mapped_path", path, Filled::TEMPLATE).into_iter())
}

pub fn flaws_of_automation(spec: &AutomationSpec, storages: &Storages) -> Vec<String> {
    let mut flaws = Vec::from_iter(of_folder_path("path", &spec.path, Filled::NOTHING));
    flaws.extend(of_server_path("path", &spec.path, "", storages));
    for (field, destination) in [("copy_to", &spec.copy_to), ("move_to", &spec.move_to)] {
        if let Some(destination) = destination {
            flaws.extend(of_place(field, &destination.path, Filled::Placeholders(&["%username%", "%date%"])));
            flaws.extend(of_server_path(field, &destination.path, "", storages));
        }
    }

    let mut names = Vec::new();
    for pattern in &spec.names {
        // Each number of days gets its own date, as it does for a real due time.
        match with_dates(pattern, |days| Some(CalendarDate { year: 2027, month: 1, day: 31 - days })) {
            Some(dated) if matches!(spec.trigger, Trigger::Missing(_)) => names.push(dated),
            Some(_) => flaws.push(format!("names: {pattern:?} has a date, which only a deadline fills in")),
            None if pattern.contains('%') && matches!(spec.trigger, Trigger::Missing(_)) => {
                flaws.push(format!("names: {pattern:?} has no date such as %date% or %date-1:YYYYMMDD%"));
            }
            None => names.push(pattern.to_lowercase()),
        }
    }
    for pattern in &names {
        let flaw = examples::name_flaw(pattern.strip_prefix('!').unwrap_or(pattern));
        flaws.extend(flaw.map(|flaw| format!("names: {pattern:?} {flaw}")));
    }

    let excluded = Vec::from_iter(names.iter().filter_map(|pattern| pattern.strip_prefix('!')));
    let mut wanted = Vec::from_iter(names.iter().map(String::as_str).filter(|pattern| !pattern.starts_with('!')));
    if wanted.is_empty() {
        wanted.push("*");
    }
    for pattern in wanted {
        // An exclusion that fits the pattern's own text does not depend on what the wildcards stand for.
        if let Some(other) = excluded.iter().find(|other| rights::fits(other, pattern.as_bytes())) {
            flaws.push(format!("names: !{other} excludes the names that {pattern} selects"));
        }
        if spec.waits_for_arrivals() && flotilla_model::is_temporary(pattern) {
            flaws.push(format!("names: {pattern} is a temporary name, which never arrives"));
        }
    }
    bounded(flaws.into_iter())
}

fn of_settings(spec: &UserSpec, home: &str, filled: Filled<'_>) -> Vec<String> {
    let rules = &spec.rules;
    let mut paths = Vec::from_iter(of_place("home_dir", home, filled));
    for mount in &rules.mounts {
        paths.extend(of_place("virtual_folders", &mount.subpath, filled));
        paths.extend(of_place("virtual_folders", &mount.virtual_path, filled));
    }
    paths.extend(of_place("start_directory", &rules.start_directory, filled));

    for path in spec.permissions.keys() {
        paths.extend(examples::permission_flaw(path, filled).map(|flaw| format!("permissions: {path:?} {flaw}")));
    }
    paths.extend(rules.file_patterns.iter().filter_map(|rule| of_folder_path("file_patterns", &rule.path, filled)));
    paths.extend(rules.retention.iter().filter_map(|rule| of_folder_path("retention", &rule.path, filled)));

    let is_open = ranges(&rules.ftp_data_addresses).any(|range| range.prefix() == 0);
    let open = is_open.then(|| "ftp_data_addresses: anybody can take over a data connection".to_owned());
    let of_patterns = rules.file_patterns.iter().flat_map(of_patterns);

    if DATES_IN_SECONDS.contains(&spec.expiration_date) {
        paths.push("expiration_date: it lies in 1970, so the user has expired: give milliseconds, not seconds".into());
    }
    paths.into_iter().chain(of_patterns).chain(of_addresses(&spec.filters)).chain(open).take(MAX_FLAWS).collect()
}

/// Returns the settings whose paths are written as the server sees them, as in ProFTPD's `<Directory>`.
fn server_paths(spec: &UserSpec, home: &str, storages: &Storages) -> Vec<String> {
    let permissions = spec.permissions.keys().map(|path| ("permissions", path.as_str()));
    let patterns = spec.rules.file_patterns.iter().map(|rule| ("file_patterns", rule.path.as_str()));
    let retention = spec.rules.retention.iter().map(|rule| ("retention", rule.path.as_str()));
    let start = [("start_directory", spec.rules.start_directory.as_str())];

    // A folder may be mounted at its path on the server, so that old scripts find it.
    let is_mounted =
        |path: &str| spec.rules.mounts.iter().any(|mount| below(path, Path::new(&mount.virtual_path)).is_some());
    let flaws = permissions
        .chain(patterns)
        .chain(retention)
        .chain(start)
        .filter_map(|(field, path)| of_server_path(field, path, home, storages).filter(|_| !is_mounted(path)));
    flaws.take(MAX_FLAWS).collect()
}

/// Warns of a path that begins with the home, or lies below a storage's path. `home` is empty if it is unknown.
fn of_server_path(field: &str, path: &str, home: &str, storages: &Storages) -> Option<String> {
    if let Some(rest) = below(path, Path::new(home)) {
        return Some(format!("{field}: {path:?} is a path on the server, and the user sees it as /{rest}"));
    }

    // A storage's own path, such as `/data`, is also a usual folder in a home.
    let is_in_storage = storages.iter().any(|(_, top)| below(path, top).is_some_and(|rest| !rest.is_empty()));
    is_in_storage.then(|| format!("{field}: {path:?} looks like a path on the server: write it as the user sees it"))
}

/// Returns the rest of a path after `folder`. An empty folder and `/` give `None`, because all paths begin with them.
fn below<'a>(path: &'a str, folder: &Path) -> Option<&'a str> {
    Path::new(path).strip_prefix(folder).ok().filter(|_| folder.parent().is_some())?.to_str()
}

fn bounded(flaws: impl Iterator<Item = String>) -> Vec<String> {
    flaws.take(MAX_FLAWS).map(|flaw| sanitize(&format!("{flaw:.500}"))).collect()
}

fn of_place(field: &str, path: &str, filled: Filled<'_>) -> Option<String> {
    Some(format!("{field}: {}", examples::place_flaw(path, filled)?))
}

fn of_folder_path(field: &str, path: &str, filled: Filled<'_>) -> Option<String> {
    Some(format!("{field}: {path:?} {}", examples::folder_flaw(path, filled)?))
}

fn of_patterns(rule: &FilePatterns) -> impl Iterator<Item = String> {
    // A first denied pattern of `*` makes the allowed ones select subfolders, whose names need no ending.
    let selects = rule.denied.first().is_some_and(|first| first == "*");
    let each = rule.allowed.iter().chain(&rule.denied).filter_map(move |pattern| {
        if selects && pattern.chars().all(|letter| letter.is_alphanumeric() || "-_ ".contains(letter)) {
            return None;
        }
        Some(format!("file_patterns: {pattern:?} in {} {}", rule.path, examples::name_flaw(pattern)?))
    });
    let is_idle = !rule.allowed.is_empty() && !rule.denied.is_empty() && !selects;
    each.chain(is_idle.then(|| {
        let allowed = rule.allowed.join(", ");
        format!("file_patterns: {} allows only {allowed}, and its denied patterns have no effect", rule.path)
    }))
}

fn of_addresses(filters: &Filters) -> Vec<String> {
    let lists = [("allowed_ip", &filters.allowed_ip), ("denied_ip", &filters.denied_ip)];
    let mut flaws = Vec::from_iter(lists.into_iter().flat_map(|(field, list)| {
        list.iter().filter_map(move |text| Some(format!("{field}: {}", range_meaning(text)?)))
    }));
    let is_denied = |range: Cidr| ranges(&filters.denied_ip).any(|denied| covers(denied, range));
    let denied = ranges(&filters.allowed_ip).filter(|range| is_denied(*range));
    flaws.extend(denied.map(|range| format!("allowed_ip: {range} has no effect, because it is also denied")));
    flaws
}

/// States the meaning of a range whose address has bits beyond its prefix, or that only looks like all addresses.
pub(in crate::service) fn range_meaning(text: &str) -> Option<String> {
    let range: Cidr = text.trim().parse().ok()?;
    let bits = if range.address().is_ipv4() { 32 } else { 128 };
    if range.address().is_unspecified() && range.prefix() == bits {
        return Some(format!("{} matches no client: write {}/0 for all addresses", text.trim(), range.address()));
    }

    (range.address() != range.network().address()).then(|| format!("{} means {}", text.trim(), range.network()))
}

/// Returns what a user's groups make void, what they set in vain, and the mounts that the permissions close.
pub(super) fn flaws_of_membership(state: &State, user: &User) -> Vec<String> {
    let mut flaws = Vec::from_iter(user.rules.mounts.iter().filter_map(|mount| {
        let (path, folder) = (&mount.virtual_path, &mount.folder);
        let held = rights::rights_in(&user.permissions, path.as_bytes());
        let has_entries_below = user.permissions.keys().any(|entry| entry.starts_with(&format!("{path}/")));
        let is_useless = match mount.read_only {
            true => !beyond(&[Download], held).is_empty(),
            false => beyond(held, &[List]).is_empty(),
        };
        let allowed = display(held);
        (is_useless && !has_entries_below).then(|| {
            format!("virtual_folders: {path} allows only {allowed}, so the files of {folder} cannot be fetched: give it a permission")
        })
    }));
    if user.own.is_some() && user.lockout().is_none() {
        let own = user.spec();
        flaws.extend(overruled(state, user, &own));
        flaws.extend(ignored(state, user));
    }
    bounded(flaws.into_iter())
}

/// Returns the user's own restrictions that a group lifts.
fn overruled(state: &State, user: &User, own: &UserSpec) -> Vec<String> {
    let more = beyond(rights::rights_in(&user.permissions, b"/"), rights::rights_in(&own.permissions, b"/"));
    let top = state.group_at_top(user).filter(|_| !more.is_empty()).map(|group| {
        let held = display(rights::rights_in(&user.permissions, b"/"));
        format!("permissions: the primary group {group} allows {held} in /, which replaces the user's narrower entry")
    });
    let allowed = &own.filters.allowed_ip;
    let has_more_addresses = |spec: &UserSpec| {
        let is_own = |range| ranges(allowed).any(|own| covers(own, range));
        !allowed.is_empty() && !ranges(&spec.filters.allowed_ip).all(is_own)
    };
    let addresses = state.deciding_group(user, has_more_addresses).map(|group| {
        format!("allowed_ip: group {group} allows further addresses, and the user's list does not narrow them")
    });
    let hours = state
        .deciding_group(user, |spec| has_more_hours(&spec.rules.access_times, &own.rules.access_times))
        .map(|group| {
            format!("access_time: group {group} allows further times, and the user's list does not narrow them")
        });
    [top, addresses, hours].into_iter().flatten().collect()
}

/// Returns the restrictions of secondary groups that do not apply, because only a primary group has a say on `/`.
fn ignored(state: &State, user: &User) -> Vec<String> {
    let mut flaws = Vec::new();
    for one in user.groups.iter().filter(|one| one.membership == Membership::Secondary) {
        let Some(group) = state.record::<GroupSpec>(&one.group).map(|row| &row.spec).filter(|it| it.is_active) else {
            continue;
        };
        let in_force = rights::rights_in(&user.permissions, b"/");
        let narrower = group.settings.permissions.get("/").filter(|held| !beyond(in_force, held).is_empty());
        let patterns = group.rules.file_patterns.iter().filter(|rule| rule.path == "/");
        let retention = group.rules.retention.iter().filter(|rule| rule.path == "/");
        let entries = (narrower.map(|held| ("permissions", format!("/={}", display(held)))).into_iter())
            .chain(
                patterns
                    .filter(|rule| !user.rules.file_patterns.contains(rule))
                    .map(|rule| ("file_patterns", display_patterns(rule))),
            )
            .chain(
                retention
                    .filter(|rule| !user.rules.retention.contains(rule))
                    .map(|rule| ("retention", display_retention(rule))),
            );
        flaws.extend(entries.map(|(field, entry)| {
            format!(
                "{field}: {entry} of group {} has no effect, because only a primary group has a say on /",
                one.group
            )
        }));
    }
    flaws
}

/// Warns of a new quota that is used up already.
pub(super) fn quota_below_use([before, after]: [u64; 2], used: u64) -> Option<String> {
    (after != before && (1..used).contains(&after)).then(|| {
        format!("quota_size: {} are stored already, so nothing fits into {}", size::display(used), size::display(after))
    })
}
