//! Adds file events to the cluster's event history in batches, with at most ten Raft commands a second (protocol rule
//! 12.1).

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use flotilla_cluster::{Cluster, RetriedCommand, RetryPolicy};
use flotilla_model::command::{FilesCommand, MAX_FILE_EVENTS};
use flotilla_model::{Command, FileEvent};
use parking_lot::Mutex;
use tokio::sync::Notify;

const EVERY: Duration = Duration::from_millis(100);
const MAX_WAITING: usize = 2_500;

#[derive(Default)]
pub(crate) struct Journal {
    /// The queued events, and the number of dropped events.
    waiting: Mutex<(VecDeque<FileEvent>, u64)>,
    added: Notify,
}

impl Journal {
    pub fn add(&self, event: FileEvent) {
        let (events, lost) = &mut *self.waiting.lock();
        if events.len() < MAX_WAITING {
            events.push_back(event)
        } else {
            *lost += 1
        }
        self.added.notify_one();
    }

    pub fn is_empty(&self) -> bool {
        self.waiting.lock().0.is_empty()
    }

    pub async fn run(self: Arc<Self>, cluster: Arc<dyn Cluster>) {
        loop {
            while self.is_empty() {
                self.added.notified().await;
            }
            tokio::time::sleep(EVERY).await;
            let Some(lease) = cluster.lease().filter(|lease| !lease.is_dead()) else { continue };
            let events: Vec<FileEvent> = self.waiting.lock().0.iter().take(MAX_FILE_EVENTS).cloned().collect();
            let (count, lost) = (events.len(), std::mem::take(&mut self.waiting.lock().1));
            let command = Command::Files(FilesCommand::Tell { events, lost });
            let submitted =
                cluster.submit_with_retry(RetriedCommand::new(&lease, command, RetryPolicy::Endless), drop).await;
            let mut waiting = self.waiting.lock();
            waiting.0.drain(..count);
            // A failed batch may still be in the log, so it counts as lost and is not sent again.
            waiting.1 += if submitted.is_ok() { 0 } else { lost + count as u64 };
        }
    }
}
