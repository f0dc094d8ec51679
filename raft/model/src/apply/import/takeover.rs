//! Lets an import take over a user that a directory has created before the row arrived (protocol rule 19.11).
//!
//! The row is merged into the user, as if the source had given the directory's first values. So admins' edits stay.

use crate::level::SEPARATE_SOURCES;
use crate::{Name, State, User, UserSpec};

impl State {
    /// Returns the directory that has or may have created a user, unless an import has the user by now.
    pub(crate) fn creator(&self, user: &User) -> Option<&str> {
        let answer = self.directory_users.get(&user.username)?;
        let is_left_with_it = answer.given.rules.checked_by == user.rules.checked_by;

        let origin = self.origin(&user.username);
        let is_imported = origin.is_some_and(|origin| self.follows_source(&origin.source, &user.username));

        let may_have_created = self.is_created_by_login(user) != Some(false);
        (is_left_with_it && may_have_created && !is_imported).then_some(&answer.directory)
    }

    /// Returns whether a login has created the user. Earlier feature levels have not recorded that.
    pub(crate) fn is_created_by_login(&self, user: &User) -> Option<bool> {
        match self.directory_shares.get(&user.username) {
            Some(share) => share.has_created,
            None if self.directory_users.get(&user.username).is_some() => None,
            None => Some(false),
        }
    }

    /// Returns whether `source` may take over a user. Its planner also compares the row's `checked_by`.
    pub fn may_take_over(&self, source: &Name, user: &User) -> bool {
        let Some(directory) = self.creator(user).filter(|_| self.feature_level() >= SEPARATE_SOURCES) else {
            return false;
        };

        // A lookup's user is checked by no directory. Without edits, the row simply replaces it.
        let is_edited_lookup = directory == source.as_str() && !self.awaits_import(source, user);
        let is_meant = !user.rules.checked_by.is_empty() || is_edited_lookup;
        is_meant && self.origin(&user.username).is_none_or(|origin| origin.source == *source)
    }

    /// Returns the values that `row` replaces in a takeover.
    pub(super) fn created_values(&self, user: &User, row: &UserSpec) -> Option<UserSpec> {
        if self.feature_level() < SEPARATE_SOURCES || self.creator(user).is_none() {
            return None;
        }
        let given = &self.directory_users.get(&user.username)?.given;

        // A lookup gave an earlier version of the row. A directory that no longer checks the user loses all it gave.
        if user.rules.checked_by.is_empty() || user.rules.checked_by != row.rules.checked_by {
            return Some(UserSpec { status: crate::Status::Enabled, password_hash: None, ..given.clone() });
        }

        // Every restriction stays, whoever has made it. So does a home that an admin may have chosen.
        let home = if self.is_created_by_login(user) == Some(true) { &given.home } else { &row.home };
        let mut values = UserSpec::new(home.clone());
        values.rules.checked_by.clone_from(&user.rules.checked_by);
        Some(values)
    }
}
