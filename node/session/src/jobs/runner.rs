//! Takes on the work that no living node has.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;

use flotilla_cluster::Lease;
use flotilla_model::State;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};

use crate::Core;

/// The least time between two looks at the state.
const PAUSE: Duration = Duration::from_millis(100);
/// The further wait for a change of the state. A failed attempt is repeated after it.
const TICK: Duration = Duration::from_millis(400);

/// A kind of work that the state lists. Every node may try a piece, and the log gives it to one.
pub(super) trait Job {
    /// Names one piece of work.
    type Work: Clone + Eq + Hash + Send;
    /// The most attempts that a node makes at once.
    const MAX_CONCURRENT: usize;

    /// Returns the work that is due and that no living epoch has.
    fn unclaimed(state: &State) -> impl Iterator<Item = Self::Work>;

    /// Claims the work in the log, and does it if this node gets it.
    fn attempt(core: Arc<Core>, lease: Arc<Lease>, work: Self::Work) -> impl Future<Output = ()> + Send + 'static;
}

/// Runs a job's attempts until the future is dropped. A node that drains or has no lease begins none.
pub(super) async fn run<J: Job>(core: &Arc<Core>) {
    let (cluster, mut attempts) = (&core.services.cluster, JoinSet::new());
    let (mut applied, mut running) = (cluster.applied(), HashMap::<J::Work, AbortHandle>::new());
    loop {
        while attempts.try_join_next().is_some() {}
        running.retain(|_, attempt| !attempt.is_finished());
        if let Some(lease) = cluster.lease().filter(|lease| !lease.is_dead() && !core.is_draining()) {
            for work in J::unclaimed(&cluster.state()) {
                if running.len() == J::MAX_CONCURRENT {
                    break;
                }
                let start = || attempts.spawn(J::attempt(Arc::clone(core), Arc::clone(&lease), work.clone()));
                running.entry(work.clone()).or_insert_with(start);
            }
        }
        sleep(PAUSE).await;
        let _ = timeout(TICK, applied.changed()).await;
    }
}
