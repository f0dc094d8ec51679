//! Keeps a tenant from returning to a right that the user's source or an operator has revoked (protocol rule 21.3).
//!
//! The tenant may have taken that right away first. The revocation then changes nothing in the user's record.

use std::collections::BTreeMap;

use super::{Writer, authorship, mount_access};
use crate::apply::{Scope, import};
use crate::level::IMPORT_REVOCATIONS;
use crate::record::tenancy::{Authorship, PathEntries};
use crate::{Mount, Rule, User, UserPatch, UserSpec, Username};

/// Applies the revocations of an import or a directory to the user's entries without the edits of its tenant.
///
/// `last` and `now` are the source's values. Without `last`, each right that `now` lacks counts as revoked. The user
/// must have its new values already.
pub(in crate::apply) fn revoke(scope: &mut Scope<'_>, username: &Username, last: Option<&UserSpec>, now: &UserSpec) {
    if scope.state.feature_level() < IMPORT_REVOCATIONS {
        return;
    }
    let Some(row) = scope.get::<Authorship>(username) else { return };
    let (Some(granted), Some(user)) = (&row.granted, scope.state.user(username)) else { return };

    let own = user.spec();
    let mut left = without_revoked(granted, last, now);
    let entries = PathEntries::of(&own);

    // The comparison is conservative, and may call the tenant's entries wider now. That would block each later change.
    // So these entries become the limit, unless they really have a revoked right.
    if !mount_access::fits(scope.state, user, &left) {
        let retained = last.map(|last| scope.state.retained_fields(user, last, now)).unwrap_or_default();
        if left.permissions != granted.permissions && !retained.contains(&"permissions") {
            adopt(&mut left.permissions, &entries.permissions, &user.rules.mounts);
        }
        if left.patterns != granted.patterns && !retained.contains(&"file_patterns") {
            adopt(&mut left.patterns, &entries.patterns, &user.rules.mounts);
        }
    }

    let granted = (left != entries).then_some(left);
    authorship::store(scope, Authorship { granted, ..Authorship::clone(&row) });
}

/// Makes the entries that an operator's patch only repeats the tenant's limit. The patch must set no other field,
/// because a form or a script may send all fields back.
pub(in crate::apply) fn confirm_entries(scope: &mut Scope<'_>, before: &User, patch: &UserPatch) {
    if scope.writer != Writer::Operator || scope.state.feature_level() < IMPORT_REVOCATIONS {
        return;
    }
    let Some(row) = scope.get::<Authorship>(&before.username) else { return };
    let Some(mut granted) = row.granted.clone() else { return };

    let entries = PathEntries::of(&before.spec());
    let is_unchanged = scope.state.user(&before.username).is_some_and(|now| PathEntries::of(&now.spec()) == entries);
    let other_fields = UserPatch { permissions: None, rules: Vec::new(), ..patch.clone() };
    if !is_unchanged || other_fields != UserPatch::default() {
        return;
    }

    let mounts = &before.rules.mounts;
    if patch.permissions.is_some() {
        adopt(&mut granted.permissions, &entries.permissions, mounts);
    }
    for rule in &patch.rules {
        if matches!(rule, Rule::FilePatterns(_)) {
            adopt(&mut granted.patterns, &entries.patterns, mounts);
        } else if matches!(rule, Rule::Retention(_)) {
            adopt(&mut granted.retention, &entries.retention, mounts);
        } else {
            return;
        }
    }

    let granted = (granted != entries).then_some(granted);
    authorship::store(scope, Authorship { granted, ..Authorship::clone(&row) });
}

fn without_revoked(granted: &PathEntries, last: Option<&UserSpec>, now: &UserSpec) -> PathEntries {
    let mut granted = granted.clone();

    // An entry that the source has removed may have hidden a group's narrower one.
    if let Some(last) = last {
        let was = PathEntries::of(last);
        let is = PathEntries::of(now);
        drop_removed(&mut granted.permissions, &was.permissions, &is.permissions);
        drop_removed(&mut granted.patterns, &was.patterns, &is.patterns);
    }

    let held = granted.in_spec(now);
    PathEntries::of(&import::narrowed(held.clone(), last.unwrap_or(&held), now))
}

fn drop_removed<T: PartialEq>(granted: &mut BTreeMap<String, T>, was: &BTreeMap<String, T>, is: &BTreeMap<String, T>) {
    granted.retain(|path, entry| is.contains_key(path) || was.get(path) != Some(&*entry));
}

/// Replaces the entries that concern a mount by the user's own.
fn adopt<T: Clone>(granted: &mut BTreeMap<String, T>, own: &BTreeMap<String, T>, mounts: &[Mount]) {
    granted.retain(|path, _| !authorship::concerns_mount(path, mounts));

    for (path, entry) in own {
        if authorship::concerns_mount(path, mounts) {
            granted.insert(path.clone(), entry.clone());
        }
    }
}
