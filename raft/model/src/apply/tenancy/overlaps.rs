//! Lists the overlaps between roles that exist, with the code that refuses new ones.

use super::reach::{self, Overlap, Resident};
use super::{applies, authorship};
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
        let left = user.role.as_ref().and_then(|_| reach::left_within(self, resident));
        reach::around_home(self, resident).into_iter().chain(mounts).chain(left).collect()
    }

    /// Returns an overlap of which an admin should hear after giving `user` its home, role or mounts.
    pub fn notable_overlap(&self, user: &User) -> Option<Overlap> {
        if !applies(self) {
            return None;
        }
        let resident = self.resident(user);
        let may_surprise = user.role.is_some() || resident.choice != HomeChoice::Named;
        let reached = || reach::within(self, resident).or_else(|| reach::left_within(self, resident));
        self.overlaps_of(user).into_iter().next().or_else(|| may_surprise.then(reached).flatten())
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
