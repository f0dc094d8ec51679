//! Queries about groups and their members.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use crate::{
    GroupUpdate, MemberOf, Membership, Name, NodeId, RecordKind, Referrer, SealedSecret, State, User, Username,
};

impl State {
    /// Returns the change of a group that has not reached all members yet.
    pub fn group_update(&self, group: &Name) -> Option<&Arc<GroupUpdate>> {
        self.group_updates.get(group)
    }

    pub fn group_updates(&self) -> impl Iterator<Item = &Arc<GroupUpdate>> {
        self.group_updates.rows()
    }

    /// Returns a group's members in name order, including those that an import still hides.
    pub(crate) fn members_after<'a>(
        &'a self,
        group: &'a Name,
        after: Option<&Username>,
    ) -> impl Iterator<Item = &'a Arc<User>> + use<'a> {
        let after = (RecordKind::Group, group.clone(), Referrer::User(after.cloned().unwrap_or_else(Username::least)));
        self.indices.referrers.range((Bound::Excluded(after), Bound::Unbounded)).map_while(move |row| match row {
            (RecordKind::Group, name, Referrer::User(member)) if name == group => self.users.get(member),
            _ => None,
        })
    }

    /// Returns the primary group among these memberships, if it sets a home.
    pub(crate) fn group_with_home<'a>(&'a self, memberships: &'a [MemberOf]) -> Option<&'a Name> {
        let (first, group) = self.active_groups(memberships).next()?;
        (first.membership == Membership::Primary && group.home.is_some()).then_some(&first.group)
    }

    /// Returns the sealed settings of the store that holds a user's home: the user's own, or its primary group's.
    pub fn home_secret(&self, user: &User) -> Option<&Arc<SealedSecret>> {
        self.filesystem(&user.username).or_else(|| {
            let group = self.group_with_home(&user.groups).filter(|_| user.home != *user.own_home())?;
            self.secrets.get(&SealedSecret::name_for_record(RecordKind::Group, group))
        })
    }

    /// Returns the nodes that may not yet enforce an earlier reduction of a member's access or quota.
    pub fn nodes_to_confirm_group(&self, group: &Name) -> BTreeSet<NodeId> {
        let logged_in = self.indices.slots.keys().filter_map(|(username, ..)| self.users.get(username));
        let members = logged_in.filter(|user| user.groups.iter().any(|one| one.group == *group));
        members.flat_map(|user| self.nodes_to_confirm(&user.username)).collect()
    }
}
