//! What a directory last said about a user. A field that differs from it was edited by an admin, and keeps its value.

use serde::{Deserialize, Serialize};

use super::extensible::extensible;
use crate::{ClosedBy, KeyFingerprint, LogIndex, MemberOf, Party, State, Status, User, UserSpec, Username};

/// A user as a directory gave it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DirectoryUser {
    pub username: Username,
    pub directory: String,
    /// Each field's last value from the directory. It stands still while the field is held.
    pub given: UserSpec,
    /// A revision at which the user equalled `given`, or 0.
    pub unedited_revision: LogIndex,
    pub credentials: HookCredentials,
}

extensible!(DirectoryUser: username [directory + credentials] given unedited_revision);

/// What the last whole answer of an `external-auth` hook said about credentials. It is no part of the user, so a change
/// ends no session, disturbs no login in two steps and makes no event.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HookCredentials {
    /// The keys that the answer listed or accepted, in sorted order, if they differ from the user's. For LDAP, these
    /// are always the keys of the entry.
    pub keys: Option<Vec<KeyFingerprint>>,
    /// Whether the user's password came from the hook.
    pub has_password: bool,
}

/// What a directory itself has contributed to a user. [`DirectoryUser::given`] also has values that it only found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DirectoryShare {
    pub username: Username,
    /// Whether a login has created the user, and no admin. That is unknown for a user from an earlier feature level.
    pub has_created: Option<bool>,
    /// `None` for a hook, whose answer is the whole list of the user's groups.
    pub mapped: Option<MappedGroups>,
}

/// The groups that an LDAP server or Tahoe's account server gives to a user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MappedGroups {
    pub groups: Vec<MemberOf>,
    /// Whether the directory's section names any group.
    pub has_mappings: bool,
}

/// A user whose directory an admin has limited to checking its credentials.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CheckedOnly {
    pub username: Username,
}

impl State {
    /// Returns the status in the directory's last answer.
    pub(crate) fn answered_status(&self, user: &User) -> Status {
        self.last_answer(user).map_or(Status::Enabled, |row| row.given.status)
    }

    /// Only a new status counts. So an admin's enabling holds, and a server without a status changes none.
    pub(crate) fn closed_after_answer(&self, user: &User, stated: Status) -> ClosedBy {
        let closed = self.closed_by(user);
        if stated == self.answered_status(user) { closed } else { closed.after(Party::Directory, stated) }
    }

    /// Returns the last answer of the user's present directory, unless an import has replaced the user since.
    pub fn last_answer(&self, user: &User) -> Option<&DirectoryUser> {
        let row: &DirectoryUser = self.directory_users.get(&user.username)?;
        let is_imported = self.origin(&user.username).is_some_and(|origin| origin.revision == user.revision)
            && row.unedited_revision != user.revision;
        (row.given.rules.checked_by == user.rules.checked_by && !is_imported).then_some(row)
    }

    /// Returns the groups of the last answer, if the user's directory is an LDAP server or Tahoe's account server.
    pub fn mapped_groups(&self, user: &User) -> Option<&MappedGroups> {
        let share = self.directory_shares.get(&user.username).filter(|_| !user.rules.checked_by.is_empty())?;
        share.mapped.as_ref()
    }

    /// Returns the keys that a hook's empty answer accepts. An admin's list counts before the hook's.
    pub fn accepted_keys(&self, user: &User) -> Vec<KeyFingerprint> {
        let unedited = self.last_answer(user).filter(|row| row.given.public_keys == user.public_keys);
        let stored = || user.public_keys.iter().filter_map(|line| KeyFingerprint::of(line)).collect();
        unedited.and_then(|row| row.credentials.keys.clone()).unwrap_or_else(stored)
    }

    /// Returns the directory that wrote the user last, if no field has an admin's value.
    pub fn given_by(&self, user: &User) -> Option<&str> {
        let row = self.directory_users.get(&user.username)?;
        (row.unedited_revision == user.revision).then_some(&row.directory)
    }
}
