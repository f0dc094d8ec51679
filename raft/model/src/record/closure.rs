//! Who has closed an account. This alone decides whether a source can open it (protocol rule 19.9).

use serde::{Deserialize, Serialize};

use crate::{State, Status, User, Username};

/// A source of a user's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Party {
    /// An admin without a role.
    Admin,
    Tenant,
    Import,
    Directory,
}

/// The parties that keep an account closed. The account is open if there is none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClosedBy(Vec<Party>);

/// The parties that have disabled a user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Closure {
    pub username: Username,
    pub by: ClosedBy,
}

impl ClosedBy {
    /// Returns who keeps the account closed after `party` has given it a status. An admin opens it for all.
    pub(crate) fn after(mut self, party: Party, status: Status) -> ClosedBy {
        self.0.retain(|other| *other != party);
        if status == Status::Disabled {
            self.0.push(party);
            self.0.sort_unstable();
        } else if party == Party::Admin {
            self.0.clear();
        }
        self
    }

    pub fn has(&self, party: Party) -> bool {
        self.0.contains(&party)
    }

    pub fn has_other_than(&self, party: Party) -> bool {
        self.0.iter().any(|other| *other != party)
    }

    pub(crate) fn has_admin_or_tenant(&self) -> bool {
        self.has(Party::Admin) || self.has(Party::Tenant)
    }

    pub(crate) fn status(&self) -> Status {
        if self.0.is_empty() { Status::Enabled } else { Status::Disabled }
    }
}

impl State {
    /// Returns who has disabled a user. A lockout does not count.
    pub fn closed_by(&self, user: &User) -> ClosedBy {
        let own_status = user.own.as_ref().map_or(user.status, |own| own.spec.status);
        if own_status == Status::Enabled {
            return ClosedBy::default();
        }

        match self.closures.get(&user.username) {
            Some(row) => row.by.clone(),
            None => self.closed_before_level_15(user),
        }
    }

    /// Names each party that has disabled a user, such as "an admin" or "the import crm".
    pub fn disabled_by(&self, user: &User) -> Vec<String> {
        let name = |party: &Party| match (party, self.origin(&user.username)) {
            (Party::Admin, _) => "an admin".to_owned(),
            (Party::Tenant, _) => "an admin of its role".to_owned(),
            (Party::Import, Some(origin)) => format!("the import {}", origin.source),
            (Party::Import, None) => "an import".to_owned(),
            (Party::Directory, _) if user.rules.checked_by.is_empty() => "a directory".to_owned(),
            (Party::Directory, _) => format!("the directory {}", user.rules.checked_by),
        };
        self.closed_by(user).0.iter().map(name).collect()
    }

    /// Returns whether a round must disable the user if its row is closed or gone.
    pub fn is_open_for_import(&self, user: &User) -> bool {
        // Another party's closure does not count, because that party could open the account before the next round.
        !self.closed_by(user).has(Party::Import)
    }

    /// Earlier levels stored no [`Closure`]. Their sources' last values say "enabled" if an admin has disabled the user.
    fn closed_before_level_15(&self, user: &User) -> ClosedBy {
        let mut parties = Vec::new();
        if self.last_row(user).is_some_and(|row| row.status == Status::Disabled) {
            parties.push(Party::Import);
        }

        // An LDAP server closes no account. Its last values have only copied the import's status.
        let is_copy = !parties.is_empty() && self.linked_entry(&user.rules.checked_by, &user.username).is_some();
        if !is_copy && self.last_answer(user).is_some_and(|row| row.given.status == Status::Disabled) {
            parties.push(Party::Directory);
        }

        if parties.is_empty() {
            let is_left_to_tenant = user.role.is_some() && self.status_locks.get(&user.username).is_none();
            parties.push(if is_left_to_tenant { Party::Tenant } else { Party::Admin });
        }
        ClosedBy(parties)
    }
}
