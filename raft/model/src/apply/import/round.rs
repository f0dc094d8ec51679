//! Checks that a planned round leaves no user with a revoked right (protocol rule 3.5).
//!
//! Revocations are applied to each record alone, but a user's rights come from several. So this check compares the
//! values in force. It alone decides that a user is suspended, and that a suspension ends.

use std::collections::{BTreeMap, BTreeSet};

use super::rights::{Rights, retained};
use crate::apply::change_user;
use crate::apply::tenancy::Writer;
use crate::command::ImportedUser;
use crate::merge::merge;
use crate::{GroupSpec, ImportState, Membership, Mount, Name, Refusal, State, Suspension, User, UserSpec, WallTime};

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
}

/// A revocation that the round cannot apply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unapplied {
    pub reason: String,
    /// Whether the rights at the source are unknown. Each later round finds that out again.
    pub is_doubt: bool,
    /// Whether the user's [`Suspension`] already says all this.
    pub is_recorded: bool,
}

impl PlannedRound {
    pub fn new(state: State, source: Name, wall: WallTime) -> PlannedRound {
        let before = state.clone();
        PlannedRound { source, wall, before, trial: state, groups: BTreeMap::new(), moved_folders: BTreeSet::new() }
    }

    /// Removes the mounts that would show other files here than at the source.
    pub fn drop_moved(&self, mounts: &mut Vec<Mount>) {
        mounts.retain(|mount| !self.moved_folders.contains(&mount.folder));
    }

    /// Returns a user with the values that will be in force for this row. `merges` says that it keeps its edits.
    pub fn planned_user(&self, row: &ImportedUser, merges: bool) -> Option<User> {
        let own = match self.trial.user(&row.username) {
            Some(user) if merges => super::merge::merged(&self.trial, user, row, self.wall).spec,
            _ => row.spec.clone(),
        };

        let in_force = merge(&row.username, 0, &own, |name| self.trial.group_spec(name)).ok()?;
        Some(User::create(row.username.clone(), in_force, crate::AccountId(0), 0, self.wall))
    }

    /// Checks a user whose row is imported. `merges` says that the user keeps its edits.
    pub fn check_imported(&self, user: &User, row: &ImportedUser, merges: bool) -> Result<(), Unapplied> {
        if merges {
            let own = super::merge::merged(&self.trial, user, row, self.wall).spec;
            self.check(user, &own, &row.spec)?;
            return self.check_mapped_groups(user, &own, &row.spec);
        }
        if row.spec.groups.is_empty() {
            // The user gets exactly the row.
            return Ok(());
        }
        self.check(user, &row.spec, &row.spec)
    }

    /// Checks a user whose row is not imported. Also returns whether the round must narrow the user by that row.
    pub fn check_refused(&self, user: &User, row: &UserSpec) -> (bool, Result<(), Unapplied>) {
        let own = user.spec();
        let last = self.before.imported_spec(user);
        let left = narrowed(own.clone(), &last, &self.before.with_shared_groups(user, row));

        let is_due = left != own || narrowed(last.clone(), &last, row) != last;
        let narrows = is_due && self.is_safe(user, &left, row);

        let after = if narrows { &left } else { &own };
        if self.trial.owns_users(&self.source) && !self.trial.is_as_imported(user) {
            return (
                narrows,
                Err(self.unapplied(user, "it was edited here, and only an imported row drops the edits")),
            );
        }

        let result = self.check(user, after, row).and_then(|()| self.check_new_group_entries(user, after, row));
        (narrows, result)
    }

    /// Returns the result for a user whose rights at the source are unknown.
    pub fn doubt(&self, user: &User, why: &str) -> Unapplied {
        Unapplied {
            is_doubt: true,
            ..self.unapplied(user, &format!("its rights at the source cannot be taken: {why}"))
        }
    }

    /// Checks a user who has the values `own` after the round.
    fn check(&self, user: &User, own: &UserSpec, row: &UserSpec) -> Result<(), Unapplied> {
        let doubt = |why: Refusal| self.doubt(user, &why.to_string());
        let row = &self.before.with_shared_groups(user, row);
        let now = self.in_force_at_source(user, row).map_err(|why| self.doubt(user, &why))?;
        let held = merge(&user.username, user.created_at, own, |name| self.trial.group_spec(name)).map_err(doubt)?;
        let last = self.before.last_in_force(&self.source, user);

        let earlier = self.before.suspension(&user.username).map(|row| row.given.as_slice()).unwrap_or_default();
        let mut fields = retained(&held, &last, &now);
        if self.lacks_last_values(user) {
            // An admin may have moved the user.
            fields.retain(|field| !["home_dir", "role"].contains(field));
        }
        let is_new = !fields.is_empty() && !earlier.contains(&last);

        fields.extend(earlier.iter().flat_map(|given| retained(&held, given, &now)));
        fields.sort_unstable();
        fields.dedup();
        if fields.is_empty() {
            return Ok(());
        }

        let mut unapplied = self.unapplied(user, &format!("{}: it would keep a revoked right", fields.join(", ")));
        unapplied.is_recorded &= !is_new;
        Err(unapplied)
    }

    /// Fails if a group gives the user a right that only its refused row denies.
    /// That row's new entry for a folder is not stored, so it does not hide the group's entry.
    fn check_new_group_entries(&self, user: &User, own: &UserSpec, row: &UserSpec) -> Result<(), Unapplied> {
        let doubt = |why: String| self.doubt(user, &why);
        let row = self.before.with_shared_groups(user, row);
        let last = self.before.imported_spec(user);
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

    /// Fails if the row and the groups of the user's server together would lift a restriction of either.
    fn check_mapped_groups(&self, user: &User, own: &UserSpec, row: &UserSpec) -> Result<(), Unapplied> {
        let Some(mapped) = self.trial.mapped_groups(user) else { return Ok(()) };

        let fields = self.trial.lifted_fields(user, own, row, &mapped.groups);
        if fields.is_empty() {
            return Ok(());
        }
        let reason =
            format!("{}: its row and its directory's groups would lift each other's limits", fields.join(", "));
        Err(self.unapplied(user, &reason))
    }

    fn unapplied(&self, user: &User, reason: &str) -> Unapplied {
        let reason = Suspension::shortened(reason);
        let is_recorded = self.before.suspension(&user.username).is_some_and(|row| row.reason == reason);
        Unapplied { reason, is_doubt: false, is_recorded }
    }

    fn lacks_last_values(&self, user: &User) -> bool {
        self.before.import_state(&self.source, &user.username) == ImportState::EditedByHand
            && self.before.imported_values.get(&user.username).is_none()
    }

    /// Returns whether narrowed values are valid, and give nothing new. Leaving a group also lifts its restrictions.
    fn is_safe(&self, user: &User, left: &UserSpec, row: &UserSpec) -> bool {
        let in_force =
            change_user::in_force(&self.trial, Writer::Operator, &user.username, Some(user), left, self.wall);
        let (Ok(held), Ok(now)) = (in_force, self.in_force_at_source(user, row)) else { return false };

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
        self.imported_in_force(user, |name| self.imported_group(source, name))
    }

    /// Like [`Self::last_in_force`], with the groups that `find_group` returns.
    pub(super) fn imported_in_force(&self, user: &User, find_group: impl Fn(&Name) -> Option<GroupSpec>) -> UserSpec {
        let own = self.imported_spec(user);
        let mut groups = BTreeMap::new();
        for one in &own.groups {
            groups.extend(find_group(&one.group).map(|group| (one.group.clone(), group)));
        }

        let in_force = merge(&user.username, user.created_at, &own, |name| groups.get(name));
        UserSpec { password_hash: None, public_keys: Vec::new(), ..in_force.unwrap_or_else(|_| user.effective()) }
    }
}

/// Returns a user's own values without the rights that `last` gives and `now` does not.
pub(in crate::apply) fn narrowed(own: UserSpec, last: &UserSpec, now: &UserSpec) -> UserSpec {
    Rights::of_user(&own).narrowed(&Rights::of_user(last), &Rights::of_user(now)).into_user(own)
}
