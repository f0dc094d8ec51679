//! Limits a tenant to the parts of the portal that its role may grant.

use super::{Change, Writer};
use crate::apply::validate::invalid;
use crate::level::DELEGATION;
use crate::record::portal::{NO_OPEN_LINKS, PortalRight};
use crate::{Refusal, Rules, State, User};

/// Refuses a tenant's change that adds any other right, or lifts a denial. A right that the user has already may stay.
pub(super) fn check(state: &State, Change { writer, before, spec, merged, .. }: Change<'_>) -> Result<(), Refusal> {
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

    match before {
        Some(user) if state.feature_level() >= DELEGATION => check_groups(state, user, &merged.rules, grantable),
        _ => Ok(()),
    }
}

/// Refuses to leave a group whose denial restricts the user. `after` has the rules in force after the change.
fn check_groups(state: &State, before: &User, after: &Rules, grantable: &[String]) -> Result<(), Refusal> {
    // The tenant could grant its role's rights in a later change.
    let mut open = after.clone();
    open.portal.extend_from_slice(grantable);

    for (membership, group) in state.active_groups(&before.groups) {
        let mut denied = open.clone();
        denied.web_client.extend_from_slice(&group.rules.web_client);

        let gains_right = open.portal_rights().any(|right| !denied.portal_allows(right));
        let gains_open_links = open.portal_allows(PortalRight::Links)
            && denied.web_client_has(NO_OPEN_LINKS)
            && !open.web_client_has(NO_OPEN_LINKS);
        if gains_right || gains_open_links {
            let why = format!("{} denies a part of the portal", membership.group);
            return Err(invalid("groups", format_args!("{why}, so only an admin without a role may take a user out")));
        }
    }
    Ok(())
}
