//! Queries that a search of the users is built on.

use std::ops::Bound;
use std::sync::Arc;

use crate::{Name, RecordKind, Referrer, State, User, Username};

/// A user's name, with its record unless a running import still hides it.
type Candidate<'a> = (&'a Username, Option<&'a Arc<User>>);

impl State {
    /// Returns the users in a range of names, in order. With `role`, it visits only that role's users.
    ///
    /// Hidden users are returned without their record, so that each step takes a bounded time.
    pub fn users_between<'a>(
        &'a self,
        role: Option<&Name>,
        from: Bound<&str>,
        until: Bound<&str>,
    ) -> Box<dyn DoubleEndedIterator<Item = Candidate<'a>> + 'a> {
        let (from, until) = (from.map(Username::from_prefix), until.map(Username::from_prefix));
        let is_shown = self.shown_test();
        let Some(role) = role else {
            let users = self.users.range((from, until));
            return Box::new(users.map(move |user| (&user.username, is_shown(&user.username).then_some(user))));
        };
        let names = self.names_of_role(role, from, until);
        Box::new(names.map(move |name| (name, self.users.get(name).filter(|_| is_shown(name)))))
    }

    /// Counts a role's users, in time proportional to their number.
    pub fn role_user_count(&self, role: &Name) -> usize {
        let is_shown = self.shown_test();
        self.names_of_role(role, Bound::Unbounded, Bound::Unbounded).filter(|name| is_shown(name)).count()
    }

    /// Returns the time of a user's last login in Unix milliseconds, or 0 if none is recorded.
    pub fn last_login(&self, username: &Username) -> u64 {
        self.activities.get(username).map_or(0, |row| row.last_login)
    }

    /// Returns a test of whether no import hides a user. It needs no lookup while no import runs.
    fn shown_test(&self) -> impl Fn(&Username) -> bool {
        let all_are_shown = self.hidden_count() == 0;
        move |name| all_are_shown || self.hidden_by(name).is_none()
    }

    fn names_of_role<'a>(
        &'a self,
        role: &Name,
        from: Bound<Username>,
        until: Bound<Username>,
    ) -> impl DoubleEndedIterator<Item = &'a Username> + use<'a> {
        let key = |name| (RecordKind::Role, role.clone(), Referrer::User(name));
        let bound = |given: Bound<Username>, outermost| match given {
            Bound::Unbounded => Bound::Included(key(outermost)),
            given => given.map(key),
        };
        // These 256 bytes sort after every name.
        let greatest = Username::from_prefix(&char::MAX.to_string().repeat(64));
        let rows = self.indices.referrers.range((bound(from, Username::least()), bound(until, greatest)));
        rows.filter_map(|row| if let Referrer::User(name) = &row.2 { Some(name) } else { None })
    }
}
