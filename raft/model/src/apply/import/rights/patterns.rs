//! Revokes file patterns. An entry with allowed patterns allows only those, and ignores its denied ones.

use std::collections::BTreeSet;

use super::mounts::is_at_or_below;
use crate::FilePatterns;

const ALL_NAMES: &str = "*";

/// Returns whether `own` had a revoked right.
pub(super) fn revoke(own: &mut Vec<FilePatterns>, last: &[FilePatterns], now: &[FilePatterns]) -> bool {
    if last == now || own.as_slice() == now {
        return false;
    }

    let before = own.clone();
    let paths = BTreeSet::from_iter(before.iter().chain(last).chain(now).map(|entry| entry.path.as_str()));
    for path in paths {
        let held = entry_at(&before, path);
        let left = narrowed(held.clone(), &entry_at(last, path), &entry_at(now, path));
        if left != held {
            own.retain(|entry| entry.path != path);
            own.push(left);
        }
    }
    *own != before
}

/// Returns the rules in a folder, as an entry for that folder.
fn entry_at(entries: &[FilePatterns], path: &str) -> FilePatterns {
    let nearest = entries.iter().filter(|entry| is_at_or_below(path, &entry.path)).max_by_key(|entry| entry.path.len());
    FilePatterns { path: path.to_owned(), ..nearest.cloned().unwrap_or_default() }
}

fn narrowed(own: FilePatterns, last: &FilePatterns, now: &FilePatterns) -> FilePatterns {
    let lost = if allows_nothing(&own) { Vec::new() } else { lost_names(last, now) };
    let stops_selecting = selects_folders(&own) && selects_folders(last) && !selects_folders(now);
    let FilePatterns { path, mut allowed, mut denied, hides } = own;
    let hides = hides || now.hides && !last.hides;

    if allowed.is_empty() {
        let missing = Vec::from_iter(lost.into_iter().filter(|pattern| !denied.contains(pattern)));
        if missing.is_empty() || now.allowed.is_empty() {
            denied.extend(missing);
            return FilePatterns { path, allowed, denied, hides };
        }
        allowed.extend(now.allowed.iter().filter(|pattern| !may_overlap(pattern, &denied)).cloned());
    } else {
        allowed.retain(|pattern| now.allowed.contains(pattern) || !may_overlap(pattern, &lost));
    }

    if allowed.is_empty() {
        denied = vec![ALL_NAMES.to_owned()];
    } else if stops_selecting {
        denied.clear();
    }
    FilePatterns { path, allowed, denied, hides }
}

/// Returns patterns that match at least the names that `last` allows and `now` does not.
fn lost_names(last: &FilePatterns, now: &FilePatterns) -> Vec<String> {
    if allows_nothing(last) {
        return Vec::new();
    }
    match (last.allowed.is_empty(), now.allowed.is_empty()) {
        (true, true) => now.denied.iter().filter(|pattern| !last.denied.contains(pattern)).cloned().collect(),
        (false, true) => now.denied.iter().filter(|pattern| may_overlap(pattern, &last.allowed)).cloned().collect(),
        (true, false) => vec![ALL_NAMES.to_owned()],
        (false, false) => last.allowed.iter().filter(|pattern| !now.allowed.contains(pattern)).cloned().collect(),
    }
}

fn allows_nothing(entry: &FilePatterns) -> bool {
    entry.allowed.is_empty() && entry.denied.iter().any(|pattern| pattern == ALL_NAMES)
}

/// Returns whether the entry leaves the contents of its allowed subfolders free.
fn selects_folders(entry: &FilePatterns) -> bool {
    !entry.allowed.is_empty() && entry.denied.first().is_some_and(|pattern| pattern == ALL_NAMES)
}

/// Returns whether a name may match `pattern` and one of `others`. Only different endings rule that out.
fn may_overlap(pattern: &str, others: &[String]) -> bool {
    let end = literal_end(pattern);
    others.iter().map(|other| literal_end(other)).any(|other| other.ends_with(end) || end.ends_with(other))
}

fn literal_end(pattern: &str) -> &str {
    pattern.rsplit(['*', '?', ']', '\\']).next().unwrap_or_default()
}
