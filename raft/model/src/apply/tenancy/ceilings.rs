//! Holds the limits that a tenant gives its users within the ceilings of its role (protocol rule 21.4).

use super::{Change, Writer};
use crate::apply::validate::invalid;
use crate::level::DELEGATION;
use crate::{Ceilings, Name, Refusal, State, Transferred, User, UserSpec, WallTime};

/// The fields of a user that count against [`Ceilings::amounts`], each with the unit of its numbers.
const FIELDS: [(&str, &str); 3] =
    [("quota_size", "bytes"), ("max_sessions", "sessions"), ("total_data_transfer", "bytes")];

impl State {
    /// Returns the sums of [`User::allotment`] over the users of a role. Unlimited users add nothing.
    pub fn allotted(&self, role: &Name) -> [u128; 3] {
        self.indices.allotted.get(role).copied().unwrap_or_default()
    }

    fn ceilings(&self, role: Option<&Name>) -> Ceilings {
        role.and_then(|role| self.roles.get(role)).map(|role| role.spec.ceilings).unwrap_or_default()
    }
}

/// Refuses a tenant's change that raises a limit beyond what its role has left. A role that is over its ceiling can
/// still make every other change.
pub(super) fn check(state: &State, Change { writer, before, merged, now, .. }: Change<'_>) -> Result<(), Refusal> {
    let Some(role) = merged.role.as_ref().filter(|_| writer == Writer::Tenant) else { return Ok(()) };
    let (ceilings, allotted) = (state.ceilings(Some(role)).amounts(), state.allotted(role));
    let wanted = [merged.quota_size, merged.max_sessions.into(), merged.rules.transfer_quota.total_bytes];
    for (at, (field, unit)) in FIELDS.into_iter().enumerate() {
        let (ceiling, is, was) = (ceilings[at], wanted[at], before.map(|user| user.allotment()[at]));
        let rises = was.is_none_or(|was| was != 0 && (is == 0 || is > was));
        let left = u128::from(ceiling).saturating_sub(allotted[at] - u128::from(was.unwrap_or(0)));
        if ceiling != 0 && rises && (is == 0 || u128::from(is) > left) {
            let ceiling = amount(state, ceiling.into(), unit);
            let left = if state.feature_level() >= DELEGATION { amount(state, left, unit) } else { left.to_string() };
            let why = format!("role {role} has a ceiling of {ceiling}, and {left} are left for this user");
            return Err(invalid(field, format_args!("{why}: give a limit within that")));
        }
    }
    before.map_or(Ok(()), |user| check_used(state, user, Some(merged), now))
}

/// Refuses a tenant's removal of a user whose files or transfers would then count nowhere.
pub(in crate::apply) fn check_removal(state: &State, user: &User, now: WallTime) -> Result<(), Refusal> {
    check_used(state, user, None, now)
}

/// Refuses to take back a part of a limit that the user has used, because the tenant could give it out again.
fn check_used(state: &State, user: &User, after: Option<&UserSpec>, now: WallTime) -> Result<(), Refusal> {
    let ceilings = state.ceilings(user.role.as_ref());
    let refuse = |field: &str, used: String| {
        let why = format!("{} {used}, which count against the ceiling of its role", user.username);
        Err(invalid(field, format_args!("{why}: disable the user instead, or ask an admin without a role")))
    };
    if ceilings.quota_size != 0 {
        let stored = state.account(user.account).map_or(0, |row| row.taken().at_least_zero().bytes.unsigned_abs());
        let kept = after.filter(|after| after.home == user.home).map_or(0, |after| after.quota_size);
        let covers = |other: &User| other.username != user.username && other.quota_size >= stored;
        let mut others = state.users_of_account(user.account).take(crate::apply::root::MAX_NESTED_HOMES);
        if kept < stored.min(user.quota_size) && !others.any(|other| covers(other)) {
            return refuse("quota_size", format!("stores {}", amount(state, stored.into(), "bytes")));
        }
    }
    let Transferred { upload, download } = state.transfer_usage(user, now).taken();
    let (used, kept) =
        (upload.saturating_add(download), after.map_or(0, |after| after.rules.transfer_quota.total_bytes));
    if ceilings.transfer_size != 0 && kept < used.min(user.rules.transfer_quota.total_bytes) {
        return refuse("total_data_transfer", format!("has transferred {}", amount(state, used.into(), "bytes")));
    }
    Ok(())
}

/// Refuses to let a tenant set the transfer counters under a ceiling.
pub(in crate::apply) fn check_counters(state: &State, by: Option<&Name>) -> Result<(), Refusal> {
    match by.filter(|_| state.ceilings(by).transfer_size != 0) {
        Some(role) => Err(invalid(
            "total_data_transfer",
            format_args!("role {role} has a ceiling, so only an admin without a role may reset the counters"),
        )),
        None => Ok(()),
    }
}

/// Formats an amount for a refusal. A size is rounded down, so that a tenant can give out what it reads as left.
fn amount(state: &State, number: u128, unit: &str) -> String {
    const SIZE_UNITS: [(&str, u128); 4] = [("TiB", 1 << 40), ("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)];

    // The state holds the replies to requests, so old entries must get their old text.
    let is_scaled = unit == "bytes" && state.feature_level() >= DELEGATION;
    let Some((name, one)) = SIZE_UNITS.into_iter().find(|(_, one)| is_scaled && number >= *one) else {
        return format!("{number} {unit}");
    };
    match number % one * 10 / one {
        0 => format!("{} {name}", number / one),
        tenths => format!("{}.{tenths} {name}", number / one),
    }
}
