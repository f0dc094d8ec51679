//! Joins the groups that an import and a directory give to one user.
//!
//! Each source's change is merged as a change of the joined list. So a group stays while either source gives it, and
//! only an admin's entries count as edits.

use crate::level::{CLEARING_RESETS, SEPARATE_SOURCES};
use crate::{MappedGroups, MemberOf, Membership, Name, State, User, UserSpec};

impl State {
    /// Returns the joined groups before and after a server's answer.
    pub(super) fn groups_around_answer(&self, user: &User, now: &MappedGroups) -> (Vec<MemberOf>, Vec<MemberOf>) {
        let imported = self.imported_memberships(user);
        let last = match (self.mapped_groups(user), self.last_answer(user)) {
            (Some(last), _) => joined(&imported, &last.groups),
            // An answer at an earlier level has replaced the imported groups. They now come back as new ones.
            (None, Some(earlier)) if now.has_mappings => earlier.given.groups.clone(),
            (None, _) => imported.clone(),
        };
        (last, joined(&imported, &now.groups))
    }

    /// Returns the joined groups before and after the row `now`. `last` are the import's earlier ones.
    pub(super) fn groups_around_row(
        &self,
        user: &User,
        last: &[MemberOf],
        now: &UserSpec,
    ) -> (Vec<MemberOf>, Vec<MemberOf>) {
        let lost = self.groups_lost_to_directory(user);
        let left = Vec::from_iter(last.iter().filter(|one| !lost.contains(&one.group)).cloned());

        let mapped = self.directory_memberships(user);
        (joined(&left, &mapped), joined(&now.groups, &self.placed(user, now, &mapped)))
    }

    /// Returns the groups of a row that replaces its user. Those of the user's directory stay.
    pub(super) fn groups_with_row(&self, user: &User, row: &UserSpec) -> Vec<MemberOf> {
        if row.rules.checked_by != user.rules.checked_by {
            return row.groups.clone();
        }
        joined(&row.groups, &self.placed(user, row, &self.directory_memberships(user)))
    }

    /// Returns a row with those of its former groups that the directory still gives. It does not revoke them.
    pub(super) fn with_shared_groups(&self, user: &User, row: &UserSpec) -> UserSpec {
        let mapped = self.directory_memberships(user);

        let mut row = row.clone();
        for one in self.imported_memberships(user) {
            if has(&mapped, &one.group) && !has(&row.groups, &one.group) {
                row.groups = joined(&row.groups, &[one]);
            }
        }
        row
    }

    /// Returns the imported groups that an LDAP server's answer has removed at an earlier feature level.
    pub(super) fn groups_lost_to_directory(&self, user: &User) -> Vec<Name> {
        let Some(answer) = self.last_answer(user).filter(|_| self.has_unrecorded_groups(user)) else {
            return Vec::new();
        };

        // A group that only the user lacks was removed by an admin.
        let imported = self.imported_memberships(user).into_iter().map(|one| one.group);
        imported.filter(|name| !has(&user.groups, name) && !has(&answer.given.groups, name)).collect()
    }

    /// Returns whether an LDAP server has last answered about the user at an earlier feature level.
    pub(super) fn has_unrecorded_groups(&self, user: &User) -> bool {
        self.feature_level() >= SEPARATE_SOURCES
            && self.directory_shares.get(&user.username).is_none()
            && self.linked_entry(&user.rules.checked_by, &user.username).is_some()
    }

    /// Returns the groups that a reset leaves to a server's next answer. Those that only an import gives stay.
    pub(super) fn mapped_groups_after_reset(&self, user: &User) -> Option<MappedGroups> {
        let unrecorded = MappedGroups { groups: self.directory_memberships(user), has_mappings: true };
        let is_unrecorded = self.has_unrecorded_groups(user) && !unrecorded.groups.is_empty();
        let last = self.mapped_groups(user).or(is_unrecorded.then_some(&unrecorded))?;
        if !last.has_mappings {
            return Some(last.clone());
        }

        let imported = self.imported_memberships(user);
        let mut groups = user.groups.clone();
        if self.feature_level() >= CLEARING_RESETS {
            // An admin's remaining groups restrict. If they counted as the server's, its next answer would remove them.
            groups.retain(|one| has(&last.groups, &one.group));
        }
        groups.retain(|one| has(&last.groups, &one.group) || !has(&imported, &one.group));
        Some(MappedGroups { groups, has_mappings: true })
    }

    /// Returns the groups that a server gives, as far as they are known.
    pub(super) fn directory_memberships(&self, user: &User) -> Vec<MemberOf> {
        if let Some(mapped) = self.mapped_groups(user) {
            return mapped.groups.clone();
        }
        let Some(answer) = self.last_answer(user).filter(|_| self.has_unrecorded_groups(user)) else {
            return Vec::new();
        };

        let imported = self.imported_memberships(user);
        answer.given.groups.iter().filter(|one| !has(&imported, &one.group)).cloned().collect()
    }
}

/// Returns an import's groups with a directory's. The import's primary group stays the only one.
pub(super) fn joined(imported: &[MemberOf], mapped: &[MemberOf]) -> Vec<MemberOf> {
    let has_primary = imported.iter().any(|one| one.membership == Membership::Primary);

    let mut all = imported.to_vec();
    for one in mapped {
        let one = if has_primary { as_secondary(one) } else { one.clone() };
        match all.iter_mut().find(|other| other.group == one.group) {
            // The order of the kinds is that of their effect, with the strongest first.
            Some(other) => other.membership = other.membership.min(one.membership),
            None => all.push(one),
        }
    }
    all
}

pub(super) fn as_secondary(one: &MemberOf) -> MemberOf {
    MemberOf { group: one.group.clone(), membership: one.membership.max(Membership::Secondary) }
}

fn has(groups: &[MemberOf], name: &Name) -> bool {
    groups.iter().any(|one| one.group == *name)
}
