//! Makes the hook calls that no client waits for (protocol section 12).

mod backlog;
mod calls;

use std::sync::Arc;

use flotilla_cluster::Lease;
use flotilla_model::State;
use flotilla_model::command::{FilesCommand, MAX_BATCH};

use super::runner::{self, Job};
use crate::Core;
use crate::events::journal::submit;

pub(super) async fn run(core: &Arc<Core>) {
    let Some(actions) = &core.services.config.actions else { return };
    let history = core.services.history();
    tokio::join!(runner::run::<Adoption>(core), actions.run_calls(&history), actions.load_backlog(&history));
}

/// Makes this node the runner of a call whose epoch has ended.
struct Adoption;

impl Job for Adoption {
    type Work = u64;
    const MAX_CONCURRENT: usize = MAX_BATCH;

    fn unclaimed(state: &State) -> impl Iterator<Item = u64> {
        let orphans = state.pending_actions().filter(|pending| !state.epoch_alive(pending.runner.0, pending.runner.1));
        orphans.map(|pending| pending.number)
    }

    async fn attempt(core: Arc<Core>, lease: Arc<Lease>, action: u64) {
        submit(&*core.services.cluster, FilesCommand::Adopt { action, runner: (lease.node(), lease.epoch()) }).await;
    }
}
