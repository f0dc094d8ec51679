//! Process faults: kills, freezes and restarts.

use std::time::Duration;

use anyhow::Result;
use rand::RngExt;
use serde_json::{Value, json};

use super::Nemesis;
use crate::net::Place;
use crate::workload::ServedSession;

/// How long after a node's last lease renewal the leader may expire the lease: the 6 s lease, plus 2 % for clock drift,
/// plus a margin of 500 ms.
const EXPIRY: Duration = Duration::from_millis(6_620);
/// How long a node stays frozen after sessions on other nodes have replaced the frozen session. The old session's
/// client needs this time to send a request while the new sessions are active.
const OVERLAP: Duration = Duration::from_millis(350);
/// The longest time for which a node is frozen, which is three times the duration of a lease.
const MAX_PAUSE: Duration = Duration::from_secs(18);
const STOPS_WITHIN: Duration = Duration::from_secs(30);

impl Nemesis {
    pub(super) async fn kill(&mut self) -> Result<Option<Value>> {
        let leader = self.world.fleet.leader().await;
        let node = if self.random.random_bool(0.5) { leader } else { None }.unwrap_or_else(|| self.any_node());
        self.world.fleet.kill(node).await?;
        let killed_ns = self.world.recorder.now_ns();
        // Before the others elect, after that, or after the node's lease has run out.
        let ranges = [(0.05, 0.3), (0.5, 2.0), (7.0, 10.0)];
        let (from, to) = self.choose(&ranges)?;
        let down = self.seconds(from, to);
        self.world.pause_fault(down).await;
        self.world.fleet.begin(node).await?;
        let down_ms = down.as_millis() as u64;
        Ok(Some(json!({"node": node, "leader": Some(node) == leader, "down_ms": down_ms, "killed_ns": killed_ns})))
    }

    /// Kills and immediately restarts the leader. Records the downtime and the Raft term before and after, which show
    /// whether it was back within the election timeout. A term is missing if there was no leader to report.
    pub(super) async fn fast_restart(&mut self) -> Result<Option<Value>> {
        let fleet = std::sync::Arc::clone(&self.world.fleet);
        let Some(leader) = fleet.leader().await else { return Ok(None) };
        let term = self.term().await;
        let killed = tokio::time::Instant::now();
        fleet.kill(leader).await?;
        fleet.begin(leader).await?;
        let goes_on = || killed.elapsed() < STOPS_WITHIN && !self.world.faults_over();
        let mut every = tokio::time::interval(Duration::from_millis(5));
        while !fleet.hears_peers(leader).await && goes_on() {
            every.tick().await;
        }
        let down_ms = killed.elapsed().as_millis() as u64;
        let mut term_after = self.term().await;
        while term_after.is_none() && goes_on() {
            every.tick().await;
            term_after = self.term().await;
        }
        Ok(Some(json!({"node": leader, "down_ms": down_ms, "term": term, "term_after": term_after})))
    }

    /// Returns the highest term that any node reports.
    async fn term(&self) -> Option<u64> {
        let views = self.world.fleet.places().map(|node| self.world.fleet.view(node));
        futures::future::join_all(views).await.into_iter().flatten().map(|view| view.term).max()
    }

    pub(super) async fn kill_all(&mut self) -> Result<Option<Value>> {
        for node in self.world.fleet.places() {
            self.world.fleet.kill(node).await?;
        }
        for node in self.world.fleet.places() {
            self.world.fleet.begin(node).await?;
        }
        Ok(Some(json!({})))
    }

    /// Freezes one node, which is the leader half of the time. Sometimes freezes all but one, which removes the quorum.
    pub(super) async fn pause(&mut self) -> Result<Option<Value>> {
        let fleet = std::sync::Arc::clone(&self.world.fleet);
        let leader = fleet.leader().await;
        let node = if self.random.random_bool(0.5) { leader } else { None }.unwrap_or_else(|| self.any_node());
        let all_but_one = self.random.random_ratio(1, 5);
        let nodes: Vec<Place> = fleet.places().filter(|other| (*other == node) != all_but_one).collect();
        let ranges = [(0.1, 1.0), (1.0, 6.0), (6.0, MAX_PAUSE.as_secs_f64())];
        let (from, to) = self.choose(&ranges)?;
        let time = self.seconds(from, to);
        for node in &nodes {
            fleet.freeze(*node).await?;
        }
        self.world.pause_fault(time).await;
        for node in &nodes {
            fleet.thaw(*node).await?;
        }
        let leads = leader.is_some_and(|leader| nodes.contains(&leader));
        Ok(Some(json!({"nodes": nodes, "leader": leads, "paused_ms": time.as_millis() as u64})))
    }

    /// Freezes a node that serves a user with a low session limit. The client keeps sending, so a request waits in the
    /// node's socket.
    ///
    /// The node is thawed once its lease has expired and a new session of that user works on another node. A freeze
    /// that ends earlier does not count towards the run's required coverage.
    pub(super) async fn pause_holder(&mut self) -> Result<Option<Value>> {
        let mut held = self.world.sessions();
        // Prefer users with one slot, because any takeover then fills all their slots.
        let one_slot = |session: &ServedSession| matches!(session.user.as_str(), "w2-1" | "w5");
        let any = held.iter().any(one_slot);
        held.retain(|session| if any { one_slot(session) } else { session.user == "w2-2" });
        if held.is_empty() {
            return Ok(None);
        }
        let victim = held.swap_remove(self.random.random_range(0..held.len()));
        let began_ns = self.world.recorder.now_ns();
        self.world.fleet.freeze(victim.node).await?;
        let began = tokio::time::Instant::now();
        let mut every = tokio::time::interval(Duration::from_millis(50));
        let slots = if victim.user == "w2-2" { 2 } else { 1 };
        // The time since which sessions on other nodes have filled all slots, including the freed one.
        let mut full: Option<tokio::time::Instant> = None;
        let mut takeover = false;
        while began.elapsed() < MAX_PAUSE && !self.world.faults_over() {
            every.tick().await;
            let others = self.world.sessions();
            let others = others.iter().filter(|other| other.user == victim.user && other.node != victim.node);
            let since: Vec<u64> = others.map(|other| other.since_ns).collect();
            let is_full = since.len() >= slots && since.iter().any(|since| *since > began_ns);
            full = is_full.then(|| full.unwrap_or_else(tokio::time::Instant::now));
            takeover |= since.iter().any(|since| *since > began_ns);
            if full.is_some_and(|full| full.elapsed() > OVERLAP) && began.elapsed() > EXPIRY {
                break;
            }
        }
        let still_waiting = self.world.sessions().iter().any(|session| session.since_ns == victim.since_ns);
        self.world.fleet.thaw(victim.node).await?;
        let counts = takeover && still_waiting && began.elapsed() > EXPIRY;
        let all_taken = counts && full.is_some_and(|full| full.elapsed() > OVERLAP);
        Ok(Some(json!({
            "node": victim.node, "user": victim.user, "paused_ms": began.elapsed().as_millis() as u64,
            "another_served_and_a_request_waited": counts, "others_had_all_slots": all_taken,
        })))
    }

    pub(super) async fn rolling(&mut self) -> Result<Option<Value>> {
        for node in self.world.fleet.places() {
            self.world.fleet.stop(node, STOPS_WITHIN).await?;
            self.world.fleet.begin(node).await?;
            let end = tokio::time::Instant::now() + STOPS_WITHIN;
            while !self.world.fleet.is_ready(node).await && tokio::time::Instant::now() < end {
                self.world.pause_fault(Duration::from_millis(100)).await;
                if self.world.faults_over() {
                    return Ok(Some(json!({"until": node})));
                }
            }
        }
        Ok(Some(json!({})))
    }
}
