//! Replaces all of a user's caller-supplied fields. The user keeps its identity, and sessions that were already
//! terminated stay terminated.

use super::tenancy::Writer;
use super::{Scope, change_user};
use crate::command::ReplaceUser;
use crate::{Reply, Status};

pub(super) fn apply(scope: &mut Scope<'_>, command: &ReplaceUser) -> Reply {
    let before = change_user::expect(scope, &command.username, command.expected_revision)?;
    let mut spec = command.spec.clone();
    if spec.password_hash.is_none() && command.keep_password {
        spec.password_hash.clone_from(&before.password_hash);
    }

    if scope.state.owner_of(&before).is_some() {
        return super::import::edit_owned(scope, &before, spec, Some(command.spec.status));
    }

    let done = change_user::apply(scope, &before, spec)?;
    if command.spec.status == Status::Disabled && scope.writer != Writer::Directory {
        super::status::disabled_by_replacement(scope, &before);
    }
    Ok(done)
}
