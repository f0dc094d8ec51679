//! Limits a tenant to the parts of the portal that its role may grant.

use super::{Change, Writer};
use crate::apply::validate::invalid;
use crate::{Refusal, State, User};

/// Refuses a tenant's change that adds any other right, or lifts a denial. A right that the user has already may stay.
pub(super) fn check(state: &State, Change { writer, before, spec, .. }: Change<'_>) -> Result<(), Refusal> {
    if writer != Writer::Tenant {
        return Ok(());
    }

    let role = spec.role.as_ref().and_then(|role| state.roles.get(role));
    let grantable = role.map(|role| role.spec.may_grant_portal.as_slice()).unwrap_or_default();
    let had = before.map(User::own_rules).cloned().unwrap_or_default();
    let exceeds_role = spec.rules.portal.iter().any(|right| !had.portal.contains(right) && !grantable.contains(right));
    let lifts_denial = had.web_client.iter().any(|denial| !spec.rules.web_client_has(denial));

    if exceeds_role && !grantable.is_empty() {
        return Err(invalid("portal", format_args!("your role may grant only {}", grantable.join(", "))));
    }
    if exceeds_role || lifts_denial {
        return Err(invalid("portal", "only an admin without a role can grant it"));
    }
    Ok(())
}
