//! Validates rules and mounts, and what a user inherits from groups.

use std::collections::BTreeSet;

use super::{CheckResult, MAX_LIST, invalid, is_canonical, list, text};
use crate::{AccessTime, MemberOf, Mount, Rules, State, UserSpec};

/// The maximum number of entries in one list of a user or a group.
const MAX_ENTRIES: usize = 64;
/// The maximum stored size of a user's rules, permissions and filters, so that a row fits a snapshot chunk.
const MAX_BYTES: usize = 128 << 10;
const MINUTES_PER_DAY: u16 = 24 * 60;

pub(in crate::apply) fn rules(rules: &Rules) -> CheckResult {
    if rules.is_empty() {
        return Ok(());
    }
    mounts(&rules.mounts)?;
    count("file_patterns", &rules.file_patterns)?;
    count("retention", &rules.retention)?;
    for patterns in rules.file_patterns.iter().flat_map(|rule| [&rule.allowed, &rule.denied]) {
        list("file_patterns", patterns, MAX_LIST, 255)?;
        if let Some(pattern) = patterns.iter().find(|pattern| !crate::rights::is_well_formed(pattern)) {
            return Err(invalid("file_patterns", format_args!("{pattern:?} is no valid pattern")));
        }
    }
    access_times(&rules.access_times)?;
    list("two_factor_protocols", &rules.two_factor_protocols, 16, 64)?;
    text("checked_by", &rules.checked_by, 0, 255)?;
    one_of("upload_mode", &rules.upload_mode, &crate::UploadMode::ALL.map(crate::UploadMode::name))?;
    one_of("ftp_upload_end", &rules.ftp_upload_end, &crate::FTP_UPLOAD_ENDS)?;
    one_of("ftp_tls_reuse", &rules.ftp_tls_reuse, &crate::FTP_TLS_REUSES)?;
    one_of("ftp_ascii", &rules.ftp_ascii, &crate::FTP_ASCII_MODES)?;
    list("ftp_data_addresses", &rules.ftp_data_addresses, MAX_ENTRIES, 64)?;
    for (field, words, known) in [
        ("portal", &rules.portal, &crate::PORTAL_WORDS[..]),
        ("web_client", &rules.web_client, &crate::WEB_CLIENT_DENIALS),
    ] {
        list(field, words, known.len(), 64)?;
        words.iter().try_for_each(|word| one_of(field, word, known))?;
    }
    rule_paths(rules)?;
    size("filters", rules)
}

pub(in crate::apply) fn mounts(mounts: &[Mount]) -> CheckResult {
    count("virtual_folders", mounts)?;
    mount_paths(mounts)
}

/// Checks that the mounts' folders exist and have a root.
pub(in crate::apply) fn mountable(state: &State, mounts: &[Mount]) -> CheckResult {
    mounts.iter().try_for_each(|mount| {
        let why = match (state.folders.get(&mount.folder), mount.quota_size, mount.quota_files) {
            (None, ..) => "does not exist",
            (Some(folder), ..) if folder.spec.root.is_none() => "has no place on a storage: give it a mapped_path",
            (_, 0, 0) | (_, -1, -1) => return Ok(()),
            _ => "has one quota for all its users: set it on the folder",
        };
        Err(invalid("virtual_folders", format_args!("folder {} {why}", mount.folder)))
    })
}

/// Validates the values in force of a user whose own values, `own`, are valid.
pub(in crate::apply) fn merged(
    state: &State,
    username: &crate::Username,
    own: &UserSpec,
    merged: &UserSpec,
) -> CheckResult {
    let mounts = &merged.rules.mounts;
    mountable(state, mounts)?;
    mounts.iter().try_for_each(|mount| state.resolve_mount(username, merged.role.as_ref(), mount).map(drop))?;
    if let Some(mount) = mounts.iter().find(|mount| mount.quota_size == -1 && merged.is_limited()) {
        // A refusal is stored with its request, so its text changes only with a level.
        let remedy = match state.feature_level() >= crate::level::MERGES_IMPORTS {
            true => "mount it with a quota of 0, and give the folder a quota of its own",
            false => "give the folder a quota of its own",
        };
        let why = format!("a quota of -1 would count it in the user's quota: {remedy}");
        return Err(invalid("virtual_folders", format_args!("folder {}: {why}", mount.folder)));
    }
    if own == merged {
        return Ok(());
    }
    mount_paths(mounts)?;
    rule_paths(&merged.rules)?;
    paths("permissions", merged.permissions.keys())?;
    size("groups", &(&merged.rules, &merged.permissions, &merged.filters))
}

/// Refuses to move a member whose group sets a home. The next merge would bring the emptied home back.
pub(in crate::apply) fn movable(state: &State, memberships: &[MemberOf]) -> CheckResult {
    match state.group_with_home(memberships) {
        Some(group) => Err(invalid("home_dir", format_args!("group {group} sets the home, so it cannot be moved"))),
        None => Ok(()),
    }
}

pub(in crate::apply) fn stored_size(value: &impl serde::Serialize) -> usize {
    postcard::serialized_size(value).unwrap_or(usize::MAX)
}

fn size(field: &str, value: &impl serde::Serialize) -> CheckResult {
    if stored_size(value) > MAX_BYTES {
        return Err(invalid(field, format_args!("the rules take more than {} KiB", MAX_BYTES >> 10)));
    }
    Ok(())
}

fn count<T>(field: &str, entries: &[T]) -> CheckResult {
    if entries.len() > MAX_ENTRIES {
        return Err(invalid(field, format_args!("more than {MAX_ENTRIES} entries")));
    }
    Ok(())
}

fn one_of(field: &str, value: &str, allowed: &[&str]) -> CheckResult {
    if value.is_empty() || allowed.contains(&value) {
        return Ok(());
    }
    Err(invalid(field, format_args!("give one of {}", allowed.join(", "))))
}

fn access_times(times: &[AccessTime]) -> CheckResult {
    count("access_time", times)?;
    if times
        .iter()
        .any(|time| time.day_of_week > 6 || time.from_minute > time.to_minute || time.to_minute >= MINUTES_PER_DAY)
    {
        return Err(invalid("access_time", "a period needs a day from 0 to 6, and must end on the day that it starts"));
    }
    Ok(())
}

fn rule_paths(rules: &Rules) -> CheckResult {
    paths("file_patterns", rules.file_patterns.iter().map(|rule| &rule.path))?;
    paths("retention", rules.retention.iter().map(|rule| &rule.path))?;
    paths("start_directory", Some(&rules.start_directory).filter(|path| !path.is_empty()))
}

/// Checks that the paths are canonical and distinct.
fn paths<'a>(field: &str, paths: impl IntoIterator<Item = &'a String>) -> CheckResult {
    let mut seen = BTreeSet::new();
    paths.into_iter().try_for_each(|path| match (is_canonical(path), seen.insert(path)) {
        (false, _) => Err(invalid(field, "a path is not absolute and canonical")),
        (_, false) => Err(invalid(field, format_args!("{path} stands twice"))),
        _ => Ok(()),
    })
}

fn mount_paths(mounts: &[Mount]) -> CheckResult {
    paths("virtual_folders", mounts.iter().map(|mount| &mount.virtual_path))?;
    let points: BTreeSet<&str> = mounts.iter().map(|mount| mount.virtual_path.as_str()).collect();
    let is_reserved = |path: &str| path.split('/').any(|name| name.eq_ignore_ascii_case(".flotilla"));
    mounts.iter().try_for_each(|Mount { virtual_path: path, subpath, .. }| {
        let why = if path == "/" {
            "a folder cannot take the place of the home"
        } else if path.match_indices('/').any(|(end, _)| points.contains(&path[..end])) {
            "it lies inside another virtual folder"
        } else if !is_canonical(&format!("/{subpath}")) {
            "its subpath is not relative and canonical"
        } else if is_reserved(path) || is_reserved(subpath) {
            ".flotilla is reserved"
        } else {
            return Ok(());
        };
        Err(invalid("virtual_folders", format_args!("{path}: {why}")))
    })
}
