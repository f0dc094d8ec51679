//! The operator's hook, and the runner of the actions that the log owes (`docs/protocol.md` 12).

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use flotilla_cluster::Cluster;
use flotilla_model::command::FilesCommand;
use flotilla_model::{Command, CommandId, FileEvent, OwedAction};
use tokio::time::sleep;

use crate::files::OpenFlags;

/// Owed actions that one node runs at a time.
const AT_ONCE: usize = 16;
const ATTEMPT: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(20);

pub struct Call<'a> {
    /// `upload`, `pre-upload` and so on.
    pub action: &'a str,
    pub event: &'a FileEvent,
    /// Of an owed action: it stays the same if the action runs again. `None`: a client waits for this call.
    pub id: Option<u64>,
    pub flags: OpenFlags,
    /// The path below the storage at which the hook finds an upload that is not published yet.
    pub staged: Option<&'a [u8]>,
}

#[async_trait]
pub trait Hook: Send + Sync + std::fmt::Debug {
    /// Ends in bounded time. An error says why, for the log.
    async fn run(&self, call: &Call<'_>) -> Result<(), String>;
}

#[derive(Debug)]
pub struct Actions {
    hook: Box<dyn Hook>,
    pub(crate) on: BTreeSet<String>,
    /// Those of them that the client waits for.
    pub(crate) sync: BTreeSet<String>,
    running: Mutex<BTreeSet<u64>>,
    is_stopping: AtomicBool,
}

impl Actions {
    pub fn new(hook: Box<dyn Hook>, on: BTreeSet<String>, sync: BTreeSet<String>) -> Arc<Self> {
        Arc::new(Actions { hook, on, sync, running: Mutex::default(), is_stopping: AtomicBool::new(false) })
    }

    fn running(&self) -> MutexGuard<'_, BTreeSet<u64>> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Leaves the actions that have not begun to other nodes. Returns whether none runs any more.
    pub(crate) fn stop(&self) -> bool {
        self.is_stopping.store(true, Ordering::Release);
        self.running().is_empty()
    }

    /// Whether the hook succeeds.
    pub(crate) async fn call(&self, call: Call<'_>) -> bool {
        record(call.action, call.event, self.hook.run(&call).await)
    }

    pub(crate) async fn run_owed(self: Arc<Self>, cluster: Arc<dyn Cluster>) {
        let mut applied = cluster.applied();
        while applied.changed().await.is_ok() && !self.is_stopping.load(Ordering::Acquire) {
            self.start_some(&cluster);
            sleep(PAUSE).await;
        }
    }

    fn start_some(self: &Arc<Self>, cluster: &Arc<dyn Cluster>) {
        let Some(lease) = cluster.lease().filter(|lease| !lease.is_dead()) else { return };
        let mut running = self.running();
        // Behind the lock: an action leaves the set only after the state shows it done.
        let (state, runner) = (cluster.state(), (lease.node(), lease.epoch()));
        metrics::gauge!("flotilla_actions_owed").set(state.owed_actions().len() as f64);
        for owed in state.owed_actions() {
            let is_due = owed.runner == runner || !state.epoch_alive(owed.runner.0, owed.runner.1);
            if running.len() < AT_ONCE && is_due && running.insert(owed.number) {
                let adopt = (owed.runner != runner).then_some(FilesCommand::Adopt { action: owed.number, runner });
                tokio::spawn(Arc::clone(self).attend(Arc::clone(cluster), Arc::clone(owed), adopt));
            }
        }
    }

    /// Runs an action, or first asks to `adopt` it.
    async fn attend(self: Arc<Self>, cluster: Arc<dyn Cluster>, owed: Arc<OwedAction>, adopt: Option<FilesCommand>) {
        let OwedAction { number, event, .. } = &*owed;
        if adopt.is_none() {
            self.call(Call {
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
        while cluster.submit(CommandId::Unnumbered, &actor, command.clone(), ATTEMPT).await.is_err() {
            sleep(10 * PAUSE).await;
        }
        self.running().remove(number);
        if !self.is_stopping.load(Ordering::Acquire) {
            self.start_some(&cluster);
        }
    }
}

/// Counts an action, and logs its failure. Returns whether it went well.
pub(crate) fn record(action: &str, event: &FileEvent, outcome: Result<(), String>) -> bool {
    metrics::counter!("flotilla_actions_total", "result" => if outcome.is_ok() { "ok" } else { "failed" }).increment(1);
    if let Err(error) = &outcome {
        let virtual_path = &*String::from_utf8_lossy(&event.path);
        tracing::warn!(sender = "action", action, username = %event.username, virtual_path, error, "an action failed");
    }
    outcome.is_ok()
}
