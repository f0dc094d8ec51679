//! The users whose home is one account's root.

use std::sync::Arc;

use imbl::OrdMap;

use super::{AccountUsers, count};
use crate::{Limits, User, Username};

/// Most homes have one user, and then need no maps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HomeUsers {
    One(Arc<User>),
    Many(Arc<SharedHome>),
}

/// Two or more users with their totals.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SharedHome {
    users: OrdMap<Username, Arc<User>>,
    count: AccountUsers,
    /// The number of users with each quota.
    limits: OrdMap<Limits, u32>,
}

impl HomeUsers {
    pub fn count(&self) -> AccountUsers {
        match self {
            HomeUsers::One(user) => AccountUsers::of_user(user),
            HomeUsers::Many(home) => home.count,
        }
    }

    pub fn lowest_limits(&self) -> Limits {
        match self {
            HomeUsers::One(user) => user.limits(),
            HomeUsers::Many(home) => home.limits.keys().copied().fold(Limits::NONE, Limits::min_each),
        }
    }

    /// Returns the users in order of name.
    pub fn users(&self) -> impl Iterator<Item = &Arc<User>> {
        let (one, many) = match self {
            HomeUsers::One(user) => (Some(user), None),
            HomeUsers::Many(home) => (None, Some(home.users.values())),
        };
        one.into_iter().chain(many.into_iter().flatten())
    }

    pub(super) fn add(&mut self, user: &Arc<User>) {
        match self {
            HomeUsers::One(first) => {
                let mut home = SharedHome::default();
                home.add(first);
                home.add(user);
                *self = HomeUsers::Many(Arc::new(home));
            }
            HomeUsers::Many(home) => Arc::make_mut(home).add(user),
        }
    }

    /// Removes one of the users. Returns `None` if it was the last.
    pub(super) fn without(self, user: &User) -> Option<Self> {
        let HomeUsers::Many(mut home) = self else { return None };
        Arc::make_mut(&mut home).remove(user);
        match home.users.len() {
            1 => home.users.values().next().cloned().map(HomeUsers::One),
            _ => Some(HomeUsers::Many(home)),
        }
    }
}

impl SharedHome {
    fn add(&mut self, user: &Arc<User>) {
        self.users.insert(user.username.clone(), Arc::clone(user));
        self.count_user(user, u32::wrapping_add);
    }

    fn remove(&mut self, user: &User) {
        self.users.remove(&user.username);
        self.count_user(user, u32::wrapping_sub);
    }

    fn count_user(&mut self, user: &User, change: fn(u32, u32) -> u32) {
        self.count = self.count.with(change, AccountUsers::of_user(user));
        count(&mut self.limits, user.limits(), change);
    }
}
