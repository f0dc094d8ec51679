//! Terminates a session at an administrator's request. It counts against the user's limit until its node closes it.

use super::{Scope, cut};
use crate::command::KillSession;
use crate::{CommandOutput, CutReason, Refusal, Reply};

pub(super) fn apply(scope: &mut Scope<'_>, command: &KillSession) -> Reply {
    let session = command.session;
    let row = scope.state.live_session(session).cloned().ok_or(Refusal::SessionNotFound { session })?;
    if scope.state.session_cut(&row).is_none() {
        cut::mark(scope, &row, CutReason::Killed);
    }
    let mut nodes = super::portal::session_killed(scope, &row);
    nodes.extend((!nodes.contains(&session.node)).then_some(session.node));
    Ok(CommandOutput::Revoked { revision: scope.index, nodes })
}
