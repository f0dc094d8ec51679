//! Finds the groups and keys that a directory has given to a user, and that the user's row lacks.

use crate::apply::import;
use crate::{KeyFingerprint, MemberOf, State, User};

/// What a user has from its directory, and not from its row.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leftovers {
    pub groups: Vec<MemberOf>,
    /// Lines of `authorized_keys`.
    pub keys: Vec<String>,
}

impl Leftovers {
    pub fn is_empty(&self) -> bool {
        self.groups.is_empty() && self.keys.is_empty()
    }
}

impl State {
    pub fn leftovers(&self, user: &User) -> Leftovers {
        let answered = self.last_answer(user).map(|row| &row.given.groups);
        let given = self.mapped_groups(user).map(|mapped| &mapped.groups).or(answered);
        let imported = self.imported_memberships(user);

        let mut groups = user.groups.clone();
        groups
            .retain(|one| !imported.contains(one) && given.into_iter().flatten().any(|other| other.group == one.group));

        let imported = self.imported_keys(user);
        let mut keys = user.public_keys.clone();
        keys.retain(|line| self.is_listed_key(user, line) && !import::has_key(&imported, line));
        Leftovers { groups, keys }
    }

    /// Returns those of the user's keys that its row has.
    fn imported_keys(&self, user: &User) -> Vec<String> {
        let row = self.last_row(user).map(|row| row.public_keys).unwrap_or_default();
        user.public_keys.iter().filter(|line| import::has_key(&row, line)).cloned().collect()
    }

    /// Returns whether the user's LDAP entry had this key at its last answer.
    pub(super) fn is_listed_key(&self, user: &User, line: &str) -> bool {
        let Some(answer) = self.last_answer(user) else { return false };
        match &answer.credentials.keys {
            Some(listed) => KeyFingerprint::of(line).is_some_and(|key| listed.contains(&key)),
            // Up to 0.4.0, an answer did not list the entry's keys. Each key that is not the row's then counts, or
            // the directory could never revoke it.
            None => {
                import::has_key(&answer.given.public_keys, line) && !import::has_key(&self.imported_keys(user), line)
            }
        }
    }

    /// Returns the groups that the user's import gives.
    pub(in crate::apply) fn imported_memberships(&self, user: &User) -> Vec<MemberOf> {
        self.last_row(user).map(|row| row.groups).unwrap_or_default()
    }

    /// Returns the groups that a server gives and the user's import does not. A dump carries them.
    pub fn groups_only_of_directory(&self, user: &User) -> Option<Vec<MemberOf>> {
        let mut groups = match self.mapped_groups(user) {
            Some(mapped) if mapped.has_mappings => mapped.groups.clone(),
            _ => return None,
        };

        let imported = self.imported_memberships(user);
        groups.retain(|one| imported.iter().all(|other| other.group != one.group));
        Some(groups)
    }
}
