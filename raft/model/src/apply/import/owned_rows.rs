//! Compares the users of an owning source with their rows, for its plans (protocol rule 19.12).

use super::merge::differing;
use crate::apply::Scope;
use crate::{Entry, Name, OwningSource, State, User, UserSpec, WallTime};

/// The edits that a user loses when its source becomes its owner.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DroppedEdits {
    pub fields: Vec<&'static str>,
    /// The fields in force that the edits restrict.
    pub restricted: Vec<&'static str>,
    /// Whether the password may be an admin's or the user's. The state does not tell that from an upgraded hash.
    pub may_have_own_password: bool,
}

impl State {
    /// Makes a source the owner of its users in the planner's own copy of the state.
    pub fn assume_owning(&mut self, source: &Name, wall: WallTime) {
        let entry = Entry { time: self.meta.time, wall, commands: Vec::new() };
        let index = self.applied_index();
        Scope::begin(self, index, &entry).put(OwningSource { source: source.clone(), run: 0 });
    }

    /// Returns whether an owned user has the values of its last row. Others may have disabled it.
    pub(super) fn is_as_imported(&self, user: &User) -> bool {
        let is_in_step = self.origin(&user.username).is_some_and(|origin| origin.revision == user.revision);
        is_in_step && self.owner_of(user).is_some() && edited_fields(user, &self.imported_spec(user)).is_empty()
    }

    /// Returns whether an owning source need not store `row`, because the user's last row was the same.
    pub fn has_row(&self, user: &User, row: &UserSpec) -> bool {
        self.is_as_imported(user) && differing(&self.imported_spec(user), row).is_empty()
    }

    /// Returns how an imported user, or one that a lookup has created, differs from its last row.
    /// An edit that the planned `row` has too does not count.
    pub fn dropped_edits(&self, user: &User, row: Option<&UserSpec>) -> DroppedEdits {
        let origin = self.origin(&user.username);
        let looked_up = if origin.is_none() { self.directory_users.get(&user.username) } else { None };
        let Some(last) = self.last_row(user).or_else(|| looked_up.map(|row| row.given.clone())) else {
            // The edits are older than the record of the source's values.
            return DroppedEdits { fields: vec!["unknown"], restricted: vec!["unknown"], may_have_own_password: false };
        };

        let may_have_own_password = match origin {
            Some(origin) => {
                let has_any = origin.password.is_some() || user.password_hash.is_some();
                has_any && user.own_credential_revision() > origin.revision.max(origin.created)
            }
            None => user.password_hash != last.password_hash && self.given_by(user).is_none(),
        };

        let row = row.unwrap_or(&last);
        let changed = edited_fields(user, row);
        let mut fields = edited_fields(user, &last);
        fields.retain(|field| changed.contains(field));

        let mut restricted = Vec::new();
        if !fields.is_empty() {
            let lifted = self.lifted_by(user, &user.spec(), row);
            restricted = self.lifted_by(user, &user.spec(), &last);
            restricted.retain(|field| lifted.contains(field));
        }
        DroppedEdits { fields, restricted, may_have_own_password }
    }
}

/// Returns the fields in which the user differs from `row`, apart from the status and the password.
pub(super) fn edited_fields(user: &User, row: &UserSpec) -> Vec<&'static str> {
    let mut fields = differing(&user.spec(), row);
    fields.retain(|field| *field != "status");
    fields
}
