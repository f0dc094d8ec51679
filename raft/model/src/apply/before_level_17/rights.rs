//! Merges a source's changes into edited rights, entry by entry.

use crate::apply::import::{Range, Rights, revoke_granted};
use crate::rights::Permissions;
use crate::{FilePatterns, Filters, Membership, Rules};

impl Rights {
    /// Returns the rights with the source's revocations, and with its changes to all that no admin has edited.
    pub(super) fn merged(mut self, last: &Rights, now: &Rights) -> Rights {
        follow(&mut self.expiry, &last.expiry, &now.expiry);
        follow_permissions(&mut self.permissions, &last.permissions, &now.permissions);
        // A user has only one primary group, so all primary memberships are the same entry.
        follow_entries(&mut self.groups, &last.groups, &now.groups, |one, other| {
            one.group == other.group || [one.membership, other.membership] == [Membership::Primary; 2]
        });
        follow_filters(&mut self.filters, &last.filters, &now.filters);
        follow_rules(&mut self.rules, &last.rules, &now.rules);
        self.narrowed(last, now)
    }
}

/// Takes the source's new value unless an admin has edited the field. Returns whether it did.
pub(super) fn follow<T: Clone + PartialEq>(own: &mut T, last: &T, now: &T) -> bool {
    let is_unedited = *own == *last;
    if is_unedited {
        own.clone_from(now);
    }
    is_unedited
}

fn follow_filters(own: &mut Filters, last: &Filters, now: &Filters) {
    let Filters { allowed_ip, denied_ip, denied_login_methods, denied_protocols, max_upload_file_size } = own;
    follow_allowed(allowed_ip, &last.allowed_ip, &now.allowed_ip);
    follow_entries(denied_ip, &last.denied_ip, &now.denied_ip, |one, other| one == other);
    follow_entries(denied_protocols, &last.denied_protocols, &now.denied_protocols, |one, other| one == other);
    follow(denied_login_methods, &last.denied_login_methods, &now.denied_login_methods);
    follow(max_upload_file_size, &last.max_upload_file_size, &now.max_upload_file_size);
}

fn follow_rules(own: &mut Rules, last: &Rules, now: &Rules) {
    for ((stored, was), is) in own.all().into_iter().zip(last.all()).zip(now.all()) {
        if stored == was {
            own.set(is);
        }
    }

    // These lists also follow in the entries that no admin has edited.
    follow_entries(&mut own.mounts, &last.mounts, &now.mounts, |one, other| one.virtual_path == other.virtual_path);
    follow_allowed(&mut own.access_times, &last.access_times, &now.access_times);
    follow_patterns(&mut own.file_patterns, &last.file_patterns, &now.file_patterns);
}

/// Takes the source's changes to the entries that no admin has edited. `is_same` recognizes two versions of one entry.
fn follow_entries<T: Clone + PartialEq>(own: &mut Vec<T>, last: &[T], now: &[T], is_same: impl Fn(&T, &T) -> bool) {
    if own.as_slice() == last {
        *own = now.to_vec();
        return;
    }

    let removed_here = Vec::from_iter(last.iter().filter(|entry| !own.contains(entry)).cloned());
    revoke_granted(own, last, now);
    for entry in now {
        if !own.iter().chain(&removed_here).any(|other| is_same(entry, other)) {
            own.push(entry.clone());
        }
    }
}

/// Follows a list that allows everything while it is empty. A list that an admin has narrowed gains nothing.
fn follow_allowed<T: Range>(own: &mut Vec<T>, last: &[T], now: &[T]) {
    let is_extended = !last.is_empty() && last.iter().all(|entry| own.contains(entry));
    if own.as_slice() == last || is_extended && !now.is_empty() {
        follow_entries(own, last, now, |one, other| one == other);
    }
}

/// Takes the source's changes to the entries that it had before. A new entry could undo a restriction above it.
fn follow_patterns(own: &mut Vec<FilePatterns>, last: &[FilePatterns], now: &[FilePatterns]) {
    let known = Vec::from_iter(now.iter().filter(|entry| last.iter().any(|other| other.path == entry.path)).cloned());
    follow_entries(own, last, &known, |one, other| one.path == other.path);
}

/// Takes the source's changes to unedited entries.
/// An edited map gains no entry, because that could undo a restriction above it.
fn follow_permissions(own: &mut Permissions, last: &Permissions, now: &Permissions) {
    if follow(own, last, now) {
        return;
    }

    for (path, given) in last {
        if own.get(path) == Some(given) {
            own.remove(path);
            own.extend(now.get(path).map(|list| (path.clone(), list.clone())));
        }
    }
}
