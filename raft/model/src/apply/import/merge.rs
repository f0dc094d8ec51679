//! Merges a source's row into a user whom an admin has edited, field by field (protocol rule 3.5).
//!
//! An edited field keeps the admin's value, as it does against a directory. But the source's revocations win: a removed
//! key or mount, a changed password, a closed account, a sooner expiry and narrower access.

use super::Difference;
use super::rights::Rights;
use crate::command::{ImportedUser, LostCredentials};
use crate::level::{IMPORT_REVOCATIONS, MERGES_IMPORTS, SEPARATE_SOURCES};
use crate::record::session::key_text;
use crate::{
    ClosedBy, ImportState, MergedAnswer, Mount, Name, Party, PasswordDigest, Refusal, State, Status, User, UserSpec,
    Username, WallTime,
};

/// What a merge would do to a user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MergePreview {
    pub difference: Difference,
    /// Whether the merge stores anything. That may be only the source's values.
    pub is_due: bool,
    /// Whether the user moves to the home that the source gives.
    pub moves_home: bool,
    /// The fields that keep an admin's value.
    pub kept: Vec<&'static str>,
    /// Those of them that the source has changed too.
    pub overruled: Vec<&'static str>,
}

pub(super) struct Merged {
    /// It lacks the hash of a new password if the row does.
    pub spec: UserSpec,
    pub given: UserSpec,
    pub has_new_password: bool,
    pub closed: ClosedBy,
}

impl State {
    /// Returns whether the source has imported this very user, and not an earlier one of the same name.
    pub fn follows_source(&self, source: &Name, username: &Username) -> bool {
        let Some((user, origin)) = self.user(username).zip(self.origin(username)) else { return false };
        let is_same = self.imported_values.get(username).is_some()
            || user.incarnation == origin.created
            || user.incarnation <= origin.revision;
        origin.source == *source && is_same
    }

    /// Returns whether the source's row is merged into the user, and does not replace it.
    pub fn merges_import(&self, source: &Name, username: &Username) -> bool {
        self.feature_level() >= MERGES_IMPORTS
            && self.import_state(source, username) == ImportState::EditedByHand
            && self.follows_source(source, username)
    }

    /// Returns an imported user's values without the edits of admins, as far as those are known.
    pub fn imported_spec(&self, user: &User) -> UserSpec {
        self.imported_values.get(&user.username).map_or_else(|| user.spec(), |row| row.given.clone())
    }

    /// Returns what the user's import has last said, if it has one and that is known.
    pub(crate) fn last_row(&self, user: &User) -> Option<UserSpec> {
        if let Some(row) = self.imported_values.get(&user.username) {
            return Some(row.given.clone());
        }
        self.origin(&user.username).filter(|origin| origin.revision == user.revision).map(|_| user.spec())
    }

    /// Validates the merge of a row into its user, and returns what it would do.
    pub fn preview_merge(&self, wanted: &ImportedUser, wall: WallTime) -> Result<MergePreview, Refusal> {
        let username = &wanted.username;
        let user = self.user(username).ok_or_else(|| Refusal::UserNotFound { username: username.clone() })?;
        let Merged { spec, given, has_new_password, closed } = merged(self, user, wanted, wall);
        let is_unhashed = has_new_password && wanted.password.is_some() && spec.password_hash.is_none();
        let password_hash = if is_unhashed { Some("new".into()) } else { spec.password_hash.clone() };
        let difference = self.difference(user, &spec, password_hash, wall)?;
        let changed = differing(&given, &wanted.spec);
        let mut kept = differing(&spec, &wanted.spec);
        kept.retain(|field| !self.is_directorys_value(user, &spec, &wanted.spec, field));
        let is_stored = self.imported_values.get(username).is_some_and(|row| row.given == given);
        let closes = self.feature_level() >= SEPARATE_SOURCES && closed != self.closed_by(user);
        Ok(MergePreview {
            is_due: has_new_password || closes || !is_stored || !difference.fields.is_empty(),
            moves_home: spec.home != *user.own_home(),
            overruled: kept.iter().copied().filter(|field| changed.contains(field)).collect(),
            difference,
            kept,
        })
    }

    /// Returns whether a field of `merged` differs from the row only by what the user's directory has said.
    fn is_directorys_value(&self, user: &User, merged: &UserSpec, row: &UserSpec, field: &str) -> bool {
        let Some(answer) = self.last_answer(user).filter(|_| self.feature_level() >= SEPARATE_SOURCES) else {
            return false;
        };
        match field {
            "status" => !self.closed_by(user).has_admin_or_tenant(),
            "groups" => merged.groups == self.groups_with_row(user, row),
            "public_keys" => merged.public_keys == answer.given.public_keys,
            _ => false,
        }
    }

    /// Returns the credentials that a user loses by a row that is not imported. `keys` are the row's.
    /// `passwords` has a digest for each way to read the row's password. `None` says that the row does not tell.
    pub fn revocation(
        &self,
        user: &User,
        keys: Option<&[String]>,
        passwords: Option<&[PasswordDigest]>,
    ) -> LostCredentials {
        let given = self.imported_spec(user).public_keys;
        let now = keys.unwrap_or(&given);
        let gone = Vec::from_iter(given.iter().filter(|line| !has_key(now, line)));
        let last = self.origin(&user.username).and_then(|origin| origin.password);
        let has_changed = last.zip(passwords).is_some_and(|(last, now)| !now.contains(&last));

        // The row's new keys do not arrive, so they change no credential yet.
        let is_lost = |line: &&String| is_lost_key(line, &given, now, has_changed || !gone.is_empty());
        let mut lost = Vec::from_iter(user.public_keys.iter().filter(is_lost).cloned());
        if lost.is_empty() {
            return LostCredentials { keys: lost, password: has_changed && user.password_hash.is_some() };
        }

        // The run also forgets what the user has lost before. Otherwise each round would take its new keys.
        lost.extend(gone.into_iter().filter(|line| !has_key(&user.public_keys, line)).cloned());
        LostCredentials { keys: lost, password: has_changed }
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

/// Returns whether a key is among `lines`, whatever its comment is.
pub(in crate::apply) fn has_key(lines: &[String], line: &str) -> bool {
    lines.iter().any(|other| key_text(other) == key_text(line))
}

fn has_mount(spec: &UserSpec, mount: &Mount) -> bool {
    spec.rules.mounts.iter().any(|other| other.folder == mount.folder && other.virtual_path == mount.virtual_path)
}

/// Returns the fields that differ. Password hashes differ after every upgrade, so they do not count.
pub(super) fn differing(one: &UserSpec, other: &UserSpec) -> Vec<&'static str> {
    let mut fields = MergedAnswer::new(one.clone(), other.clone(), other.clone()).edited;
    fields.retain(|field| *field != "password");
    fields
}
