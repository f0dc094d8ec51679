//! Guards the name of a new user, and warns of what refers to a removed one (protocol rule 21.7).

use flotilla_auth::name;
use flotilla_model::command::CreateUser;
use flotilla_model::{AccountId, Place, State, User, Username, WallTime};

use crate::error::ApiError;
use crate::service::Caller;
use crate::service::request::request_context;

/// The number of users that are examined around one folder.
const MAX_NEIGHBOURS: usize = 20_000;

/// Refuses a name by which a tenant would take the logins or the folder of another role's user. Apply cannot compare
/// letter cases, because it has no Unicode tables.
pub(super) fn check_for_tenant(state: &State, CreateUser { username, spec }: &CreateUser) -> Result<(), ApiError> {
    // Apply answers for a name that exists, and for a request that is repeated.
    if state.user(username).is_some() {
        return Ok(());
    }

    if name::case_variants(state, username).iter().any(|twin| twin.role != spec.role) {
        return Err(ApiError::field("username", "the name is taken in another letter case"));
    }

    let user = User::create(username.clone(), spec.clone(), AccountId(0), 0, WallTime(0));
    if state.places_of(&user).iter().any(|place| place.goes_by_name && is_of_others(state, &user, place)) {
        let why = "others have a folder of this name: choose another, or ask an admin without a role";
        return Err(ApiError::field("username", why));
    }
    Ok(())
}

/// Returns whether a user of another role has this very folder, or a part of it.
fn is_of_others(state: &State, user: &User, place: &Place) -> bool {
    let mut others = state.users_near(&place.root).filter(|other| other.role != user.role);
    let has_it = |other: &User| state.places_of(other).iter().any(|theirs| place.holds(&theirs.root));
    others.by_ref().take(MAX_NEIGHBOURS).any(|other| has_it(other)) || others.next().is_some()
}

/// Adds the warnings about a user that is removed or added.
pub(in crate::service) fn warn(caller: &Caller, before: &State, after: &State, username: &Username) {
    let is_removed = after.user(username).is_none();
    let is_added = before.user(username).is_none();
    if is_removed == is_added {
        return;
    }

    let mut automations = Vec::new();
    for automation in before.automations_naming(username) {
        if caller.role.is_none() || caller.role == automation.spec.owner {
            automations.push(automation.name.as_str());
        } else if is_removed && !automations.contains(&"one of another admin") {
            automations.push("one of another admin");
        }
    }

    let automations = automations.join(", ");
    if !automations.is_empty() {
        let effect = "they apply to a new user of that name only after `automation update --adopt-user`";
        request_context::warn(format!("automations name the removed user {username} ({automations}): {effect}"));
    }

    if is_added && let Some(twin) = name::case_variants(after, username).iter().find(|twin| caller.sees(twin)) {
        request_context::warn(format!("username: it differs only by case from {}", twin.username));
    }
}
