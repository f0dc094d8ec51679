//! Moves users' home folders to another location (protocol section 15). This node takes on the moves that no node is
//! working on, and makes one attempt at each.

mod attempt;
mod clear;
mod copy;
mod home;
mod journal;
mod no_clobber;
mod pass;
mod removal;
mod stages;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_model::Username;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::services::Services;

/// The maximum number of concurrent moves on one node.
const MAX_CONCURRENT_MOVES: usize = 2;
const PAUSE: Duration = Duration::from_millis(100);

/// Starts due moves for the life of the node. Once `draining` is cancelled, the node leaves its moves to others.
pub(crate) async fn run(services: Arc<Services>, draining: CancellationToken) {
    let (cluster, mut attempts) = (&services.cluster, JoinSet::new());
    let (mut applied, mut running) = (cluster.applied(), HashMap::<Username, tokio::task::AbortHandle>::new());
    while applied.changed().await.is_ok() {
        while attempts.try_join_next().is_some() {}
        running.retain(|_, attempt| !attempt.is_finished());
        let lease = cluster.lease().filter(|lease| !lease.is_dead() && !draining.is_cancelled());
        let state = cluster.state();
        for (row, lease) in
            state.moves().filter(|row| state.move_is_due(row)).filter_map(|row| Some((row, lease.clone()?)))
        {
            if running.len() < MAX_CONCURRENT_MOVES && !running.contains_key(&row.username) {
                let attempt = attempt::run(Arc::clone(&services), lease, row.username.clone(), draining.child_token());
                running.insert(row.username.clone(), attempts.spawn(attempt));
            }
        }
        drop(state);
        tokio::time::sleep(PAUSE).await;
    }
}
