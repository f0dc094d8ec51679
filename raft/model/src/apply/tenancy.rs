//! Keeps tenants apart (protocol section 21). Every change of a user passes [`check`], whoever makes it.

mod authorship;
mod ceilings;
mod groups;
mod leftovers;
mod mount_access;
mod overlaps;
mod portal_grants;
mod reach;
mod revocations;

pub(super) use authorship::{confirm_home, record};
pub(super) use ceilings::{check_counters, check_removal};
pub(super) use groups::{check_joined, is_tenants_doing};
pub(super) use leftovers::{is_left_by, owner_after, release};
pub use reach::Overlap;
pub(super) use revocations::{confirm_entries, revoke};

use crate::level::TENANTS;
use crate::{Command, Refusal, State, User, UserSpec, Username, WallTime};

/// The author of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Writer {
    /// An admin without a role, also through a group, an import or a move.
    Operator,
    /// An admin with a role.
    Tenant,
    Directory,
}

impl Writer {
    pub fn of(command: &Command) -> Self {
        match command {
            Command::ChangeOfRole(_) | Command::ChangeOfRoleSeen(_) => Writer::Tenant,
            Command::Directory(_) => Writer::Directory,
            _ => Writer::Operator,
        }
    }
}

/// A proposed creation or change of a user.
#[derive(Clone, Copy)]
pub(super) struct Change<'a> {
    pub writer: Writer,
    pub username: &'a Username,
    pub before: Option<&'a User>,
    /// The user's own new values.
    pub spec: &'a UserSpec,
    /// The new values with the groups merged in.
    pub merged: &'a UserSpec,
    pub now: WallTime,
}

/// Returns whether the rules for tenants have anything to decide.
pub(super) fn applies(state: &State) -> bool {
    state.feature_level() >= TENANTS && state.roles.len() > 0
}

pub(super) fn check(state: &State, change: Change<'_>) -> Result<(), Refusal> {
    if !applies(state) {
        return Ok(());
    }
    reach::check(state, change)?;
    mount_access::check(state, change)?;
    portal_grants::check(state, change)?;
    ceilings::check(state, change)
}

/// Returns whether something was written before the cluster's last upgrade or restore, when other rules held.
fn is_from_earlier(state: &State, index: crate::LogIndex) -> bool {
    state.settings.as_ref().is_some_and(|settings| index <= settings.revision)
}
