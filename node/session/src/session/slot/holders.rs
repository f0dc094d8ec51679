//! Checks whether the sessions that use up a user's session limit are alive, so that dead ones cannot lock the user out
//! (protocol rule 2.5).

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_auth::utc;
use flotilla_cluster::lease::TTL_MS;
use flotilla_cluster::{Cluster, ProbeAnswer};
use flotilla_model::{NodeId, Refusal, SessionId, SlotHolder, State, Username};
use futures::{StreamExt, TryStreamExt};
use tokio::time::{Instant, timeout, timeout_at};

/// The time in which a node must report whether its sessions are alive. It includes the 2 s for which that node waits
/// for a silent client.
const PROBE_DEADLINE: Duration = Duration::from_millis(2_500);
/// The maximum number of sessions in one liveness request to a node. The node would ignore any more.
const MAX_SESSIONS_PER_PROBE: usize = 64;
/// The maximum number of probes in flight to one node.
const MAX_CONCURRENT_PROBES: usize = 8;
/// The interval between probes of an unreachable node, which may come back.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// The wait before the second look at sessions that seem alive. Their client may have just left, with its close still
/// in a balancer or on the network.
const SECOND_LOOK: Duration = Duration::from_millis(200);
/// The age of a node's last lease renewal beyond which its sessions count as possibly dead, even if it reports them
/// alive.
const MISSED_RENEWAL_MS: u64 = TTL_MS / 2;
/// The maximum number of sessions that a refusal names.
const MAX_DESCRIBED_HOLDERS: usize = 3;

/// Checks whether the user's sessions, except `own`, are alive. Returns whether the user drops below the session limit
/// before the deadline `until`.
///
/// Waits for sessions that are ending or whose node may be dead. Returns `false` after a second look if the user would
/// still be at the limit without those sessions.
pub(super) async fn probe_and_wait(
    cluster: &dyn Cluster,
    username: &Username,
    own: Option<SessionId>,
    until: Instant,
) -> bool {
    let mut has_looked = false;
    loop {
        let sessions = other_sessions(&cluster.state(), username, own);
        let ending = tokio::select! {
            biased;
            () = wait_for_free_slot(cluster, username) => return true,
            ending = timeout_at(until, ending_sessions(cluster, sessions)) => ending.unwrap_or_default(),
        };
        let pause = match would_free_slot(&cluster.state(), username, &ending) {
            true => PROBE_INTERVAL,
            false if std::mem::replace(&mut has_looked, true) => return false,
            false => SECOND_LOOK,
        };
        let ask_again = (Instant::now() + pause).min(until);
        if timeout_at(ask_again, wait_for_free_slot(cluster, username)).await.is_ok() {
            return true;
        }
        if Instant::now() >= until {
            return false;
        }
    }
}

fn other_sessions(state: &State, username: &Username, own: Option<SessionId>) -> Vec<SessionId> {
    state.user_sessions(username).map(|row| row.id).filter(|id| Some(*id) != own).collect()
}

/// Waits until the local state shows the user below the session limit.
async fn wait_for_free_slot(cluster: &dyn Cluster, username: &Username) {
    let mut applied = cluster.applied();
    loop {
        applied.borrow_and_update();
        if has_free_slot(&cluster.state(), username, 0) || applied.changed().await.is_err() {
            return;
        }
    }
}

/// Returns whether the user would be below the session limit if `more` units of it were released. Also returns `true`
/// if the user is missing or unlimited, so that the caller retries.
fn has_free_slot(state: &State, username: &Username, more: u32) -> bool {
    let limit = state.user(username).map_or(0, |user| user.max_sessions);
    limit == 0 || state.slots_in_use(username).saturating_sub(more) < limit
}

fn would_free_slot(state: &State, username: &Username, ending: &[SessionId]) -> bool {
    let slots = ending.iter().filter_map(|id| state.live_session(*id)).map(|row| row.slots).sum();
    has_free_slot(state, username, slots)
}

/// Returns the sessions that are closing, found dead, or on a node that does not answer.
pub(crate) async fn ending_sessions(cluster: &dyn Cluster, sessions: Vec<SessionId>) -> Vec<SessionId> {
    let mut by_node: BTreeMap<NodeId, Vec<SessionId>> = BTreeMap::new();
    for id in sessions {
        by_node.entry(id.node).or_default().push(id);
    }
    let asked = by_node.into_iter().map(|(node, sessions)| probe_node(cluster, node, sessions));
    futures::future::join_all(asked).await.into_iter().flatten().collect()
}

/// Returns one node's sessions that are not known to be alive. That is all of them if any probe goes unanswered.
async fn probe_node(cluster: &dyn Cluster, node: NodeId, sessions: Vec<SessionId>) -> Vec<SessionId> {
    let questions = futures::stream::iter(sessions.chunks(MAX_SESSIONS_PER_PROBE).map(<[SessionId]>::to_vec));
    let answers = questions.map(|part| async move { not_alive(cluster, node, part).await.ok_or(()) });
    let ending: Result<Vec<Vec<SessionId>>, ()> = answers.buffered(MAX_CONCURRENT_PROBES).try_collect().await;
    ending.map_or(sessions, |parts| parts.concat())
}

/// Sends `node` one liveness request for `sessions`, and returns those that are not alive. Returns `None` if the node
/// does not answer, or has missed a lease renewal.
async fn not_alive(cluster: &dyn Cluster, node: NodeId, sessions: Vec<SessionId>) -> Option<Vec<SessionId>> {
    let answers = timeout(PROBE_DEADLINE, cluster.probe(node, sessions.clone())).await.ok().flatten();
    let answers = answers.filter(|_| node == cluster.node() || !missed_renewal(&cluster.state(), node))?;
    let answers = answers.into_iter().chain(std::iter::repeat(ProbeAnswer::Closing));
    Some(
        sessions
            .into_iter()
            .zip(answers)
            .filter(|(_, answer)| *answer != ProbeAnswer::Alive)
            .map(|(id, _)| id)
            .collect(),
    )
}

fn missed_renewal(state: &State, node: NodeId) -> bool {
    state.node(node).is_none_or(|row| state.time().0.saturating_sub(row.renewed_at.0) > MISSED_RENEWAL_MS)
}

/// Describes up to [`MAX_DESCRIBED_HOLDERS`] of the sessions that use up the user's limit, each by node, address and
/// start time.
pub(super) fn describe(cluster: &dyn Cluster, refusal: &Refusal) -> String {
    let Refusal::SessionLimitReached { username, holders, .. } = refusal else { return String::new() };
    let state = cluster.state();
    // During the wait, other sessions may have replaced the holders that the refusal names.
    let holders = if has_free_slot(&state, username, 0) { holders.clone() } else { state.slot_holders(username) };
    let one = |holder: &SlotHolder| {
        let node = holder.session.node;
        let name = state.node(node).map_or_else(|| format!("node {node}"), |row| row.name.clone());
        format!("on {name} from {} since {}", holder.remote, utc::display(holder.opened_wall.0))
    };
    holders.iter().take(MAX_DESCRIBED_HOLDERS).map(one).collect::<Vec<_>>().join("; ")
}
