//! Lists the hook calls (actions) that are owed or given up, and resends or dismisses given-up ones.

use std::sync::Arc;
use std::time::Duration;

use flotilla_archive::text;
use flotilla_model::ActionSet::{Backlog, GivenUp};
use flotilla_model::command::{FilesCommand, MAX_BATCH};
use flotilla_model::{Command, CommandOutput, FileEvent, LogIndex, RequestId, State};
use flotilla_proto::admin::v1;
use tokio::time::{Instant, timeout};

use crate::access::Verb;
use crate::error::{ApiError, Code};
use crate::service::request::request_context;
use crate::service::{AppliedChange, Caller, DEADLINE, Service, change_each};

/// The time after which a page ends early. Each of its events may have to come from a peer.
const PAGE_TIME: Duration = Duration::from_secs(2);
/// The maximum number of actions that one request changes.
const MAX_SELECTED: usize = 100_000;

/// One page of actions, oldest first.
pub struct ActionPage {
    pub log_index: LogIndex,
    pub actions: Vec<v1::Action>,
    /// The id after which the next page begins, or `None` on the last page.
    pub next_after: Option<u64>,
    /// The numbers of all owed and all given-up actions, on any page.
    pub owed: u64,
    pub given_up: u64,
}

/// What to do with given-up actions.
#[derive(Clone, Copy)]
pub enum ActionChange {
    Resend,
    Dismiss,
}

/// A selection of given-up actions. Exactly one field must be set.
pub struct ActionSelection {
    pub ids: Vec<u64>,
    pub all: bool,
}

impl Service {
    /// Lists up to `limit` actions whose ids are greater than `after`.
    pub async fn actions(
        &self,
        caller: &Caller,
        only_given_up: bool,
        after: u64,
        limit: usize,
    ) -> Result<ActionPage, ApiError> {
        caller.authorize(Verb::ListActions)?;
        let state = self.state(false).await?;
        let numbers = first_numbers(&state, only_given_up, state.event_at_hook_id(after), limit + 1);
        let (mut actions, began) = (Vec::new(), Instant::now());
        for &(number, stage) in numbers.iter().take(limit) {
            let described = self.event_of_action(&state, number).await.map(describe).unwrap_or_default();
            actions.push(v1::Action { id: state.hook_id(number), state: stage.to_owned(), ..described });
            if began.elapsed() >= PAGE_TIME {
                break;
            }
        }
        let next_after = actions.last().map(|last| last.id).filter(|_| actions.len() < numbers.len());
        let owed = state.pending_actions().count() as u64 + state.action_count(Backlog);
        let given_up = state.action_count(GivenUp);
        Ok(ActionPage { log_index: state.applied_index(), actions, next_after, owed, given_up })
    }

    async fn event_of_action(&self, state: &Arc<State>, number: u64) -> Option<FileEvent> {
        if let Some(pending) = state.pending_action(number) {
            return Some(pending.event.clone());
        }
        timeout(request_context::cap_timeout(DEADLINE), self.history.get(state, number)).await.ok()??.file().cloned()
    }

    /// Resends or dismisses given-up actions, in batches.
    ///
    /// The last batch carries the request id. So a stored reply means that all batches were applied.
    pub async fn change_actions(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        change: ActionChange,
        selection: ActionSelection,
    ) -> Result<AppliedChange, ApiError> {
        let (verb, command): (_, fn(_) -> _) = match change {
            ActionChange::Resend => (Verb::ResendActions, FilesCommand::Resend),
            ActionChange::Dismiss => (Verb::DismissActions, FilesCommand::Dismiss),
        };
        caller.authorize(verb)?;
        let state = self.state(false).await?;
        let is_retry = id.is_some_and(|id| state.answer_of(id).is_some() || state.has_forgotten(id));
        let ids = if is_retry { Vec::new() } else { selection.resolve(&state)? };
        let mut batches = Vec::from_iter(ids.chunks(MAX_BATCH).map(<[u64]>::to_vec));
        let (last, in_bulk) = (batches.pop().unwrap_or_default(), &caller.clone().in_bulk());
        let apply = |batch| async move {
            self.change(in_bulk, None, Command::Files(command(batch))).await.and_then(require_whole).map(Some)
        };
        let changed = async {
            change_each(batches, apply).await?;
            require_whole(self.change_on(caller, id, |_| Ok(Command::Files(command(last)))).await?)
        };
        let in_part = |error| ApiError { request_id: id, definite: false, ..error };
        let mut changed = changed.await.map_err(|error| if ids.len() > MAX_BATCH { in_part(error) } else { error })?;

        if ids.is_empty() && !is_retry {
            changed.done = CommandOutput::Nothing;
        }
        Ok(changed)
    }
}

impl ActionSelection {
    /// Returns the event numbers of the selected actions, in order. Fails if one of them is not given up.
    fn resolve(self, state: &State) -> Result<Vec<u64>, ApiError> {
        let ActionSelection { mut ids, all } = self;
        if all != ids.is_empty() || ids.len() > MAX_SELECTED {
            return Err(ApiError::field("ids", format_args!("give either 1 to {MAX_SELECTED} ids, or all")));
        }
        if all {
            if state.action_count(GivenUp) > MAX_SELECTED as u64 {
                request_context::warn(format!(
                    "only the oldest {MAX_SELECTED} actions were taken: repeat for the rest"
                ));
            }
            return Ok(state.actions_in(GivenUp, 0).take(MAX_SELECTED).collect());
        }
        ids.sort_unstable();
        ids.dedup();
        let number_of = |id: u64| {
            let next = state.actions_in(GivenUp, state.event_at_hook_id(id).saturating_sub(1)).next();
            next.filter(|number| state.hook_id(*number) == id).ok_or_else(|| {
                ApiError::not_found(format!("action {id} is not among the given-up ones")).at_state(state)
            })
        };
        ids.into_iter().map(number_of).collect()
    }
}

/// Fails if apply skipped some actions of a batch.
fn require_whole(changed: AppliedChange) -> Result<AppliedChange, ApiError> {
    if changed.done != CommandOutput::Nothing {
        return Ok(changed);
    }
    let text = "another request resent or dismissed some of these actions meanwhile: list them again";
    Err(changed.error_after(ApiError::new(Code::Conflict, text)))
}

/// Returns the first `count` event numbers of actions after `after`, each with the name of its state.
fn first_numbers(state: &State, only_given_up: bool, after: u64, count: usize) -> Vec<(u64, &'static str)> {
    let mut numbers = Vec::from_iter(state.actions_in(GivenUp, after).take(count).map(|number| (number, "given_up")));
    if !only_given_up {
        let pending = state.pending_actions().map(|pending| pending.number).filter(|number| *number > after);
        numbers.extend(pending.take(count).map(|number| (number, "pending")));
        numbers.extend(state.actions_in(Backlog, after).take(count).map(|number| (number, "backlog")));
    }
    numbers.sort_unstable();
    numbers.truncate(count);
    numbers
}

fn describe(event: FileEvent) -> v1::Action {
    v1::Action {
        action: event.verb.name().to_owned(),
        username: event.username.to_string(),
        path: text::path(&event.path),
        timestamp: event.at_ms,
        ..Default::default()
    }
}
