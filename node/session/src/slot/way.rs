//! Sessions in the way of a login: no ghost keeps a user out (`docs/protocol.md` 2.5).

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_cluster::lease::TTL_MS;
use flotilla_cluster::{Cluster, ProbeAnswer};
use flotilla_model::{NodeId, Refusal, SessionId, SlotHolder, State, Username};
use futures::{StreamExt, TryStreamExt};
use tokio::time::{Instant, timeout, timeout_at};

use crate::text::utc;

/// A silent client has 2 s to answer; a node that says nothing in this time counts as not answering.
const PROBE_DEADLINE: Duration = Duration::from_millis(2_500);
/// Sessions of one question: a node answers for no more.
const ASKED_AT_ONCE: usize = 64;
/// Questions to one node that wait for their answers.
const QUESTIONS: usize = 8;
/// A node out of reach is asked again this often: it may have come back.
const ASK_AGAIN: Duration = Duration::from_secs(1);
/// A node whose last renewal is this old may be dying, whatever it answers.
const MISSED_RENEWAL_MS: u64 = TTL_MS / 2;
/// Sessions that a refusal names.
const DESCRIBED: usize = 3;

/// Asks the nodes of all sessions in the way, but for the asker's own, and waits for those that are ending or whose node may be dead as
/// long as their slots would do. Whether there is room then.
pub(super) async fn clear(cluster: &dyn Cluster, username: &Username, own: Option<SessionId>, until: Instant) -> bool {
    loop {
        let sessions = in_the_way(&cluster.state(), username, own);
        let ending = tokio::select! {
            biased;
            () = room(cluster, username) => return true,
            ending = timeout_at(until, ending(cluster, sessions)) => ending.unwrap_or_default(),
        };
        if !would_do(&cluster.state(), username, &ending) {
            return false;
        }
        let ask_again = (Instant::now() + ASK_AGAIN).min(until);
        if timeout_at(ask_again, room(cluster, username)).await.is_ok() {
            return true;
        }
        if Instant::now() >= until {
            return false;
        }
    }
}

fn in_the_way(state: &State, username: &Username, own: Option<SessionId>) -> Vec<SessionId> {
    state.user_sessions(username).map(|row| row.id).filter(|id| Some(*id) != own).collect()
}

/// Returns when a slot is free, as far as this node knows.
async fn room(cluster: &dyn Cluster, username: &Username) {
    let mut applied = cluster.applied();
    loop {
        applied.borrow_and_update();
        if has_room(&cluster.state(), username, 0) || applied.changed().await.is_err() {
            return;
        }
    }
}

/// Whether there is a free slot once so many more have come back. Without a user, or a limit, the next attempt tells.
fn has_room(state: &State, username: &Username, more: u32) -> bool {
    let limit = state.user(username).map_or(0, |user| user.max_sessions);
    limit == 0 || state.slots_in_use(username).saturating_sub(more) < limit
}

fn would_do(state: &State, username: &Username, ending: &[SessionId]) -> bool {
    let slots = ending.iter().filter_map(|id| state.live_session(*id)).map(|row| row.slots).sum();
    has_room(state, username, slots)
}

/// The sessions that are not known to live: closing, found dead, or on a node that does not answer.
pub(crate) async fn ending(cluster: &dyn Cluster, sessions: Vec<SessionId>) -> Vec<SessionId> {
    let mut by_node: BTreeMap<NodeId, Vec<SessionId>> = BTreeMap::new();
    for id in sessions {
        by_node.entry(id.node).or_default().push(id);
    }
    let asked = by_node.into_iter().map(|(node, sessions)| ask_node(cluster, node, sessions));
    futures::future::join_all(asked).await.into_iter().flatten().collect()
}

/// All of them if the node leaves one question unanswered.
async fn ask_node(cluster: &dyn Cluster, node: NodeId, sessions: Vec<SessionId>) -> Vec<SessionId> {
    let questions = futures::stream::iter(sessions.chunks(ASKED_AT_ONCE).map(<[SessionId]>::to_vec));
    let answers = questions.map(|part| async move { not_alive(cluster, node, part).await.ok_or(()) });
    let ending: Result<Vec<Vec<SessionId>>, ()> = answers.buffered(QUESTIONS).try_collect().await;
    ending.map_or(sessions, |parts| parts.concat())
}

/// `None`: the node does not answer, or may be dying.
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

/// Node, address and start of the sessions in the way, as many as a client is shown.
pub(super) fn describe(cluster: &dyn Cluster, refusal: &Refusal) -> String {
    let Refusal::SessionLimitReached { username, holders, .. } = refusal else { return String::new() };
    let state = cluster.state();
    // While the asker waited, others may have taken the slots of those whom the refusal names.
    let holders = if has_room(&state, username, 0) { holders.clone() } else { state.slot_holders(username) };
    let one = |holder: &SlotHolder| {
        let node = holder.session.node;
        let name = state.node(node).map_or_else(|| format!("node {node}"), |row| row.name.clone());
        format!("on {name} from {} since {}", holder.remote, utc(holder.opened_wall.0))
    };
    holders.iter().take(DESCRIBED).map(one).collect::<Vec<_>>().join("; ")
}
