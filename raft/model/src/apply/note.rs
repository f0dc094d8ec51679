//! Adds an event to the history for an administrator's action that has no Raft command of its own, such as draining a
//! node.

use super::Scope;
use crate::command::Note;
use crate::event::EventKind;
use crate::{CommandOutput, Reply};

pub(super) fn apply(scope: &mut Scope<'_>, command: &Note) -> Reply {
    scope.event(EventKind::Noted(command.clone()));
    Ok(CommandOutput::Revision(scope.index))
}
