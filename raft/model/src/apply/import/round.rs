//! Checks that a planned round leaves no user with a revoked right (protocol rule 3.5).
//!
//! Revocations are applied to each record alone, but a user's rights come from several. So this check compares the
//! values in force. It alone decides that a user is suspended, and that a suspension ends.

use std::collections::{BTreeMap, BTreeSet};

use super::rights::{Rights, retained};
use super::{RowChange, RowOutcome};
use crate::apply::change_user;
use crate::apply::tenancy::Writer;
use crate::command::LostCredentials;
use crate::merge::merge;
use crate::{
    ByField, GroupSpec, Membership, Mount, Name, RecordKey, Refusal, State, Status, Suspension, User, UserSpec,
    Username, WallTime,
};

/// What a planner knows about one round.
pub struct PlannedRound {
    pub source: Name,
    wall: WallTime,
    before: State,
    /// The state with the records that the round stores.
    pub trial: State,
    /// The source's changed groups as it has them, or the reason why one cannot be read.
    pub groups: BTreeMap<Name, Result<GroupSpec, String>>,
    /// The folders that stay at a place which the source no longer names.
    pub moved_folders: BTreeSet<Name>,
    /// The held fields that the source has changed, for each group and folder.
    pub disputes: BTreeMap<RecordKey, Vec<&'static str>>,
    /// Whether the round changes groups that `trial` does not have the changes of.
    pub has_unseen_groups: bool,
}

/// A revocation that the round cannot apply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unapplied {
    pub reason: String,
    /// Whether the rights at the source are unknown. Each later round finds that out again.
    pub is_doubt: bool,
    /// Whether the user's [`Suspension`] already says all this.
    pub is_recorded: bool,
    /// Whether a held field is the cause, so that an admin must choose.
    pub is_dispute: bool,
    /// Whether the user is kept out only until the run has changed it.
    pub is_pause: bool,
}

impl PlannedRound {
    pub fn new(state: State, source: Name, wall: WallTime) -> PlannedRound {
        let before = state.clone();
        PlannedRound {
            source,
            wall,
            before,
            trial: state,
            groups: BTreeMap::new(),
            moved_folders: BTreeSet::new(),
            disputes: BTreeMap::new(),
            has_unseen_groups: false,
        }
    }

    /// Removes the mounts that would show other files here than at the source.
    pub fn drop_moved(&self, mounts: &mut Vec<Mount>) {
        mounts.retain(|mount| !self.moved_folders.contains(&mount.folder));
    }

    /// Returns a user with the values that will be in force for these own values.
    pub fn planned_user(&self, username: &Username, own: &UserSpec) -> Option<User> {
        let created_at = self.trial.user(username).map_or(0, |user| user.created_at);
        let in_force = merge(username, created_at, own, |name| self.trial.group_spec(name)).ok()?;
        Some(User::create(username.clone(), in_force, crate::AccountId(0), 0, self.wall))
    }

    /// Checks a user whose row is imported.
    pub fn check_imported(&self, user: &User, row: &UserSpec, outcome: &RowOutcome) -> Result<(), Unapplied> {
        self.check_held(user, outcome)?;

        // Without groups and held fields, the user gets exactly what each field's writer gives.
        if !outcome.held.is_empty() || !outcome.spec.groups.is_empty() {
            self.check(user, &outcome.spec, row, &outcome.held)?;
        }
        self.check_meanwhile(user, &outcome.spec)
    }

    /// Checks a user whose row is not imported, and still gives `rights`.
    /// Also returns whether the round can take from the user what those lack.
    pub fn check_refused(
        &self,
        user: &User,
        lost: &LostCredentials,
        rights: &UserSpec,
    ) -> (bool, Result<(), Unapplied>) {
        if self.trial.last_row(user).is_none() {
            return (false, Err(self.doubt(user, "its edits are older than the record of its row")));
        }

        let outcome_of = |rights| self.trial.row_outcome(&self.source, user, RowChange::Refused { lost, rights });
        let kept = outcome_of(None);
        let left = outcome_of(Some(rights));
        let narrows = (left.spec != kept.spec || left.given != kept.given) && self.is_safe(user, &left.spec, rights);

        let after = if narrows { &left.spec } else { &kept.spec };
        if self.trial.owns_users(&self.source) && !left.held.is_empty() {
            let reason = "it was edited here, and only an imported row drops the edits";
            return (narrows, Err(self.unapplied(user, reason)));
        }

        let result = self
            .check_held(user, &left)
            .and_then(|()| self.check(user, after, rights, &left.held))
            .and_then(|()| self.check_new_group_entries(user, after, rights))
            .and_then(|()| self.check_meanwhile(user, after));
        (narrows, result)
    }

    /// Returns why the groups or folders of a user with these own values keep it out, if they do.
    pub fn disputed_record(&self, username: &Username, own: &UserSpec) -> Option<String> {
        if self.disputes.is_empty() {
            return None;
        }

        let mounts = self.planned_user(username, own).map(|user| user.rules.mounts.clone()).unwrap_or_default();
        let (key, fields) = self.disputes.iter().find(|(key, _)| match key {
            RecordKey::Group(name) => own.groups.iter().any(|one| one.group == *name),
            RecordKey::Folder(name) => mounts.iter().any(|mount| mount.folder == *name),
            RecordKey::Role(_) | RecordKey::ListEntry(_) => false,
        })?;

        let option = key.to_string().replacen(' ', ":", 1);
        Some(format!(
            "{key}: {}: held here, and changed at the source: take the source's with `--overwrite {option}`, or make \
             both equal",
            fields.join(", ")
        ))
    }

    /// Fails if the source has changed a held field, or has taken a credential that a held one may replace.
    fn check_held(&self, user: &User, outcome: &RowOutcome) -> Result<(), Unapplied> {
        if !outcome.disputed.is_empty() {
            return Err(self.dispute(user, &outcome.disputed, "held here, and changed at the source"));
        }

        if outcome.marks.has_lost_credential {
            let mut fields = outcome.held.clone();
            fields.retain(|field| ["password", "public_keys"].contains(field));
            return Err(self.dispute(user, &fields, "held here, and the source has taken another credential away"));
        }

        match self.disputed_record(&user.username, &outcome.spec) {
            Some(reason) => Err(Unapplied { is_dispute: true, ..self.unapplied(user, &reason) }),
            None => Ok(()),
        }
    }

    fn dispute(&self, user: &User, fields: &[&str], why: &str) -> Unapplied {
        let choice = Suspension::CHOICE;
        let reason = format!("{:.300}: {why}: drop the edit with `--overwrite NAME`, {choice}", fields.join(", "));
        Unapplied { is_dispute: true, ..self.unapplied(user, &reason) }
    }

    /// Fails if the user would gain a right between the change of its groups and its own, and lose it again.
    /// A run stores the groups first, because new members need them.
    fn check_meanwhile(&self, user: &User, after: &UserSpec) -> Result<(), Unapplied> {
        let is_changed = |name: &Name| self.has_unseen_groups || self.groups.contains_key(name);
        if user.status == Status::Disabled || !user.groups.iter().any(|one| is_changed(&one.group)) {
            return Ok(());
        }

        let is_closed = after.status == Status::Disabled;
        let meanwhile = self.trial.with_inherited(user, user.spec());
        let lost = retained(&meanwhile, &meanwhile, &self.trial.with_inherited(user, after.clone()));
        let gained = retained(&meanwhile, &meanwhile, &user.effective());

        let leaves = is_closed || user.groups.iter().any(|one| !after.groups.contains(one));
        if gained.iter().any(|field| is_closed || lost.contains(field)) || (leaves && self.has_unseen_groups) {
            let reason = "it is kept out while its group changes, until the run has changed it too";
            return Err(Unapplied { is_pause: true, ..self.unapplied(user, reason) });
        }
        Ok(())
    }

    /// Returns the result for a user whose rights at the source are unknown.
    pub fn doubt(&self, user: &User, why: &str) -> Unapplied {
        Unapplied {
            is_doubt: true,
            ..self.unapplied(user, &format!("its rights at the source cannot be taken: {why}"))
        }
    }

    /// Checks a user who has the values `own` after the round.
    fn check(&self, user: &User, own: &UserSpec, row: &UserSpec, held_fields: &[&str]) -> Result<(), Unapplied> {
        let doubt = |why: Refusal| self.doubt(user, &why.to_string());
        let row = &self.trial.with_others_fields(&self.source, user, row.clone(), own);
        let now = self.in_force_at_source(user, row).map_err(|why| self.doubt(user, &why))?;
        let held = merge(&user.username, user.created_at, own, |name| self.trial.group_spec(name)).map_err(doubt)?;
        let last = self.before.last_in_force(&self.source, user);

        let earlier = self.before.suspension(&user.username).map(|row| row.given.as_slice()).unwrap_or_default();
        let mut fields = retained(&held, &last, &now);
        let is_new = !fields.is_empty() && !earlier.contains(&last);

        fields.extend(earlier.iter().flat_map(|given| retained(&held, given, &now)));
        fields.sort_unstable();
        fields.dedup();
        if fields.is_empty() {
            return Ok(());
        }

        let why = "it would keep a revoked right";
        let mut unapplied = if held_fields.is_empty() {
            self.unapplied(user, &format!("{}: {why}", fields.join(", ")))
        } else {
            self.dispute(user, held_fields, &format!("held here, so {why} ({:.100})", fields.join(", ")))
        };
        unapplied.is_recorded &= !is_new;
        Err(unapplied)
    }

    /// Fails if a group gives the user a right that only its refused row denies.
    /// That row's new entry for a folder is not stored, so it does not hide the group's entry.
    fn check_new_group_entries(&self, user: &User, own: &UserSpec, row: &UserSpec) -> Result<(), Unapplied> {
        let doubt = |why: String| self.doubt(user, &why);
        let row = self.trial.with_others_fields(&self.source, user, row.clone(), own);
        let last = self.trial.with_others_fields(&self.source, user, self.before.imported_spec(user), own);
        let stored_row = narrowed(last.clone(), &last, &row);

        let with_stored_row = self.in_force_at_source(user, &stored_row).map_err(doubt)?;
        let now = self.in_force_at_source(user, &row).map_err(doubt)?;
        let held = merge(&user.username, user.created_at, own, |name| self.trial.group_spec(name))
            .map_err(|why| doubt(why.to_string()))?;

        let mut fields = retained(&held, &with_stored_row, &now);
        fields.retain(|field| ["permissions", "file_patterns"].contains(field));
        if fields.is_empty() {
            return Ok(());
        }
        Err(self.unapplied(user, &format!("{}: a group would give what its row denies", fields.join(", "))))
    }

    fn unapplied(&self, user: &User, reason: &str) -> Unapplied {
        let reason = Suspension::shortened(reason);
        let is_recorded = self.before.suspension(&user.username).is_some_and(|row| row.reason == reason);
        Unapplied { reason, is_doubt: false, is_recorded, is_dispute: false, is_pause: false }
    }

    /// Returns whether narrowed values are valid, and give nothing new. Leaving a group also lifts its restrictions.
    fn is_safe(&self, user: &User, left: &UserSpec, row: &UserSpec) -> bool {
        let in_force =
            change_user::in_force(&self.trial, Writer::Operator, &user.username, Some(user), left, self.wall);
        let row = self.trial.with_others_fields(&self.source, user, row.clone(), left);
        let (Ok(held), Ok(now)) = (in_force, self.in_force_at_source(user, &row)) else { return false };

        let beyond_source = retained(&held, &held, &now);
        !retained(&held, &held, &user.effective()).iter().any(|field| beyond_source.contains(field))
    }

    fn in_force_at_source(&self, user: &User, row: &UserSpec) -> Result<UserSpec, String> {
        let mut groups = BTreeMap::new();
        for name in row.groups.iter().filter(|one| one.membership != Membership::Plain).map(|one| &one.group) {
            let group = match self.groups.get(name) {
                Some(Ok(group)) => Some(group.clone()),
                Some(Err(why)) => return Err(format!("group {name}: {why}")),
                None => self.before.imported_group(&self.source, name),
            };
            groups.extend(group.map(|group| (name.clone(), group)));
        }
        merge(&user.username, user.created_at, row, |name| groups.get(name)).map_err(|why| why.to_string())
    }
}

impl State {
    /// Returns the values in force that the source last gave to a user, without the credentials.
    pub(super) fn last_in_force(&self, source: &Name, user: &User) -> UserSpec {
        self.imported_in_force(source, user, |name| self.imported_group(source, name))
    }

    /// Like [`Self::last_in_force`], with the groups that `find_group` returns.
    pub(super) fn imported_in_force(
        &self,
        source: &Name,
        user: &User,
        find_group: impl Fn(&Name) -> Option<GroupSpec>,
    ) -> UserSpec {
        let own = self.with_others_fields(source, user, self.imported_spec(user), &user.spec());
        let mut groups = BTreeMap::new();
        for one in &own.groups {
            groups.extend(find_group(&one.group).map(|group| (one.group.clone(), group)));
        }

        let in_force = merge(&user.username, user.created_at, &own, |name| groups.get(name));
        UserSpec { password_hash: None, public_keys: Vec::new(), ..in_force.unwrap_or_else(|_| user.effective()) }
    }

    /// Returns a row with the values of `own` in the fields that it does not decide. It revokes nothing in those.
    fn with_others_fields(&self, source: &Name, user: &User, mut row: UserSpec, own: &UserSpec) -> UserSpec {
        for field in row.differing(own) {
            if !self.is_rows_field(source, user, field) {
                row.copy_field(field, own);
            }
        }
        row
    }
}

/// Returns a user's own values without the rights that `last` gives and `now` does not.
pub(in crate::apply) fn narrowed(own: UserSpec, last: &UserSpec, now: &UserSpec) -> UserSpec {
    Rights::of_user(&own).narrowed(&Rights::of_user(last), &Rights::of_user(now)).into_user(own)
}
