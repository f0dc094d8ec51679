//! Records in the history an administrator's action that took place outside the log.

use super::Scope;
use crate::command::Note;
use crate::event::EventKind;
use crate::{CommandOutput, Reply};

pub(super) fn apply(scope: &mut Scope<'_>, command: &Note) -> Reply {
    scope.event(EventKind::Noted(command.clone()));
    Ok(CommandOutput::Revision(scope.index))
}
