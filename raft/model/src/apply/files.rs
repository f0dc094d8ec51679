//! Appends file events to the history, and assigns each pending hook call to one live node (protocol section 12).

use super::Scope;
use crate::command::{FilesCommand, MAX_FILE_EVENTS, MAX_PENDING_ACTIONS};
use crate::event::EventKind;
use crate::{CommandOutput, FileEvent, PendingAction, Refusal, Reply};

pub(super) fn apply(scope: &mut Scope<'_>, command: &FilesCommand) -> Reply {
    match command {
        FilesCommand::Tell { events, lost } => {
            events.iter().take(MAX_FILE_EVENTS).for_each(|event| emit_event(scope, event));
            if *lost > 0 {
                scope.event(EventKind::FileEventsLost { count: *lost });
            }
        }
        FilesCommand::Owe(_) if scope.state.pending_actions.len() >= MAX_PENDING_ACTIONS => {
            return Err(Refusal::Invalid(format!("actions: {MAX_PENDING_ACTIONS} are waiting already")));
        }
        FilesCommand::Owe(event) => {
            emit_event(scope, event);
            let (number, runner) = (scope.state.last_event_number(), (event.session.node, event.session.epoch));
            scope.put(PendingAction { number, runner, event: (**event).clone() });
        }
        FilesCommand::Adopt { action, runner } => {
            let is_orphan = |pending: &PendingAction| !scope.state.epoch_alive(pending.runner.0, pending.runner.1);
            if let Some(pending) = scope.get::<PendingAction>(action).filter(|pending| is_orphan(pending)) {
                scope.put(PendingAction { runner: *runner, ..PendingAction::clone(&pending) });
            }
        }
        FilesCommand::Done { action } => _ = scope.remove::<PendingAction>(action),
    }
    Ok(CommandOutput::Nothing)
}

/// Appends a file event. Its actor is the user, not the reporting node.
fn emit_event(scope: &mut Scope<'_>, event: &FileEvent) {
    let node = std::mem::replace(&mut scope.actor, format!("user {} from {}", event.username, event.address));
    scope.event(EventKind::File(Box::new(event.clone())));
    scope.actor = node;
}
