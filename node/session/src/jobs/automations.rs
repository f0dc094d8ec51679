//! Runs automations (protocol section 23). Each lane of an automation has one runner in the cluster.

mod calls;
mod clock;
pub mod deadline;
mod delivery;
pub mod digest;
mod files;
mod mail;
mod queue;
mod run;
pub mod thresholds;

use std::sync::Arc;

use flotilla_cluster::Lease;
use flotilla_model::{AutomationId, AutomationSpec, JobState, Lane, State};

use self::run::Run;
use super::runner::Job;
use crate::{Core, RequestSource};

pub(super) struct Lanes;

impl Job for Lanes {
    type Work = (AutomationId, Lane);
    /// No lane waits for another. The number of automations is the bound.
    const MAX_CONCURRENT: usize = usize::MAX;

    fn unclaimed(state: &State) -> impl Iterator<Item = Self::Work> {
        state.records_after::<AutomationSpec>(None).filter(|row| !row.spec.is_disabled).flat_map(move |row| {
            let (id, is_timed) = (row.id(), row.spec.trigger.is_timed());
            Lane::ALL.into_iter().filter_map(move |lane| {
                let has_work = if lane == Lane::Clock { is_timed } else { has_jobs(state, &id, lane) };
                let is_free =
                    || state.lane(row, lane).runner.is_none_or(|(node, epoch)| !state.epoch_alive(node, epoch));
                (has_work && is_free()).then(|| (id.clone(), lane))
            })
        })
    }

    async fn attempt(core: Arc<Core>, lease: Arc<Lease>, (id, lane): Self::Work) {
        let Some(run) = Run::claim(core, lease, id, lane).await else { return };
        match lane {
            Lane::Files => RequestSource::Automation.scope(Box::pin(queue::work(&run, &files::Files::new(&run)))).await,
            Lane::Call => Box::pin(queue::work(&run, &calls::Calls)).await,
            Lane::Mail => Box::pin(mail::work(&run)).await,
            Lane::Clock => Box::pin(clock::work(&run)).await,
            Lane::Removed => {}
        }
        run.release().await;
    }
}

fn has_jobs(state: &State, id: &AutomationId, lane: Lane) -> bool {
    state.jobs(id, lane, JobState::Owed).next().is_some()
}
