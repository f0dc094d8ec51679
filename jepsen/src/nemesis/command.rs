//! Faults caused by operator commands: leadership transfers, drains and machine replacements.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use rand::RngExt;
use serde_json::{Value, json};

use super::Nemesis;
use crate::cluster::{ProcessState, SHUTDOWN_REQUESTED};
use crate::net::Place;

const ENDS_WITHIN: Duration = Duration::from_secs(30);
/// How long a removed node keeps running after the reply to its removal.
const LINGER_TIME: Duration = Duration::from_secs(2);
/// The text that `cluster remove` prints if it did not wait for the node's lease to end.
const LEASE_RUNS: &str = "until its lease is over";
/// How long a failed command is retried. This covers a partition of ten seconds and the election after it.
const COMMAND_WITHIN: Duration = Duration::from_secs(45);

impl Nemesis {
    /// Transfers Raft leadership, either to a random node or to the most up-to-date node. Returns `None` if the command
    /// fails, because no fault was then injected.
    pub(super) async fn transfer(&mut self) -> Result<Option<Value>> {
        let (asked, to) = (self.any_node(), self.any_node());
        let id = self.world.fleet.id_of(to).to_string();
        let named = self.random.random_bool(0.5);
        let arguments: &[&str] = if named { &["cluster", "transfer", &id] } else { &["cluster", "transfer"] };
        match self.world.fleet.command(asked, arguments).await {
            Ok(text) => Ok(Some(json!({"asked": asked, "to": named.then_some(to), "said": text}))),
            Err(_) => Ok(None),
        }
    }

    /// Drains a node and restarts it. Falls back to SIGTERM if the command fails.
    pub(super) async fn drain(&mut self) -> Result<Option<Value>> {
        let fleet = std::sync::Arc::clone(&self.world.fleet);
        let (node, asked) = (self.target().await, self.any_node());
        fleet.may_end(node, SHUTDOWN_REQUESTED, None).await;
        let drained = fleet.command(asked, &["cluster", "drain", &fleet.id_of(node).to_string()]).await;
        match &drained {
            Ok(_) => fleet.await_end(node, ENDS_WITHIN).await?,
            Err(_) => fleet.stop(node, ENDS_WITHIN).await?,
        }
        let down = self.seconds(0.1, 3.0);
        self.world.pause_fault(down).await;
        fleet.begin(node).await?;
        Ok(Some(json!({"node": node, "asked": asked, "by_command": drained.is_ok()})))
    }

    /// Removes a lost or running machine, and joins a new one with a new id.
    pub(super) async fn replace(&mut self) -> Result<Option<Value>> {
        let fleet = std::sync::Arc::clone(&self.world.fleet);
        let node = self.target().await;
        let lost = self.random.random_bool(0.5);
        if lost {
            fleet.kill(node).await?;
        }
        let mut what = self.replace_machine(node).await?;
        what["lost"] = json!(lost);
        Ok(Some(what))
    }

    /// Shrinks the cluster from five machines to three, or from three to two, and later joins as many new ones.
    pub(super) async fn resize(&mut self) -> Result<Option<Value>> {
        let fleet = std::sync::Arc::clone(&self.world.fleet);
        let max = if fleet.size() < 5 { 1 } else { 2 };
        let first = self.target().await;
        let places = (0..max).map(|further| (first - 1 + further) % fleet.size() + 1);
        let mut removed = Vec::new();
        for node in places {
            removed.push(self.remove_machine(node).await?);
        }
        let time = self.seconds(2.0, 10.0);
        self.world.pause_fault(time).await;
        let voters = self.voters().await;
        for one in &mut removed {
            let node = one["node"].as_u64().context("it was just removed")? as Place;
            one["new"] = json!(self.join_machine(node).await?);
        }
        Ok(Some(json!({"removed": removed, "voters_between": voters})))
    }

    /// Removes the node, and lets a new machine join in its place.
    pub(super) async fn replace_machine(&mut self, node: Place) -> Result<Value> {
        let mut what = self.remove_machine(node).await?;
        what["new"] = json!(self.join_machine(node).await?);
        Ok(what)
    }

    /// Removes a node from the cluster and kills its process.
    ///
    /// A running node is left alive briefly after its removal, to test that it serves no requests. The returned JSON
    /// gives that period as `removed_ns` and `killed_ns`.
    async fn remove_machine(&mut self, node: Place) -> Result<Value> {
        let fleet = std::sync::Arc::clone(&self.world.fleet);
        let old = fleet.id_of(node);
        // These errors mean that an earlier attempt succeeded, but its reply was lost.
        let removed = [format!("node {old} was removed"), format!("node {old} does not exist")];
        let removed = removed.each_ref().map(String::as_str);
        let said = self.ask_others(node, &["cluster", "remove", &old.to_string()], &removed).await.context("remove")?;
        let mut what = json!({"node": node, "old": old});
        if fleet.life(node).await.0 == ProcessState::Running && !said.contains(LEASE_RUNS) {
            what["removed_ns"] = json!(self.world.recorder.now_ns());
            tokio::time::sleep(LINGER_TIME).await;
            what["killed_ns"] = json!(self.world.recorder.now_ns());
        }
        fleet.kill(node).await?;
        Ok(what)
    }

    /// Joins and starts a new machine, and returns its node id.
    async fn join_machine(&mut self, node: Place) -> Result<u64> {
        let fleet = std::sync::Arc::clone(&self.world.fleet);
        let token = self.ask_others(node, &["cluster", "token"], &[]).await.context("token")?;
        fleet.join_anew(node, token.trim(), COMMAND_WITHIN).await.context("join")?;
        fleet.begin(node).await?;
        Ok(fleet.id_of(node))
    }

    /// Returns the number of voters according to the first node that replies.
    async fn voters(&self) -> Option<usize> {
        let fleet = &self.world.fleet;
        for node in fleet.places() {
            if let Ok(answer) = fleet.admin(node).get("/api/v2/cluster", Duration::from_secs(1)).await
                && let Some(nodes) = answer.body["nodes"].as_array()
            {
                let votes = |one: &&Value| matches!(one["role"].as_str(), Some("leader" | "voter"));
                return Some(nodes.iter().filter(votes).count());
            }
        }
        None
    }

    /// Picks the leader half of the time, and otherwise a random node.
    pub(super) async fn target(&mut self) -> Place {
        let leader = self.world.fleet.leader().await;
        if self.random.random_bool(0.5) { leader } else { None }.unwrap_or_else(|| self.any_node())
    }

    /// Tries a command on the other nodes in turn, until it succeeds or its error contains one of `done`.
    async fn ask_others(&mut self, node: Place, arguments: &[&str], done: &[&str]) -> Result<String> {
        let end = tokio::time::Instant::now() + COMMAND_WITHIN;
        let others: Vec<Place> = self.world.fleet.places().filter(|other| *other != node).collect();
        let mut last = String::new();
        for other in others.iter().cycle() {
            if tokio::time::Instant::now() > end {
                break;
            }
            match self.world.fleet.command(*other, arguments).await {
                Ok(text) => return Ok(text),
                Err(error) => last = format!("{error:#}"),
            }
            if done.iter().any(|text| last.contains(text)) {
                return Ok(last);
            }
            tokio::time::sleep(Duration::from_millis(300)).await;
        }
        bail!("{arguments:?} within {COMMAND_WITHIN:?}: {last}")
    }
}
