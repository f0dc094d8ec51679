//! Lists the overlaps between roles that exist, with the code that refuses new ones.

use super::reach::{self, Overlap, Resident};
use super::{authorship, leftovers};
use crate::record::tenancy::HomeChoice;
use crate::{Name, Root, State, User};

impl State {
    fn resident<'a>(&self, user: &'a User) -> Resident<'a> {
        let choice = authorship::choice(self, user);
        Resident { username: &user.username, role: user.role.as_ref(), home: &user.home, choice }
    }

    /// Returns whether a tenant's admin has chosen the user's home, and no admin without a role has confirmed it.
    pub fn has_tenants_home(&self, user: &User) -> bool {
        user.rules.checked_by.is_empty() && authorship::choice(self, user) == HomeChoice::Claimed
    }

    /// Returns the tenants' users who reach the files of `user`, and a former home of others that `user` reaches.
    /// Called for all users, this finds each overlap once.
    pub fn overlaps_of(&self, user: &User) -> Vec<Overlap> {
        let resident = self.resident(user);
        let mounts = user.rules.mounts.iter().flat_map(|mount| reach::around_mount(self, resident, mount));
        let may_have_leftovers = user.role.is_some() && !self.was_found_empty(user, resident.choice);
        let left = if may_have_leftovers { reach::left_within(self, resident) } else { None };
        reach::around_home(self, resident).into_iter().chain(mounts).chain(left).collect()
    }

    /// A tenant or a directory gets a former home of others only after a node has found it empty.
    fn was_found_empty(&self, user: &User, choice: HomeChoice) -> bool {
        let left = leftovers::of_others(self, &user.home, user.role.as_ref());
        choice == HomeChoice::Claimed && left.is_some_and(|row| row.index < user.incarnation)
    }

    /// Returns the homes that equal or contain `place`, if they have users with a role, each with one such user.
    pub fn tenants_around<'a>(&'a self, place: &'a Root) -> impl Iterator<Item = (&'a User, &'a Name)> {
        let roots = std::iter::once(place.clone()).chain(place.ancestors());
        roots.filter_map(move |root| {
            let mut users = self.users_of_account(*self.indices.used_roots.get(&root)?);
            users.find_map(|user| Some((&**user, user.role.as_ref()?)))
        })
    }
}
