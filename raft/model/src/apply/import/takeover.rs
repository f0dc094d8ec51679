//! Lets an import take over a user that a directory has created before the row arrived (protocol rule 19.11).
//!
//! The row is merged into the user, as if the source had given the directory's first values. So admins' edits stay.

use crate::level::SEPARATE_SOURCES;
use crate::{Name, State, User, UserSpec};

impl State {
    /// Returns the directory that has created a user and still checks it, unless an import has the user by now.
    pub fn creator<'a>(&self, user: &'a User) -> Option<&'a str> {
        let directory = user.rules.checked_by.as_str();
        let has_answered = self.directory_users.get(&user.username).is_some_and(|row| row.directory == directory);

        // Earlier levels have not recorded this. A takeover only narrows an admin's user.
        let has_created = self.directory_shares.get(&user.username).is_none_or(|share| share.has_created);

        let origin = self.origin(&user.username);
        let is_imported = origin.is_some_and(|origin| self.follows_source(&origin.source, &user.username));
        (has_answered && has_created && !is_imported).then_some(directory)
    }

    /// Returns whether `source` may take over a user. Its planner also compares the names of the directories.
    pub fn may_take_over(&self, source: &Name, user: &User) -> bool {
        self.feature_level() >= SEPARATE_SOURCES
            && self.creator(user).is_some()
            && self.origin(&user.username).is_none_or(|origin| origin.source == *source)
    }

    /// Returns the values that a row replaces in a takeover. `checked_by` is the row's directory.
    pub(super) fn created_values(&self, user: &User, checked_by: &str) -> Option<UserSpec> {
        if self.feature_level() < SEPARATE_SOURCES || self.creator(user).is_none() {
            return None;
        }

        let given = UserSpec { password_hash: None, ..self.directory_users.get(&user.username)?.given.clone() };
        let is_server = self.mapped_groups(user).is_some() || self.has_unrecorded_groups(user);
        if !is_server || checked_by != user.rules.checked_by {
            return Some(UserSpec { status: crate::Status::Enabled, ..given });
        }

        // A server restricts nothing but by groups, so each restriction is an admin's, even after a reset.
        let mut values = UserSpec::new(given.home);
        values.rules.checked_by = checked_by.into();
        Some(values)
    }
}
