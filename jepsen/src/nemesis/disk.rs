//! Disk faults: power cuts, failed syncs, slow disks and full disks.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use rand::RngExt;
use serde_json::{Value, json};

use super::Nemesis;
use crate::cluster::Disk;
use crate::net::Place;

/// How long to wait for an injected sync failure. A busy node syncs several times a second.
const FAILS_WITHIN: Duration = Duration::from_secs(20);
/// The events that a node logs when it abandons a file after a failed sync, instead of exiting.
///
/// The file is an incoming snapshot, a new copy of the Raft log or a part of the archive. The node retries later.
const ABANDONED_FILE_EVENTS: [&str; 4] =
    ["snapshot_not_received", "log_move_failed", "the archive cannot be written", "the archive's upkeep failed"];

/// The grace period after a full disk is emptied. If the node exits within this period, the exit is still attributed to
/// the full disk.
const ENDS_AFTER: Duration = Duration::from_secs(10);

impl Nemesis {
    pub(super) async fn power_cut(&mut self) -> Result<Option<Value>> {
        let fleet = Arc::clone(&self.world.fleet);
        let nodes: Vec<Place> = if self.random.random_ratio(1, 3) {
            fleet.places().collect()
        } else {
            let leader = fleet.leader().await;
            vec![if self.random.random_bool(0.5) { leader } else { None }.unwrap_or_else(|| self.any_node())]
        };
        // All processes end before any comes back.
        for node in &nodes {
            fleet.kill(*node).await?;
        }
        let (mut pages, mut names) = (0, 0);
        for node in &nodes {
            let lost = fleet.cut_power(*node, &mut self.random).await?;
            (pages, names) = (pages + lost.pages, names + lost.names);
        }
        let down = self.seconds(0.1, 2.0);
        self.world.pause_fault(down).await;
        for node in &nodes {
            fleet.begin(*node).await?;
        }
        Ok(Some(json!({"nodes": nodes, "lost_pages": pages, "lost_names": names})))
    }

    /// Cuts the power of the storage and all machines. Acknowledged uploads and removals must survive.
    pub(super) async fn storage_power_cut(&mut self) -> Result<Option<Value>> {
        let fleet = Arc::clone(&self.world.fleet);
        for node in fleet.places() {
            fleet.kill(node).await?;
        }
        let lost = fleet.cut_storage(&mut self.random)?;
        for node in fleet.places().filter(|node| fleet.fault_disk(*node).is_ok()) {
            fleet.cut_power(node, &mut self.random).await?;
        }
        for node in fleet.places() {
            fleet.begin(node).await?;
        }
        Ok(Some(json!({"lost_pages": lost.pages, "lost_names": lost.names})))
    }

    /// Makes one sync fail on a random node's disk. The disk's content is then unknown, so the node must exit and
    /// recover from its peers.
    ///
    /// The node may keep running only if the Raft log does not need the affected file. The node must then log that it
    /// abandoned the file.
    pub(super) async fn sync_error(&mut self) -> Result<Option<Value>> {
        let fleet = Arc::clone(&self.world.fleet);
        let node = self.any_node();
        fleet.may_end(node, "sync-error", None).await;
        let told = fleet.log_length(node);
        fleet.fault_disk(node)?.fail_syncs(1);
        let end = tokio::time::Instant::now() + FAILS_WITHIN;
        let mut every = tokio::time::interval(Duration::from_millis(50));
        while !fleet.has_ended(node).await {
            every.tick().await;
            if tokio::time::Instant::now() > end {
                let to_come = fleet.fault_disk(node)?.fail_syncs(0);
                if to_come > 0 {
                    fleet.must_live(node).await;
                    return Ok(None);
                }
                if ABANDONED_FILE_EVENTS.iter().any(|event| fleet.log_since(node, told).contains(event)) {
                    fleet.must_live(node).await;
                    return Ok(Some(json!({"node": node, "gave_up_a_file": true})));
                }
                bail!("node {node} goes on {FAILS_WITHIN:?} after a sync of its disk failed");
            }
        }
        let lost = fleet.cut_power(node, &mut self.random).await?;
        fleet.begin(node).await?;
        Ok(Some(json!({"node": node, "lost_pages": lost.pages, "lost_names": lost.names})))
    }

    pub(super) async fn slow_disk(&mut self) -> Result<Option<Value>> {
        let fleet = Arc::clone(&self.world.fleet);
        let leader = fleet.leader().await;
        let node = if self.random.random_bool(0.5) { leader } else { None }.unwrap_or_else(|| self.any_node());
        let ranges = [(0.01, 0.1), (0.1, 0.5), (0.5, 2.0)];
        let (from, to) = self.choose(&ranges)?;
        let (by, time) = (self.seconds(from, to), self.seconds(2.0, 8.0));
        fleet.fault_disk(node)?.slow_down(by);
        self.world.pause_fault(time).await;
        fleet.fault_disk(node)?.slow_down(Duration::ZERO);
        Ok(Some(json!({"node": node, "by_ms": by.as_millis() as u64, "ms": time.as_millis() as u64})))
    }

    /// Temporarily fills either one node's data disk or the storage that holds the users' files.
    ///
    /// A node with a full disk should exit with an error message, and work again when restarted with free space. An
    /// upload to a full storage should fail and leave no file behind.
    pub(super) async fn disk_full(&mut self) -> Result<Option<Value>> {
        let fleet = Arc::clone(&self.world.fleet);
        let node = self.any_node();
        let whole = self.random.random_bool(0.5);
        let disk = if whole { Disk::Node(node) } else { Disk::Storage };
        let time = self.seconds(1.0, 8.0);
        if whole {
            fleet.may_end(node, "disk-full", Some(time + ENDS_AFTER)).await;
        }
        let filling = Arc::clone(&fleet);
        let filled = tokio::task::spawn_blocking(move || filling.fill(disk)).await??;
        self.world.pause_fault(time).await;
        fleet.empty(disk)?;
        let mut ended = false;
        if let Disk::Node(node) = disk {
            ended = fleet.has_ended(node).await;
            fleet.begin(node).await?;
        }
        let what = format!("{disk:?}");
        Ok(Some(json!({"disk": what, "bytes": filled, "ms": time.as_millis() as u64, "node_ended": ended})))
    }
}
