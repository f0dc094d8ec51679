//! Refuses user settings that rely on unsupported features: two-step logins and inheritance from groups. Accepting them
//! would lock the user out or grant too many rights. Settings that are already stored are still accepted.

use flotilla_model::command::{CreateUser, ReplaceUser, UserChange};
use flotilla_model::{Filters, GroupSpec, MemberOf, Membership, Name, State, Username};

use super::checks;
use super::records::RecordPolicy;
use crate::error::ApiError;

pub(crate) fn check_logins(state: &State, username: &Username, filters: &Filters) -> Result<(), ApiError> {
    let is_stored = state.user(username).is_some_and(|user| checks::needs_two_steps(&user.filters));
    if checks::needs_two_steps(filters) && !is_stored {
        let why = format_args!(
            "{username} could log in only in two steps or by keyboard-interactive, which this version does not serve. \
             Allow password or publickey, or set status 0"
        );
        return Err(ApiError::field("filters.denied_login_methods", why));
    }
    Ok(())
}

pub(super) fn check_change(state: &State, change: &UserChange) -> Result<(), ApiError> {
    let (filters, groups) = match change {
        UserChange::Create(CreateUser { spec, .. }) | UserChange::Replace(ReplaceUser { spec, .. }) => {
            (Some(&spec.filters), &spec.groups[..])
        }
        UserChange::Update(update) => {
            (update.patch.filters.as_ref(), update.patch.groups.as_deref().unwrap_or_default())
        }
        UserChange::Delete(_) => return Ok(()),
    };
    filters.map_or(Ok(()), |filters| check_logins(state, change.username(), filters))?;
    check_groups(state, change.username(), groups, |_| None)
}

/// Refuses to give a user a primary or secondary group that has settings. The user would be expected to inherit those
/// settings, which this version does not support. `new_group` looks up groups that the same request is about to store.
pub(crate) fn check_groups<'a>(
    state: &'a State,
    username: &Username,
    groups: &[MemberOf],
    new_group: impl Fn(&Name) -> Option<&'a GroupSpec>,
) -> Result<(), ApiError> {
    for member in groups.iter().filter(|member| member.membership != Membership::Plain) {
        let stored =
            state.record::<GroupSpec>(&member.group).map(|group| group.spec.without_effect()).unwrap_or_default();
        let settings = new_group(&member.group).map_or_else(|| stored.clone(), RecordPolicy::without_effect);
        let is_stored = settings == stored && state.user(username).is_some_and(|user| user.groups.contains(member));
        if !settings.is_empty() && !is_stored {
            let fields = Vec::from_iter(settings.iter().map(|(field, _)| *field)).join(", ");
            let why = format_args!(
                "{username} would not inherit {fields} from group {} in this version. \
                 Set them on the user, and make the membership type 3",
                member.group
            );
            return Err(ApiError::field("groups", why));
        }
    }
    Ok(())
}
