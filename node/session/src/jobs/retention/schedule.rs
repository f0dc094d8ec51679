//! Decides when this node starts a retention run (protocol rule 20.3).

use std::sync::Arc;
use std::time::Duration;

use flotilla_cluster::Lease;
use flotilla_model::RetentionStage::{Finished, Open};
use flotilla_model::{RetentionCounts, RetentionRun, State, User, Username};
use sha2::{Digest, Sha256};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep, timeout};

use super::run;
use super::walk::{Mode, Walk};
use crate::Core;
use crate::jobs::runner::{self, Job};

/// The number of users that a node works on at once, by schedule and again for open runs.
const MAX_CONCURRENT_USERS: usize = 8;
/// The number of user records that are read before other tasks get a turn.
const USERS_PER_SLICE: usize = 1_024;
/// The latest start of the first pass, so that a node which restarts often still makes passes.
const FIRST_PASS: Duration = Duration::from_mins(5);
/// The time after which a search for expired files is left to a run, which operators can see and end.
const PROBE_TIMEOUT: Duration = Duration::from_mins(10);
const COUNT_INTERVAL: Duration = Duration::from_secs(30);

/// Takes open runs, and looks for expired files once per `interval`, unless that is zero. It never returns.
pub(crate) async fn run_all(core: &Arc<Core>, interval: Duration) {
    tokio::join!(runner::run::<OpenRuns>(core), make_passes(core, interval), count_paused(core));
}

/// Publishes the number of users whose retention is paused. Every node counts all users.
async fn count_paused(core: &Core) {
    loop {
        let (state, mut paused) = (core.services.cluster.state(), 0_u32);
        for (seen, user) in state.users_after(None).enumerate() {
            paused += u32::from(user.retention_pause().is_some());
            if (seen + 1).is_multiple_of(USERS_PER_SLICE) {
                tokio::task::yield_now().await;
            }
        }
        drop(state);
        metrics::gauge!("flotilla_retention_paused_users").set(paused);
        sleep(COUNT_INTERVAL).await;
    }
}

/// The runs that an admin has requested, or whose runner is gone.
struct OpenRuns;

impl Job for OpenRuns {
    type Work = Username;
    const MAX_CONCURRENT: usize = MAX_CONCURRENT_USERS;

    fn unclaimed(state: &State) -> impl Iterator<Item = Username> {
        let waiting = state.open_retention_runs().filter(|run| state.retention_runner(run).is_none());
        waiting.map(|run| run.username.clone()).filter(|username| !state.move_stops_retention(username))
    }

    async fn attempt(core: Arc<Core>, _: Arc<Lease>, username: Username) {
        let Some(user) = core.services.cluster.state().user(&username).cloned() else { return };
        run::attempt(core, user, RetentionRun::TAKE).await;
    }
}

async fn make_passes(core: &Arc<Core>, interval: Duration) {
    if interval.is_zero() {
        return;
    }
    let (mut ticks, mut tasks) = (interval_at(Instant::now() + interval.min(FIRST_PASS), interval), JoinSet::new());
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        if core.services.cluster.state().removals_are_stopped() {
            continue;
        }

        let mut after = None;
        while let Some(users) = next_slice(core, &mut after) {
            for user in users {
                if tasks.len() == MAX_CONCURRENT_USERS {
                    tasks.join_next().await;
                }
                tasks.spawn(probe(Arc::clone(core), user));
            }
            tokio::task::yield_now().await;
        }
    }
}

/// Advances the cursor by one slice of users, and returns those that this node must look at.
fn next_slice(core: &Core, after: &mut Option<Username>) -> Option<Vec<Arc<User>>> {
    let (state, node) = (core.services.cluster.state(), core.services.cluster.node());
    let slice = Vec::from_iter(state.users_after(after.as_ref()).take(USERS_PER_SLICE));
    *after = Some(slice.last()?.username.clone());
    let nodes = Vec::from_iter(state.nodes().filter(|row| row.alive).map(|row| row.id));
    let position = nodes.iter().position(|id| *id == node)?;
    let is_ours = |user: &User| {
        let digest = Sha256::digest(user.username.as_str());
        usize::from(u16::from_be_bytes([digest[0], digest[1]])) % nodes.len() == position
    };
    Some(
        slice
            .into_iter()
            .filter(|user| user.has_retention() && is_ours(user) && is_idle(&state, user))
            .cloned()
            .collect(),
    )
}

fn is_idle(state: &State, user: &User) -> bool {
    state.retention_run(Open, &user.username).is_none() && !state.move_stops_retention(&user.username)
}

/// Starts a run if there is something to remove, or if a problem has come or gone. Otherwise nothing enters the log.
async fn probe(core: Arc<Core>, user: Arc<User>) {
    let mut walk = Walk::new(&core.services, &user, Mode::Probe);
    let is_late = timeout(PROBE_TIMEOUT, walk.run()).await.is_err();
    let found = walk.found;
    let last = core.services.cluster.state().retention_run(Finished, &user.username).cloned();
    let has_failed = last.is_some_and(|run| !run.error.is_empty());
    if is_late || found.counts != RetentionCounts::default() || found.problem.is_some() != has_failed {
        run::attempt(core, user, RetentionRun::START).await;
    }
}
