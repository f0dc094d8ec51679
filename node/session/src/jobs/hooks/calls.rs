//! Calls the hook for this node's pending actions, and logs each outcome.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use flotilla_archive::History;
use flotilla_cluster::report::HookFailure;
use flotilla_cluster::{Clock, Cluster, SystemClock};
use flotilla_model::command::{FilesCommand, MAX_BATCH};
use flotilla_model::{AutomationSpec, FileVerb, PendingAction};
use tokio::time::{sleep, timeout};

use crate::events::actions::{ActionId, Actions, HookCall, HookError, move_target, record};
use crate::events::journal::submit;

/// The least time between two looks at the pending actions. Each pending action adds [`PAUSE_PER_ACTION`].
const PAUSE: Duration = Duration::from_millis(20);
const PAUSE_PER_ACTION: Duration = Duration::from_micros(20);
/// The most time between two looks.
const TICK: Duration = Duration::from_millis(500);
/// The length to which a hook's error is cut for the node's report.
const MAX_ERROR_CHARS: usize = 1_000;

impl Actions {
    pub(super) async fn run_calls(self: &Arc<Self>, history: &History) {
        let cluster = &history.cluster;
        let mut applied = cluster.applied();
        loop {
            let count = self.follow_state(&**cluster);
            self.start_due(history);
            sleep(PAUSE + PAUSE_PER_ACTION * count as u32).await;
            let _ = timeout(TICK, applied.changed()).await;
        }
    }

    /// Gives the schedule this node's actions, and returns the number of pending actions in the cluster.
    fn follow_state(&self, cluster: &dyn Cluster) -> usize {
        let (runner, mut schedule) = (self.runner(cluster), self.schedule.lock());
        // Read the state under the lock, because an action leaves the schedule only after the state shows it as done.
        let (state, now) = (cluster.state(), SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default());
        let own = state.pending_actions().filter(|pending| Some(pending.runner) == runner);
        schedule.update(
            own.map(|pending| (pending.number, now.saturating_sub(Duration::from_millis(pending.event.at_ms)))),
        );
        state.pending_actions().len()
    }

    fn start_due(self: &Arc<Self>, history: &History) {
        let cluster = &history.cluster;
        let mut schedule = self.schedule.lock();
        let (Some(runner), state) = (self.runner(&**cluster), cluster.state()) else { return };
        while let Some(number) = schedule.start() {
            match state.pending_action(number).filter(|pending| pending.runner == runner) {
                Some(pending) => _ = tokio::spawn(Arc::clone(self).attempt(history.clone(), Arc::clone(pending))),
                None => schedule.finish(number, &[number]),
            }
        }
    }

    async fn attempt(self: Arc<Self>, history: History, pending: Arc<PendingAction>) {
        let cluster = Arc::clone(&history.cluster);
        let (number, event, action) = (pending.number, &pending.event, pending.event.verb.name());
        let id = ActionId { hook_id: cluster.state().hook_id(number), event_number: number };

        // Only the history has the target of an automation's move.
        let is_move = event.verb == FileVerb::Delete && event.protocol().name == AutomationSpec::PROTOCOL;
        let recorded = if is_move { history.get(&cluster.state(), number).await } else { None };
        let moved_to = recorded.as_ref().map_or(&[][..], |recorded| move_target(&recorded.details));

        let call = HookCall { id: Some(id), moved_to, ..HookCall::new(action, event) };
        let outcome = self.hook.run(&call).await;
        let settled = match &outcome {
            Ok(()) | Err(HookError::Failed(_)) => {
                self.schedule.lock().answered();
                vec![number]
            }
            Err(error) => {
                metrics::counter!("flotilla_action_retries_total").increment(1);
                tracing::warn!(sender = "action", action, id = id.hook_id, %error, "the hook did not take a call");

                let mut schedule = self.schedule.lock();
                let given_up = schedule.failed(number);
                if let HookError::Busy { pause, .. } = error {
                    schedule.pause(*pause);
                }
                given_up
            }
        };
        let outcome = outcome.map_err(|error| error.to_string());
        *self.last_failure.lock() = outcome.as_ref().err().map(|error| HookFailure {
            at: SystemClock.wall().0,
            error: error.chars().take(MAX_ERROR_CHARS).collect(),
        });
        for numbers in settled.chunks(MAX_BATCH) {
            settle(&*cluster, numbers, &outcome).await;
        }
        self.schedule.lock().finish(number, &settled);
        self.start_due(&history);
    }
}

/// Logs that pending actions are done or given up.
async fn settle(cluster: &dyn Cluster, numbers: &[u64], outcome: &Result<(), String>) {
    let state = cluster.state();
    for pending in numbers.iter().filter_map(|number| state.pending_action(*number)) {
        record(pending.event.verb.name(), &pending.event, outcome.clone());
    }
    if let Err(reason) = outcome.clone() {
        submit(cluster, FilesCommand::GiveUp { actions: numbers.to_vec(), reason }).await;
        return;
    }
    for &action in numbers {
        submit(cluster, FilesCommand::Done { action }).await;
    }
}
