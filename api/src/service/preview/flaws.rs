//! Finds settings that have no effect, and restrictions that can match nothing.

use flotilla_model::Permission::{Download, List};
use flotilla_model::{Cidr, FilePatterns, Filters, GroupSpec, Membership, State, User, UserSpec, rights};

use super::wider::{covers, has_more_hours, ranges};
use crate::human::permissions::{beyond, display};
use crate::human::rules::{display_patterns, display_retention};
use crate::human::value::sanitize;
use crate::human::{patterns, size};

/// The most flaws that are named for one record.
const MAX_FLAWS: usize = 10;

/// Returns all flaws of a user's values in force.
pub fn flaws_of_user(state: &State, user: &User) -> Vec<String> {
    [flaws_of_membership(state, user), flaws_of_settings(&user.effective())].concat()
}

/// Returns the flaws that the settings of a user or a group have by themselves.
pub fn flaws_of_settings(spec: &UserSpec) -> Vec<String> {
    let rules = &spec.rules;
    let paths = [
        ("permissions", Vec::from_iter(spec.permissions.keys())),
        ("file_patterns", rules.file_patterns.iter().map(|rule| &rule.path).collect()),
        ("retention", rules.retention.iter().map(|rule| &rule.path).collect()),
    ];
    let padded = paths.into_iter().flat_map(|(field, paths)| {
        let padded = paths.into_iter().filter(|path| path.split('/').any(|name| name.trim() != name));
        padded.map(move |path| format!("{field}: {path:?} names a folder whose name begins or ends with a space"))
    });
    let is_open = ranges(&rules.ftp_data_addresses).any(|range| range.prefix() == 0);
    let open = is_open.then(|| "ftp_data_addresses: anybody can take over a data connection".to_owned());
    let of_patterns = rules.file_patterns.iter().flat_map(of_patterns);
    bounded(of_patterns.chain(padded).chain(of_addresses(&spec.filters)).chain(open))
}

fn bounded(flaws: impl Iterator<Item = String>) -> Vec<String> {
    flaws.take(MAX_FLAWS).map(|flaw| sanitize(&format!("{flaw:.500}"))).collect()
}

fn of_patterns(rule: &FilePatterns) -> impl Iterator<Item = String> {
    let each = rule.allowed.iter().chain(&rule.denied).filter_map(|pattern| {
        Some(format!("file_patterns: {pattern:?} in {} {}", rule.path, patterns::flaw(pattern)?))
    });
    // A first denied pattern of `*` makes the allowed ones select subfolders.
    let is_idle = !rule.allowed.is_empty() && rule.denied.first().is_some_and(|first| first != "*");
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

/// States the meaning of a range whose address has bits beyond its prefix.
pub(in crate::service) fn range_meaning(text: &str) -> Option<String> {
    let range: Cidr = text.trim().parse().ok()?;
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
