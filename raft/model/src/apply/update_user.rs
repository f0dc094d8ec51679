//! Patches a user. Apply merges the patch, so that concurrent changes of different fields do not undo each other.

use super::{Scope, change_user};
use crate::Reply;
use crate::command::UpdateUser;
use crate::{Status, User, UserPatch};

pub(super) fn apply(scope: &mut Scope<'_>, command: &UpdateUser) -> Reply {
    let before = change_user::expect(scope, &command.username, command.expected_revision)?;
    let mut spec = before.spec();
    command.patch.clone().apply(&mut spec);
    if scope.state.owner_of(&before).is_some() {
        let done = super::import::edit_owned(scope, &before, spec, command.patch.status)?;
        if scope.state.has_field_writers() {
            confirm(scope, &before, command);
        }
        return Ok(done);
    }

    let only_enables = command.patch == UserPatch { status: Some(Status::Enabled), ..UserPatch::default() };
    if only_enables {
        super::import::check_no_choice_waits(scope.state, &before)?;
    }

    let done = change_user::apply(scope, &before, spec)?;
    if command.patch.status == Some(Status::Disabled) {
        super::status::disabled_on_purpose(scope, &before, &command.patch);
    }
    if only_enables {
        super::import::user_enabled(scope, &command.username);
    }
    confirm(scope, &before, command);
    Ok(done)
}

/// Takes the values that an operator's patch repeats as that operator's, and no longer as a tenant's.
fn confirm(scope: &mut Scope<'_>, before: &User, command: &UpdateUser) {
    super::tenancy::confirm_home(scope, command);
    super::tenancy::confirm_entries(scope, before, &command.patch);
}
