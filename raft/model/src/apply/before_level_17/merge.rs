//! Merges a source's row into a user whom an admin has edited, field by field.
//!
//! An edited field keeps the admin's value, as it does against a directory. But the source's revocations win: a removed
//! key or mount, a changed password, a closed account, a sooner expiry and narrower access.

use super::answers::MergedAnswer;
use crate::apply::import::{Rights, has_key};
use crate::command::ImportedUser;
use crate::level::{IMPORT_REVOCATIONS, MERGES_IMPORTS, SEPARATE_SOURCES};
use crate::{ClosedBy, ImportState, Mount, Name, Party, State, Status, User, UserSpec, Username, WallTime};

pub(super) struct Merged {
    /// It lacks the hash of a new password if the row does.
    pub spec: UserSpec,
    pub given: UserSpec,
    pub has_new_password: bool,
    pub closed: ClosedBy,
}

impl State {
    /// Returns whether the source's row is merged into the user, and does not replace it.
    pub(super) fn merges_import(&self, source: &Name, username: &Username) -> bool {
        self.feature_level() >= MERGES_IMPORTS
            && self.import_state(source, username) == ImportState::EditedByHand
            && self.follows_source(source, username)
    }

    /// Returns the values that `row` replaces in a takeover.
    fn created_values(&self, user: &User, row: &UserSpec) -> Option<UserSpec> {
        if self.feature_level() < SEPARATE_SOURCES || self.creator(user).is_none() {
            return None;
        }
        let given = &self.directory_users.get(&user.username)?.given;

        // A lookup gave an earlier version of the row. A directory that no longer checks the user loses all it gave.
        if user.rules.checked_by.is_empty() || user.rules.checked_by != row.rules.checked_by {
            return Some(UserSpec { status: Status::Enabled, password_hash: None, ..given.clone() });
        }

        // Every restriction stays, whoever has made it. So does a home that an admin may have chosen.
        let home = if self.is_created_by_login(user) == Some(true) { &given.home } else { &row.home };
        let mut values = UserSpec::new(home.clone());
        values.rules.checked_by.clone_from(&user.rules.checked_by);
        Some(values)
    }
}

pub(super) fn merged(state: &State, user: &User, wanted: &ImportedUser, wall: WallTime) -> Merged {
    let (own, row) = (user.spec(), UserSpec { password_hash: None, ..wanted.spec.clone() });
    let created = state.created_values(user, &row);
    let takes_over = created.is_some();
    let known = created.or_else(|| state.imported_values.get(&user.username).map(|values| values.given.clone()));
    let has_new_expiry = known.as_ref().is_none_or(|last| last.expiration_date != row.expiration_date);
    // Without the source's last values every difference counts as an edit. A key that one side lacks may be revoked.
    let last = known.clone().unwrap_or_else(|| {
        let public_keys = [&own.public_keys[..], &row.public_keys[..]].concat();
        UserSpec { status: Status::Enabled, public_keys, ..row.clone() }
    });
    let MergedAnswer { mut spec, mut given, .. } = MergedAnswer::new(own.clone(), last.clone(), row.clone());

    let has_new_password =
        takes_over || state.origin(&user.username).is_none_or(|origin| origin.password != wanted.password);
    spec.password_hash = if has_new_password { wanted.spec.password_hash.clone() } else { own.password_hash };
    spec.public_keys = merged_keys(own.public_keys, &last.public_keys, &row.public_keys);
    let has_new_credentials = has_new_password || last.public_keys != row.public_keys;
    spec.public_keys.retain(|line| !is_lost_key(line, &last.public_keys, &row.public_keys, has_new_credentials));
    given.public_keys.clone_from(&row.public_keys);
    let closed = state.closed_by(user).after(Party::Import, row.status);
    if state.feature_level() >= SEPARATE_SOURCES {
        (spec.status, given.status) = (closed.status(), row.status);
    } else if own.status == Status::Enabled {
        (spec.status, given.status) = (row.status, row.status);
    }
    let end = row.expiration_date;
    let is_sooner = end != 0 && (own.expiration_date == 0 || end < own.expiration_date);
    if is_sooner && (has_new_expiry || end <= wall.0) {
        (spec.expiration_date, given.expiration_date) = (end, end);
    }
    if state.feature_level() >= IMPORT_REVOCATIONS {
        let rights = merged_rights(state, user, known.as_ref(), &row);
        let expiration_date = spec.expiration_date;
        let spec = UserSpec { expiration_date, ..rights.into_user(spec) };
        // The row's rights become the last ones, so that an admin's later grant stays.
        let given = if takes_over { row } else { Rights::of_user(&row).into_user(given) };
        return Merged { spec, given, has_new_password, closed };
    }
    let is_removed = |mount: &Mount| has_mount(&last, mount) && !has_mount(&row, mount);
    spec.rules.mounts.retain(|mount| !is_removed(mount));
    spec.rules.shrink();
    super::narrower::take((state, user, wall), [&mut spec, &mut given], &row, known.as_ref());
    Merged { spec, given, has_new_password, closed }
}

fn merged_rights(state: &State, user: &User, last: Option<&UserSpec>, row: &UserSpec) -> Rights {
    let own = Rights::of_user(&user.spec());
    let Some(last) = last else {
        // Without the source's last values, each right that the row lacks may be revoked.
        return own.clone().narrowed(&own, &Rights::of_user(row));
    };

    let mut last = last.clone();
    let mut now = row.clone();

    // A takeover that ends the directory's say also ends its groups.
    if state.creator(user).is_none() || user.rules.checked_by == row.rules.checked_by {
        (last.groups, now.groups) = state.groups_around_row(user, &last.groups, row);
    }
    own.merged(&Rights::of_user(&last), &Rights::of_user(&now))
}

/// Returns whether a user loses a key if the source's keys change from `last` to `now`.
/// Whoever had a credential that the source has changed may have added keys in the portal, so those go too.
fn is_lost_key(line: &str, last: &[String], now: &[String], has_new_credentials: bool) -> bool {
    let may_be_planted = has_new_credentials && crate::is_own_key(line);
    !has_key(now, line) && (has_key(last, line) || may_be_planted)
}

/// Returns the user's keys without those that the source has removed, and with those that it has added.
fn merged_keys(mut own: Vec<String>, last: &[String], now: &[String]) -> Vec<String> {
    own.retain(|line| has_key(now, line) || !has_key(last, line));
    let added = Vec::from_iter(now.iter().filter(|line| !has_key(last, line) && !has_key(&own, line)).cloned());
    own.extend(added);
    let is_same = own.iter().all(|line| has_key(now, line)) && now.iter().all(|line| has_key(&own, line));
    if is_same { now.to_vec() } else { own }
}

fn has_mount(spec: &UserSpec, mount: &Mount) -> bool {
    spec.rules.mounts.iter().any(|other| other.folder == mount.folder && other.virtual_path == mount.virtual_path)
}
