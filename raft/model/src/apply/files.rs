//! Appends file events to the history, and assigns each pending action one live runner (protocol section 12).

use super::Scope;
use crate::command::{FilesCommand, MAX_FILE_EVENTS, MAX_OWED_ACTIONS};
use crate::event::Fact;
use crate::{Done, FileEvent, OwedAction, Refusal, Reply};

pub(super) fn apply(scope: &mut Scope<'_>, command: &FilesCommand) -> Reply {
    match command {
        FilesCommand::Tell { events, lost } => {
            events.iter().take(MAX_FILE_EVENTS).for_each(|event| tell(scope, event));
            if *lost > 0 {
                scope.event(Fact::FileEventsLost { count: *lost });
            }
        }
        FilesCommand::Owe(_) if scope.state.owed_actions.len() >= MAX_OWED_ACTIONS => {
            return Err(Refusal::Invalid(format!("actions: {MAX_OWED_ACTIONS} are waiting already")));
        }
        FilesCommand::Owe(event) => {
            tell(scope, event);
            let (number, runner) = (scope.state.last_event_number(), (event.session.node, event.session.epoch));
            scope.put(OwedAction { number, runner, event: (**event).clone() });
        }
        FilesCommand::Adopt { action, runner } => {
            let is_orphan = |owed: &OwedAction| !scope.state.epoch_alive(owed.runner.0, owed.runner.1);
            if let Some(owed) = scope.get::<OwedAction>(action).filter(|owed| is_orphan(owed)) {
                scope.put(OwedAction { runner: *runner, ..OwedAction::clone(&owed) });
            }
        }
        FilesCommand::Done { action } => _ = scope.remove::<OwedAction>(action),
    }
    Ok(Done::Nothing)
}

/// Appends a file event. Its actor is the user, not the reporting node.
fn tell(scope: &mut Scope<'_>, event: &FileEvent) {
    let node = std::mem::replace(&mut scope.actor, format!("user {} from {}", event.username, event.address));
    scope.event(Fact::File(Box::new(event.clone())));
    scope.actor = node;
}
