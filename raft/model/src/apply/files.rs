//! Appends file events to the history (protocol section 12).

use super::{Scope, actions, activity, automations, validate};
use crate::command::{FileReport, FilesCommand, MAX_BATCH, MAX_FILE_EVENTS, MAX_PENDING_ACTIONS};
use crate::event::{Detail, EventKind};
use crate::{BatchId, CommandOutput, FileEvent, PendingAction, Refusal, Reply};

pub(super) fn apply(scope: &mut Scope<'_>, command: &FilesCommand) -> Reply {
    match command {
        FilesCommand::Tell { events, lost } => {
            events.iter().take(MAX_FILE_EVENTS).for_each(|event| emit_event(scope, event, Vec::new()));
            if *lost > 0 {
                scope.event(EventKind::FileEventsLost { count: *lost });
            }
        }
        FilesCommand::Owe(_) if scope.state.pending_actions.len() >= MAX_PENDING_ACTIONS => {
            return Err(Refusal::Invalid(format!("actions: {MAX_PENDING_ACTIONS} are waiting already")));
        }
        FilesCommand::Owe(event) => {
            emit_event(scope, event, Vec::new());
            actions::owe(scope, event);
        }
        FilesCommand::Adopt { action, runner } => actions::adopt(scope, *action, *runner),
        FilesCommand::Done { action } => _ = scope.remove::<PendingAction>(action),
        _ if !scope.has_full_history() => return Err(validate::invalid("command", "the feature level is too low")),
        _ if command.item_count() > MAX_BATCH => {
            return Err(validate::invalid("batch", format_args!("more than {MAX_BATCH} entries")));
        }
        FilesCommand::Record { batch, reports } => record(scope, *batch, reports)?,
        FilesCommand::Load(loaded) => actions::load(scope, loaded),
        FilesCommand::GiveUp { actions, reason } => actions::give_up(scope, actions, reason),
        FilesCommand::Resend(numbers) => return Ok(actions::resend(scope, numbers)),
        FilesCommand::Dismiss(numbers) => return Ok(actions::dismiss(scope, numbers)),
    }
    Ok(CommandOutput::Nothing)
}

fn record(scope: &mut Scope<'_>, batch: BatchId, reports: &[FileReport]) -> Result<(), Refusal> {
    let BatchId { node, epoch, .. } = batch;
    scope.state.node(node).ok_or(Refusal::NodeNotFound { node })?;
    match scope.get::<BatchId>(&node) {
        Some(last) if *last == batch => return Ok(()),
        Some(last) if *last > batch => return Err(Refusal::StaleEpoch { node, epoch }),
        _ => scope.put(batch),
    }
    for report in reports {
        let FileReport { event, details, owes_action } = report;
        if let Some(Detail::FoundFor(only)) = details.first() {
            automations::file_found(scope, only.as_ref(), report);
            continue;
        }

        let details = automations::count_download(scope, event, details);
        emit_event(scope, event, details.clone());
        let number = scope.state.last_event_number();
        activity::file_used(scope, event);
        if *owes_action {
            actions::owe(scope, event);
        }
        automations::file_event(scope, number, event, &details);
    }
    Ok(())
}

/// Appends a file event. Its actor is the user, not the reporting node.
fn emit_event(scope: &mut Scope<'_>, event: &FileEvent, details: Vec<Detail>) {
    let node = std::mem::replace(&mut scope.actor, format!("user {} from {}", event.username, event.address));
    scope.event_with(EventKind::File(Box::new(event.clone())), None, details);
    scope.actor = node;
}
