//! Keeps a server's groups from lifting the restrictions of an imported user, and the reverse.
//!
//! Groups add up: a primary group replaces the permissions of `/`, and lists of allowed addresses are joined.

use super::memberships::{as_secondary, joined};
use crate::apply::Scope;
use crate::apply::import::{leave_out_new_mounts, retained};
use crate::level::IMPORTED_HOMES;
use crate::{DirectoryShare, MappedGroups, MemberOf, State, User, UserSpec, Username};

/// The fields in which a group can allow what a row has forbidden.
const RESTRICTIONS: [&str; 4] = ["permissions", "file_patterns", "allowed_ip", "access_time"];

impl State {
    /// Returns a server's groups. Its primary group becomes a secondary one if it would widen the row's permissions,
    /// or move the user to another home.
    pub(super) fn placed(&self, user: &User, row: &UserSpec, mapped: &[MemberOf]) -> Vec<MemberOf> {
        let secondary = Vec::from_iter(mapped.iter().map(as_secondary));
        if secondary == mapped {
            return secondary;
        }

        let with_primary = self.with_groups(user, row, joined(&row.groups, mapped));
        let without_primary = self.with_groups(user, row, joined(&row.groups, &secondary));
        let widens = retained(&with_primary, &with_primary, &without_primary).contains(&"permissions");

        // A user who has the group's home already keeps it, because its newer files are there.
        let is_new_home = with_primary.home != without_primary.home && with_primary.home != user.home;
        let moves = is_new_home && self.feature_level() >= IMPORTED_HOMES;
        if widens || moves { secondary } else { mapped.to_vec() }
    }

    /// Returns the fields in which a user with the values `own` would escape a restriction of its row or its server.
    pub(super) fn lifted_fields(
        &self,
        user: &User,
        own: &UserSpec,
        row: &UserSpec,
        mapped: &[MemberOf],
    ) -> Vec<&'static str> {
        let all = joined(&row.groups, &self.placed(user, row, mapped));

        // Some restrictions of a group apply only if it is the primary one.
        let held = self.with_groups(user, own, all.clone());
        let as_secondary = self.with_groups(user, own, mapped.iter().map(as_secondary).collect());
        let mut fields = retained(&held, &as_secondary, &self.with_groups(user, own, mapped.to_vec()));
        fields.retain(|field| *field != "home_dir");

        // An admin's edit can grant what the groups give, and it can be a grant that only looks like a restriction.
        let beyond_own = self.widened_fields(user, own, &row.groups, &all);
        let beyond_row = self.widened_fields(user, row, &row.groups, &all);
        fields.extend(beyond_row.into_iter().filter(|field| beyond_own.contains(field)));

        fields.sort_unstable();
        fields.dedup();
        fields
    }

    /// Returns the restrictions that `values` have with the groups `before`, and lose with the groups `after`.
    fn widened_fields(
        &self,
        user: &User,
        values: &UserSpec,
        before: &[MemberOf],
        after: &[MemberOf],
    ) -> Vec<&'static str> {
        let before = self.with_groups(user, values, before.to_vec());
        let mut after = self.with_groups(user, values, after.to_vec());
        leave_out_new_mounts(&mut after, &before);

        let mut fields = retained(&after, &after, &before);
        fields.retain(|field| RESTRICTIONS.contains(field));
        fields
    }

    /// Returns the values in force for `own` with these groups. Their paths may need a role that an admin has given.
    fn with_groups(&self, user: &User, own: &UserSpec, groups: Vec<MemberOf>) -> UserSpec {
        let role = own.role.clone().or_else(|| user.role.clone());
        self.with_inherited(user, UserSpec { groups, role, ..own.clone() })
    }
}

/// Records that a row has made the server's primary group a secondary one. Otherwise that would look like an edit.
pub(super) fn row_stored(scope: &mut Scope<'_>, username: &Username, row: &UserSpec) {
    let Some((user, share)) = scope.get::<User>(username).zip(scope.get::<DirectoryShare>(username)) else { return };
    let Some(mapped) = &share.mapped else { return };

    let groups = scope.state.placed(&user, row, &mapped.groups);
    if groups != mapped.groups {
        let mapped = Some(MappedGroups { groups, has_mappings: mapped.has_mappings });
        scope.put(DirectoryShare { mapped, ..DirectoryShare::clone(&share) });
    }
}
