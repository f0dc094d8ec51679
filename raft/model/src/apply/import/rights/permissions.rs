//! Revokes permissions, by path and by operation.

use std::collections::BTreeSet;

use crate::Permission;
use crate::apply::narrowing::bits;
use crate::rights::{Permissions, deciding_entry, is_pattern};

/// Returns whether `own` had a revoked right.
pub(super) fn revoke(own: &mut Permissions, last: &Permissions, now: &Permissions) -> bool {
    if last == now || *own == *now {
        return false;
    }

    // All other folders inherit from these paths.
    let before = own.clone();
    let paths = BTreeSet::from_iter(before.keys().chain(last.keys()).chain(now.keys()));
    let lost_at = |path: &str| bits(held_at(last, path)) & !bits(held_at(now, path));
    let lost_anywhere = paths.iter().fold(0, |all, path| all | lost_at(path));

    for path in paths {
        // A pattern that only the cluster has may match any folder.
        let lost = if is_pattern(path) && !now.contains_key(path) { lost_anywhere } else { lost_at(path) };
        let held = bits(held_at(&before, path));
        let given = held_at(now, path);
        if before.contains_key(path) {
            if held & lost != 0 {
                own.insert(path.clone(), list_of(held & !lost, given));
            }
        } else if held & lost != 0 || lost != 0 && is_pattern(path) && now.contains_key(path) {
            // A new entry hides those of groups, so it gives no more than the source does.
            own.insert(path.clone(), list_of(held & bits(given), given));
        }
    }
    *own != before
}

/// Returns the permissions in a folder. A group without an entry for it restricts nothing there.
fn held_at<'a>(permissions: &'a Permissions, path: &str) -> &'a [Permission] {
    match deciding_entry(permissions, path.as_bytes()) {
        Some((_, held)) => held,
        None => &[Permission::Any],
    }
}

/// Converts a bit set to a list. It prefers the source's spelling.
fn list_of(set: u32, given: &[Permission]) -> Vec<Permission> {
    if set == bits(given) {
        return given.to_vec();
    }
    let all = Permission::NAMES.into_iter().map(|(permission, _)| permission);
    all.filter(|permission| bits(&[*permission]) & !set == 0).collect()
}
