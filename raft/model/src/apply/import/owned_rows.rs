//! Compares the users of an owning source with their rows, for its plans (protocol rule 19.12).

use crate::apply::Scope;
use crate::{ByField, Entry, Name, OwningSource, State, User, UserSpec, WallTime};

/// The edits that a user loses when its source becomes its owner.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DroppedEdits {
    pub fields: Vec<&'static str>,
    /// The fields in force that the edits restrict.
    pub restricted: Vec<&'static str>,
    /// Whether the password is an admin's or the user's. For an edit from an earlier feature level, it only may be.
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
    pub(in crate::apply) fn is_as_imported(&self, user: &User) -> bool {
        let is_in_step = self.origin(&user.username).is_some_and(|origin| origin.revision == user.revision);
        is_in_step && self.owner_of(user).is_some() && edited_fields(user, &self.imported_spec(user)).is_empty()
    }

    /// Returns the held fields of an imported user, or of one that a lookup has created.
    /// An edit that the planned `row` has too does not count.
    pub fn dropped_edits(&self, source: &Name, user: &User, row: Option<&UserSpec>) -> DroppedEdits {
        let Some(last) = self.last_row_of(source, user) else {
            // The edits are older than the record of the source's values.
            return DroppedEdits { fields: vec!["unknown"], restricted: vec!["unknown"], may_have_own_password: false };
        };

        let row = row.unwrap_or(&last);
        let mut fields = self.held_fields(source, user);
        let may_have_own_password = fields.contains(&"password");

        let changed = edited_fields(user, row);
        let has_own_store = self.marks(user).has_own_store;
        fields.retain(|field| changed.contains(field) || (has_own_store && *field == "home_dir"));

        let lifted_by = |values: &UserSpec| {
            let mut after = user.spec();
            for field in &fields {
                after.copy_field(field, values);
            }
            self.lifted_by(user, &user.spec(), &after)
        };

        let mut restricted = Vec::new();
        if !fields.is_empty() {
            let lifted = lifted_by(row);
            restricted = lifted_by(&last);
            restricted.retain(|field| lifted.contains(field));
        }
        DroppedEdits { fields, restricted, may_have_own_password }
    }
}

/// Returns the fields in which the user differs from `row`, apart from the status and the password.
pub(super) fn edited_fields(user: &User, row: &UserSpec) -> Vec<&'static str> {
    let mut fields = user.spec().differing(row);
    fields.retain(|field| *field != "password");
    fields
}
