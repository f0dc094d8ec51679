//! Loads the actions of the backlog from the history, and makes this node their runner.

use std::sync::Arc;
use std::time::Duration;

use flotilla_archive::{History, Search};
use flotilla_model::command::{FilesCommand, MAX_BATCH, MAX_PENDING_ACTIONS};
use flotilla_model::{ActionSet, Epoch, NodeId, PendingAction, State};
use tokio::time::{Instant, sleep};

use crate::events::actions::Actions;
use crate::events::journal::{batch_budget, submit};

const IDLE_PAUSE: Duration = Duration::from_millis(200);
/// How long the backlog's oldest event may be missing from all archives before its action is given up. Newer actions
/// wait behind it meanwhile.
const MISSING_TIME: Duration = Duration::from_secs(60);

impl Actions {
    pub(super) async fn load_backlog(&self, history: &History) {
        let (cluster, mut missing_since) = (&*history.cluster, None);
        loop {
            let command = match (self.runner(cluster), cluster.state()) {
                (Some(runner), state) => load(history, &state, runner, &mut missing_since).await,
                _ => None,
            };
            match command {
                Some(command) => _ = submit(cluster, command).await,
                None => sleep(IDLE_PAUSE).await,
            }
            tokio::task::yield_now().await;
        }
    }
}

/// Returns the command that deals with the oldest actions of the backlog, once there is room for a batch.
async fn load(
    history: &History,
    state: &Arc<State>,
    runner: (NodeId, Epoch),
    missing_since: &mut Option<Instant>,
) -> Option<FilesCommand> {
    if state.pending_actions().len() + MAX_BATCH > MAX_PENDING_ACTIONS {
        *missing_since = None;
        return None;
    }
    let (mut loaded, mut missing, mut fits) = (Vec::new(), Vec::new(), batch_budget());
    let mut missing_through = 0;
    for number in Vec::from_iter(state.actions_in(ActionSet::Backlog, 0).take(MAX_BATCH)) {
        if number <= missing_through {
            missing.push(number);
            continue;
        }
        let page = history.search(state, Search::of(number..=number)).await;
        missing_through = page.missing.first().map_or(0, |gap| gap.last);
        match page.events.first().and_then(|event| event.file().cloned()) {
            Some(event) if fits(&event) => loaded.push(PendingAction { number, runner, event }),
            Some(_) => break,
            None => missing.push(number),
        }
    }
    if missing.is_empty() {
        *missing_since = None;
    } else if missing_since.get_or_insert_with(Instant::now).elapsed() >= MISSING_TIME {
        return Some(FilesCommand::GiveUp { actions: missing, reason: "no reachable archive has its event".into() });
    }
    (!loaded.is_empty()).then_some(FilesCommand::Load(loaded))
}
