//! Refuses user settings that would not take effect, such as the membership in a dormant group. Accepting them would
//! grant too many rights. Settings that are already stored are still accepted.

use flotilla_model::command::{CreateUser, ReplaceUser, UserChange};
use flotilla_model::{GroupSpec, MemberOf, Membership, Name, State, Username};

use super::groups::dormant_settings;
use super::login_methods::warn_if_locked;
use crate::error::ApiError;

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
    if let Some(filters) = filters {
        warn_if_locked(change.username(), filters);
    }
    super::retention_changes::check_user(state, change)?;
    check_groups(state, change.username(), groups, |_| None)
}

/// Refuses to give a user a primary or secondary group that is dormant, because the user would not inherit its
/// settings. `new_group` looks up groups that the same request is about to store.
pub(crate) fn check_groups<'a>(
    state: &'a State,
    username: &Username,
    groups: &[MemberOf],
    new_group: impl Fn(&Name) -> Option<&'a GroupSpec>,
) -> Result<(), ApiError> {
    for member in groups.iter().filter(|member| member.membership != Membership::Plain) {
        let stored =
            state.record::<GroupSpec>(&member.group).map(|group| dormant_settings(&group.spec)).unwrap_or_default();
        let settings = new_group(&member.group).map_or_else(|| stored.clone(), dormant_settings);
        let is_stored = settings == stored && state.user(username).is_some_and(|user| user.groups.contains(member));
        if !settings.is_empty() && !is_stored {
            let fields = Vec::from_iter(settings.iter().map(|(field, _)| *field)).join(", ");
            let why = format_args!(
                "{username} would not inherit {fields} from group {0}, which is dormant. \
                 Run `flotilla group activate {0}`, or make the membership type 3",
                member.group
            );
            return Err(ApiError::field("groups", why));
        }
    }
    Ok(())
}
