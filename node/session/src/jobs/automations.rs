//! Runs automations (protocol section 23). Each queue of an automation has one runner in the cluster.

mod calls;
mod clock;
pub mod deadline;
mod delivery;
pub mod digest;
pub mod evidence;
pub mod existing;
mod files;
mod mail;
mod order;
mod queue;
mod run;
mod setbacks;
pub mod thresholds;
mod user_folder;

use std::sync::Arc;

use flotilla_cluster::Lease;
use flotilla_model::{AutomationId, AutomationSpec, JobState, Queue, State};

use self::run::Run;
use super::runner::Job;
use crate::{Core, RequestSource};

pub(super) struct Queues;

impl Job for Queues {
    type Work = (AutomationId, Queue);
    /// No queue waits for another. The number of automations is the bound.
    const MAX_CONCURRENT: usize = usize::MAX;

    fn unclaimed(state: &State) -> impl Iterator<Item = Self::Work> {
        state.records_after::<AutomationSpec>(None).filter(|row| !row.spec.is_disabled).flat_map(move |row| {
            let (id, is_timed) = (row.id(), row.spec.trigger.is_timed());
            Queue::ALL.into_iter().filter_map(move |queue| {
                let has_work = if queue == Queue::Clock { is_timed } else { has_jobs(state, &id, queue) };
                let is_free =
                    || state.queue(row, queue).runner.is_none_or(|(node, epoch)| !state.epoch_alive(node, epoch));
                (has_work && is_free()).then(|| (id.clone(), queue))
            })
        })
    }

    async fn attempt(core: Arc<Core>, lease: Arc<Lease>, (id, queue): Self::Work) {
        let Some(run) = Run::claim(core, lease, id, queue).await else { return };
        match queue {
            Queue::Files => {
                RequestSource::Automation.scope(Box::pin(queue::work(&run, &files::Files::default()))).await
            }
            Queue::Call => Box::pin(queue::work(&run, &calls::Calls)).await,
            Queue::Mail => Box::pin(mail::work(&run)).await,
            Queue::Clock => Box::pin(clock::work(&run)).await,
            Queue::Removed => {}
        }
        run.release().await;
    }
}

fn has_jobs(state: &State, id: &AutomationId, queue: Queue) -> bool {
    state.jobs(id, queue, JobState::Pending).next().is_some()
}
