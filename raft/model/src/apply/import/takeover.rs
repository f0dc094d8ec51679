//! Finds the users that a directory has created before their rows arrived (protocol rule 19.11).

use crate::level::SEPARATE_SOURCES;
use crate::{Name, State, User};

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
}
