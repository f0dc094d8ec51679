//! Calls the operator's hook for file events, which are called actions (protocol section 12).
//!
//! An action that no client waits for is queued in the Raft log, and runs in the background.

pub(crate) mod schedule;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use flotilla_cluster::Cluster;
use flotilla_cluster::report::HookFailure;
use flotilla_model::event::Detail;
use flotilla_model::{Epoch, FileEvent, NodeId};
use parking_lot::Mutex;

use self::schedule::Schedule;
use crate::files::OpenFlags;

/// The arguments of one call to the [`Hook`].
pub struct HookCall<'a> {
    /// The action's name, such as `upload` or `pre-upload`.
    pub action: &'a str,
    pub event: &'a FileEvent,
    /// The id of an action that was queued in the Raft log. It stays the same if the action runs again. `None` for a
    /// synchronous call, which a client waits for.
    pub id: Option<ActionId>,
    pub flags: OpenFlags,
    /// The path of an unpublished upload, relative to the storage.
    pub staged: Option<&'a [u8]>,
    /// Where an automation has moved the file that a `delete` removes. It is empty for any other operation.
    pub moved_to: &'a [u8],
}

impl<'a> HookCall<'a> {
    /// Returns a synchronous call for an operation that is over.
    pub fn new(action: &'a str, event: &'a FileEvent) -> HookCall<'a> {
        HookCall { action, event, id: None, flags: OpenFlags::default(), staged: None, moved_to: &[] }
    }
}

/// Returns the target among an event's details, or nothing.
pub(crate) fn move_target(details: &[Detail]) -> &[u8] {
    let target = details.iter().find_map(|detail| if let Detail::MovedTo(to) = detail { Some(to) } else { None });
    target.map_or(&[], Vec::as_slice)
}

/// Identifies a queued action. The two numbers differ only after a restore or a recovery.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ActionId {
    /// The id by which a receiver spots a repeat. No other call ever has it.
    pub hook_id: u64,
    pub event_number: u64,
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
    /// The hook was not reached, broke off, or asked for a later call.
    #[error("{0}")]
    Unreachable(String),
    /// The hook did not finish in time. It may have had its effect.
    #[error("the hook took over {0:?}")]
    TimedOut(Duration),
    /// The other side has asked for a pause before the next attempt.
    #[error("{reason}")]
    Busy { reason: String, pause: Duration },
    /// The mail server has got the whole mail, but its answer was lost.
    #[error("{0}")]
    Unconfirmed(String),
    /// The hook refused the call. It is not retried.
    #[error("{0}")]
    Failed(String),
}

/// The configured hook and the actions that trigger it.
#[derive(Debug)]
pub struct Actions {
    pub(crate) hook: Box<dyn Hook>,
    pub(crate) on: BTreeSet<String>,
    /// The names of the synchronous actions, for which the client's reply waits until the hook has returned.
    pub(crate) sync: BTreeSet<String>,
    pub(crate) schedule: Mutex<Schedule>,
    is_stopping: AtomicBool,
    /// The failure of the latest queued call, or `None` if it succeeded.
    pub(crate) last_failure: Mutex<Option<HookFailure>>,
}

impl Actions {
    /// `retry_time` is how long after its event a queued hook call is retried.
    pub fn new(hook: Box<dyn Hook>, on: BTreeSet<String>, sync: BTreeSet<String>, retry_time: Duration) -> Arc<Self> {
        Arc::new(Actions {
            hook,
            on,
            sync,
            schedule: Mutex::new(Schedule::new(retry_time)),
            is_stopping: AtomicBool::new(false),
            last_failure: Mutex::default(),
        })
    }

    /// Stops starting queued hook calls, and leaves them to other nodes. Returns `true` if no queued call is still
    /// running on this node.
    pub(crate) fn stop(&self) -> bool {
        self.is_stopping.store(true, Ordering::Release);
        self.schedule.lock().is_idle()
    }

    /// Calls the hook, and returns whether it succeeded.
    pub(crate) async fn call(&self, call: HookCall<'_>) -> bool {
        record(call.action, call.event, self.hook.run(&call).await.map_err(|error| error.to_string()))
    }

    /// Returns this node's id and epoch if it may take on hook calls.
    pub(crate) fn runner(&self, cluster: &dyn Cluster) -> Option<(NodeId, Epoch)> {
        let lease = cluster.lease().filter(|lease| !lease.is_dead() && !self.is_stopping.load(Ordering::Acquire))?;
        Some((lease.node(), lease.epoch()))
    }
}

/// Counts an action in the metrics, and logs a failure. Returns whether the action succeeded.
pub(crate) fn record(action: &str, event: &FileEvent, outcome: Result<(), String>) -> bool {
    metrics::counter!("flotilla_actions_total", "result" => if outcome.is_ok() { "ok" } else { "failed" }).increment(1);
    if let Err(error) = &outcome {
        let virtual_path = flotilla_archive::text::path(&event.path);
        tracing::warn!(sender = "action", action, username = %event.username, virtual_path, error, "an action failed");
    }
    outcome.is_ok()
}
