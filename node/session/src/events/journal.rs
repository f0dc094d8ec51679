//! Writes a node's file events to the Raft log, in order and in batches (protocol rule 12.1).
//!
//! No event is dropped. A session that gets too far ahead of the log waits.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use flotilla_cluster::Cluster;
use flotilla_model::command::{FileReport, FilesCommand, MAX_BATCH};
use flotilla_model::{BatchId, Command, CommandId, FileEvent};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// How long events are collected for a batch, unless a session waits for one of them.
const BATCH_TIME: Duration = Duration::from_millis(100);
/// The size of the paths at which a batch ends early.
const MAX_BATCH_BYTES: usize = 256 << 10;
/// The number of queued events at which sessions wait.
pub(crate) const MAX_QUEUED: u64 = 2_500;
const SUBMIT_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// The queue of file events. An event's position counts all events that this process has queued, from 1.
#[derive(Default)]
pub(crate) struct Journal {
    queue: Mutex<VecDeque<FileReport>>,
    demand: watch::Sender<Demand>,
    /// The position of the last logged event.
    logged: watch::Sender<u64>,
}

#[derive(Default)]
struct Demand {
    /// The position of the last queued event.
    added: u64,
    /// The last position that a session waits for.
    awaited: u64,
}

impl Journal {
    /// Queues an event, and returns its position.
    pub fn add(&self, report: FileReport) -> u64 {
        let mut queue = self.queue.lock();
        queue.push_back(report);
        self.demand.send_if_modified(|demand| {
            demand.added += 1;
            [1, MAX_BATCH].contains(&queue.len())
        });
        self.demand.borrow().added
    }

    /// Waits until the events through `position` are in the log. They go there without the usual delay.
    pub async fn logged(&self, position: u64) {
        if *self.logged.borrow() < position {
            self.demand.send_modify(|demand| demand.awaited = demand.awaited.max(position));
            let _ = self.logged.subscribe().wait_for(|logged| *logged >= position).await;
        }
    }

    pub fn is_empty(&self) -> bool {
        self.queue.lock().is_empty()
    }

    pub async fn run(self: Arc<Self>, cluster: Arc<dyn Cluster>) {
        let mut demand = self.demand.subscribe();
        let mut logged = 0;
        loop {
            let _ = demand.wait_for(|demand| demand.added > logged).await;
            let is_due = |demand: &Demand| demand.awaited > logged || demand.added - logged >= MAX_BATCH as u64;
            let _ = timeout(BATCH_TIME, demand.wait_for(is_due)).await;
            let Some(lease) = cluster.lease().filter(|lease| !lease.is_dead()) else {
                sleep(RETRY_DELAY).await;
                continue;
            };
            let batch = BatchId { node: lease.node(), epoch: lease.epoch(), sequence: logged };
            let count = self.record(&*cluster, batch).await;
            self.queue.lock().drain(..count);
            logged += count as u64;
            self.logged.send_replace(logged);
        }
    }

    /// Logs the oldest events exactly once, and returns how many. It retries beyond the end of the lease.
    async fn record(&self, cluster: &dyn Cluster, batch: BatchId) -> usize {
        let mut fits = batch_budget();
        let reports = Vec::from_iter(self.queue.lock().iter().take_while(|report| fits(&report.event)).cloned());
        let count = reports.len();
        if submit(cluster, FilesCommand::Record { batch, reports }).await {
            return count;
        }
        // The node was removed from the cluster, or another process has taken its place.
        sleep(SUBMIT_TIMEOUT).await;
        0
    }
}

/// Returns a predicate that accepts events until they fill one command.
pub(crate) fn batch_budget() -> impl FnMut(&FileEvent) -> bool {
    let (mut count, mut bytes) = (0, 0);
    move |event| {
        let fits = count < MAX_BATCH && bytes < MAX_BATCH_BYTES;
        (count, bytes) = (count + 1, bytes + event.path_bytes());
        fits
    }
}

/// Submits a command that is safe to repeat until it is applied, and returns whether it was accepted.
pub(crate) async fn submit(cluster: &dyn Cluster, command: FilesCommand) -> bool {
    let (command, actor) = (Command::Files(command), format!("node {}", cluster.node()));
    loop {
        match cluster.submit(CommandId::Unnumbered, &actor, command.clone(), SUBMIT_TIMEOUT).await {
            Ok(outcome) => return outcome.reply.is_ok(),
            Err(_) => sleep(RETRY_DELAY).await,
        }
    }
}
