//! Decides what a row does to an existing user (protocol rule 19.8). Plans and apply both call this.

use super::{has_key, may_outlast_credential, narrowed};
use crate::command::{ImportedUser, LostCredentials, RowMode};
use crate::{ByField, ClosedBy, Followed, Marks, Name, Party, PasswordDigest, State, Status, User, UserSpec};

/// Stands for the digest of a password that a lookup has stored. It matches no row's password.
const UNKNOWN_DIGEST: PasswordDigest = [0; 16];

/// What a source says about a user.
#[derive(Clone, Copy)]
pub enum RowChange<'a> {
    /// `has_other_store` says that the row's store has other settings than the user's.
    Imported {
        row: &'a ImportedUser,
        has_other_store: bool,
        mode: RowMode,
    },
    /// The row cannot be imported, so it only takes away. `rights` are those that it still gives.
    Refused {
        lost: &'a LostCredentials,
        rights: Option<&'a UserSpec>,
    },
    Closed {
        is_gone: bool,
    },
}

/// A user after its row.
pub struct RowOutcome {
    /// The user's own values. They lack the hash of a new password if the row does.
    pub spec: UserSpec,
    pub has_new_password: bool,
    /// Whether the user gets the settings of the row's store.
    pub takes_store: bool,
    pub held: Vec<&'static str>,
    /// The held fields that the row has changed.
    pub disputed: Vec<&'static str>,
    /// Whether the row must be written. It may change only what the cluster remembers of it.
    pub is_due: bool,
    pub(super) given: UserSpec,
    pub(super) digest: Option<PasswordDigest>,
    pub(super) marks: Marks,
    pub(super) closed: ClosedBy,
    /// Whether the row has replaced all that a directory has written.
    pub(super) ends_answers: bool,
}

impl State {
    pub fn row_outcome(&self, source: &Name, user: &User, change: RowChange<'_>) -> RowOutcome {
        let old_marks = self.marks(user);
        let known = self.last_row_of(source, user);
        let last_digest = self.last_digest(user, change);

        // The user's hash changes with each upgrade, so a text of the digest takes its place in the comparison.
        let as_text = |digest: Option<PasswordDigest>| digest.map(|digest| format!("{digest:?}"));
        let last = UserSpec { password_hash: as_text(last_digest), ..known.clone().unwrap_or_else(|| user.spec()) };
        let (mut now, now_digest) = self.new_values(source, &last, last_digest, change);
        now.password_hash = as_text(now_digest);

        let mut own = user.spec();
        let row_hash = if let RowChange::Imported { row, .. } = change { row.spec.password_hash.clone() } else { None };
        if row_hash.is_some() && row_hash == user.password_hash && self.maps(source, "password") {
            own.password_hash.clone_from(&now.password_hash);
        } else if !old_marks.has_own_password && known.is_some() {
            own.password_hash.clone_from(&last.password_hash);
        }

        let (mode, has_other_store) = match change {
            RowChange::Imported { mode, has_other_store, .. } => (Some(mode), has_other_store),
            _ => (None, old_marks.has_own_store),
        };
        let overwrites = mode.is_some_and(|mode| mode != RowMode::KeepsHeld || self.owns_users(source));
        let is_rows = |field: &str| mode == Some(RowMode::Renews) || self.is_rows_field(source, user, field);

        let mut compared = last.clone();
        if overwrites {
            compared.clone_from(&now);
            for field in own.differing(&now).into_iter().filter(|field| is_rows(field)) {
                compared.copy_field(field, &own);
            }
        }

        let holds_store = old_marks.has_own_store && has_other_store && !(overwrites && is_rows("home_dir"));
        let moves_held_store = holds_store && now.home != compared.home;
        if holds_store {
            now.home.clone_from(&compared.home);
        }

        let followed = Followed::new(&own, &compared, &now, is_rows);
        let (loses_credential, holds_credential) = may_outlast_credential(&last, &followed);
        let Followed { mut values, mut given, mut held, mut disputed } = followed;
        if holds_store && is_rows("home_dir") && !held.contains(&"home_dir") {
            held.push("home_dir");
        }
        if moves_held_store {
            disputed.push("home_dir");
        }

        let marks = Marks {
            has_own_password: values.password_hash != given.password_hash,
            has_own_store: holds_store,
            has_lost_credential: holds_credential && (loses_credential || old_marks.has_lost_credential),
            is_gone: match change {
                RowChange::Imported { .. } => false,
                RowChange::Refused { .. } => old_marks.is_gone,
                RowChange::Closed { is_gone } => is_gone || old_marks.is_gone,
            },
        };

        let digest = if given.password_hash.take() == now.password_hash { now_digest } else { last_digest };
        let has_new_password = values.password_hash != own.password_hash;
        values.password_hash = match values.password_hash {
            _ if !has_new_password => user.password_hash.clone(),
            Some(_) => row_hash,
            None => None,
        };

        let closed = match change {
            RowChange::Refused { .. } => self.closed_by(user),
            _ => self.closed_by(user).after(Party::Import, now.status),
        };
        values.status = closed.status();

        let keeps_home = held.contains(&"home_dir") || !is_rows("home_dir");
        let takes_store = mode.is_some() && has_other_store && !keeps_home;
        let has_answers = self.directory_users.get(&user.username).is_some();
        let ends_answers = has_answers && (overwrites || user.rules.checked_by.is_empty());

        let is_known =
            known.is_some_and(|known| UserSpec { password_hash: None, ..known } == given) && digest == last_digest;
        let is_marked = marks == old_marks || !self.has_field_writers();
        let is_same = values == user.spec() && closed == self.closed_by(user) && !has_new_password && !takes_store;
        let is_settled = !(overwrites && has_answers || mode == Some(RowMode::Overwrites) && self.is_mixed(user));
        let is_due = !(is_same && is_known && is_marked && is_settled && self.follows_source(source, &user.username));

        let spec = values;
        RowOutcome {
            spec,
            has_new_password,
            takes_store,
            held,
            disputed,
            is_due,
            given,
            digest,
            marks,
            closed,
            ends_answers,
        }
    }

    /// Returns the digest of the password in the user's last row.
    fn last_digest(&self, user: &User, change: RowChange<'_>) -> Option<PasswordDigest> {
        if let Some(origin) = self.origin_of(user) {
            return origin.password;
        }

        let looked_up = self.directory_users.get(&user.username)?.given.password_hash.as_ref()?;
        match change {
            RowChange::Imported { row, .. } if row.spec.password_hash.as_ref() == Some(looked_up) => row.password,
            _ => Some(UNKNOWN_DIGEST),
        }
    }

    /// Returns the values that the source gives now, and the digest of its password.
    fn new_values(
        &self,
        source: &Name,
        last: &UserSpec,
        last_digest: Option<PasswordDigest>,
        change: RowChange<'_>,
    ) -> (UserSpec, Option<PasswordDigest>) {
        let (mut now, digest) = match change {
            RowChange::Imported { row, mode: RowMode::Renews, .. } => return (row.spec.clone(), row.password),
            RowChange::Imported { row, .. } => (row.spec.clone(), row.password),
            RowChange::Closed { .. } => (UserSpec { status: Status::Disabled, ..last.clone() }, last_digest),
            RowChange::Refused { lost, rights } => {
                let mut now = rights.map_or_else(|| last.clone(), |rights| narrowed(last.clone(), last, rights));
                now.public_keys.retain(|line| !has_key(&lost.keys, line));
                (now, last_digest.filter(|_| !lost.password))
            }
        };

        // A field that has left the mapping loses the source's value. A new column gives none before its plan.
        let set = now.differing(&UserSpec::new(now.home.clone()));
        for field in last.differing(&now) {
            if !self.maps(source, field) && (set.contains(&field) || field == "home_dir") {
                now.copy_field(field, last);
            }
        }

        let is_unmapped = digest.is_some() && !self.maps(source, "password");
        (now, if is_unmapped { last_digest } else { digest })
    }

    /// Returns the credentials that the user's last row has given, and that a row which is not imported lacks.
    /// `passwords` has a digest for each way to read the row's password. `None` says that the row does not tell.
    pub fn revocation(
        &self,
        user: &User,
        keys: Option<&[String]>,
        passwords: Option<&[PasswordDigest]>,
    ) -> LostCredentials {
        let mut lost = self.imported_spec(user).public_keys;
        lost.retain(|line| keys.is_some_and(|now| !has_key(now, line)));

        let last = self.origin(&user.username).and_then(|origin| origin.password);
        let password = last.zip(passwords).is_some_and(|(last, now)| !now.contains(&last));
        LostCredentials { keys: lost, password }
    }
}
