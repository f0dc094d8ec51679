//! Calls the operator's hook for file events, which are called actions (protocol section 12).
//!
//! An action that no client waits for is queued in the Raft log, and runs in the background.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use flotilla_cluster::Cluster;
use flotilla_model::command::FilesCommand;
use flotilla_model::{Command, CommandId, FileEvent, PendingAction};
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::files::OpenFlags;

/// The maximum number of pending actions that one node runs concurrently.
const MAX_CONCURRENT_ACTIONS: usize = 16;
const SUBMIT_TIMEOUT: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(20);

/// The arguments of one call to the [`Hook`].
pub struct HookCall<'a> {
    /// The action's name, such as `upload` or `pre-upload`.
    pub action: &'a str,
    pub event: &'a FileEvent,
    /// The id of an action that was queued in the Raft log. It stays the same if the action runs again. `None` for a
    /// synchronous call, which a client waits for.
    pub id: Option<u64>,
    pub flags: OpenFlags,
    /// The path of an unpublished upload, relative to the storage.
    pub staged: Option<&'a [u8]>,
}

/// The operator's handler for file events.
#[async_trait]
pub trait Hook: Send + Sync + std::fmt::Debug {
    /// Runs the hook, and returns in bounded time. The text of an error is logged.
    async fn run(&self, call: &HookCall<'_>) -> Result<(), HookError>;
}

/// Why a hook call failed.
#[derive(Debug, thiserror::Error)]
pub enum HookError {
    /// The hook did not accept delivery of the call, so a retry cannot run the hook twice.
    #[error("{0}")]
    Unreachable(String),
    /// The hook did not finish in time. It may have had its effect.
    #[error("the hook took over {0:?}")]
    TimedOut(Duration),
    /// The hook reported a failure, or its connection broke.
    #[error("{0}")]
    Failed(String),
}

/// The configured hook and the actions that trigger it.
#[derive(Debug)]
pub struct Actions {
    hook: Box<dyn Hook>,
    pub(crate) on: BTreeSet<String>,
    /// The names of the synchronous actions, for which the client's reply waits until the hook has returned.
    pub(crate) sync: BTreeSet<String>,
    running: Mutex<BTreeSet<u64>>,
    is_stopping: AtomicBool,
}

impl Actions {
    pub fn new(hook: Box<dyn Hook>, on: BTreeSet<String>, sync: BTreeSet<String>) -> Arc<Self> {
        Arc::new(Actions { hook, on, sync, running: Mutex::default(), is_stopping: AtomicBool::new(false) })
    }

    /// Stops starting queued hook calls, and leaves them to other nodes. Returns `true` if no queued call is still
    /// running on this node.
    pub(crate) fn stop(&self) -> bool {
        self.is_stopping.store(true, Ordering::Release);
        self.running.lock().is_empty()
    }

    /// Calls the hook, and returns whether it succeeded.
    pub(crate) async fn call(&self, call: HookCall<'_>) -> bool {
        record(call.action, call.event, self.hook.run(&call).await.map_err(|error| error.to_string()))
    }

    pub(crate) async fn run_pending(self: Arc<Self>, cluster: Arc<dyn Cluster>) {
        let mut applied = cluster.applied();
        while applied.changed().await.is_ok() && !self.is_stopping.load(Ordering::Acquire) {
            self.start_due(&cluster);
            sleep(PAUSE).await;
        }
    }

    fn start_due(self: &Arc<Self>, cluster: &Arc<dyn Cluster>) {
        let Some(lease) = cluster.lease().filter(|lease| !lease.is_dead()) else { return };
        let mut running = self.running.lock();
        // Read the state under the lock, because an action leaves the set only after the state shows it as done.
        let (state, runner) = (cluster.state(), (lease.node(), lease.epoch()));
        metrics::gauge!("flotilla_actions_owed").set(state.pending_actions().len() as f64);
        for pending in state.pending_actions() {
            let is_due = pending.runner == runner || !state.epoch_alive(pending.runner.0, pending.runner.1);
            if running.len() < MAX_CONCURRENT_ACTIONS && is_due && running.insert(pending.number) {
                let adopt =
                    (pending.runner != runner).then_some(FilesCommand::Adopt { action: pending.number, runner });
                tokio::spawn(Arc::clone(self).run_or_adopt(Arc::clone(cluster), Arc::clone(pending), adopt));
            }
        }
    }

    /// Runs the queued hook call `pending`, and records in the Raft log that the call is done.
    ///
    /// `adopt` is a command that takes the call over from a node whose lease has ended. If it is set, only that command
    /// is submitted, and the hook is called later.
    async fn run_or_adopt(
        self: Arc<Self>,
        cluster: Arc<dyn Cluster>,
        pending: Arc<PendingAction>,
        adopt: Option<FilesCommand>,
    ) {
        let PendingAction { number, event, .. } = &*pending;
        if adopt.is_none() {
            self.call(HookCall {
                action: event.verb.name(),
                event,
                id: Some(*number),
                flags: OpenFlags::default(),
                staged: None,
            })
            .await;
        }
        let command = Command::Files(adopt.unwrap_or(FilesCommand::Done { action: *number }));
        let actor = format!("node {}", cluster.node());
        while cluster.submit(CommandId::Unnumbered, &actor, command.clone(), SUBMIT_TIMEOUT).await.is_err() {
            sleep(10 * PAUSE).await;
        }
        self.running.lock().remove(number);
        if !self.is_stopping.load(Ordering::Acquire) {
            self.start_due(&cluster);
        }
    }
}

/// Counts an action in the metrics, and logs a failure. Returns whether the action succeeded.
pub(crate) fn record(action: &str, event: &FileEvent, outcome: Result<(), String>) -> bool {
    metrics::counter!("flotilla_actions_total", "result" => if outcome.is_ok() { "ok" } else { "failed" }).increment(1);
    if let Err(error) = &outcome {
        let virtual_path = &*String::from_utf8_lossy(&event.path);
        tracing::warn!(sender = "action", action, username = %event.username, virtual_path, error, "an action failed");
    }
    outcome.is_ok()
}
