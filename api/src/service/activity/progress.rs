//! Streams the progress of long operations: usage scans, file moves, dump loads, and nodes joining or leaving.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use flotilla_model::command::Note;
use flotilla_model::{Command, CommandOutput, LogIndex, NodeId, Refusal, RequestId, Username};
use futures::Stream;
use parking_lot::Mutex;

use crate::access::Verb;
use crate::error::ApiError;
use crate::service::{AppliedChange, Caller, Service};

/// The minimum time between two updates. Changes within it are coalesced.
const COALESCE_DELAY: Duration = Duration::from_millis(200);
/// How often progress is checked when no log entry is applied. Some progress, such as that of loading a dump or
/// promoting a voter, does not show in the replicated state.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The progress of a long operation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// A short description of the current stage.
    pub stage: String,
    pub done: u64,
    /// The total amount of work, or 0 if unknown.
    pub total: u64,
    pub unit: &'static str,
    /// The condition that the operation is waiting for, if any.
    pub waits_for: String,
    pub ended: bool,
}

/// The condition that ends a stream of a node's progress: the node is ready, or the node is gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Goal {
    Ready,
    Gone,
}

/// The operation that a stream reports on.
enum WatchTarget {
    /// A scan of a user's storage usage. It counts as finished once a result is committed after the log index `after`.
    Scan {
        username: Username,
        after: LogIndex,
    },
    Node {
        node: NodeId,
        goal: Goal,
        sessions: u64,
        target: LogIndex,
    },
    Load(Arc<Load>),
    Move(Username),
}

impl Service {
    /// Streams the progress of a scan of a user's storage usage. Scans that finished at or before the log index `after`
    /// are ignored.
    pub async fn watch_scan(
        self: Arc<Self>,
        caller: Caller,
        username: &str,
        after: LogIndex,
    ) -> Result<impl Stream<Item = Result<(LogIndex, Progress), ApiError>> + Send + use<>, ApiError> {
        caller.authorize(Verb::ListScans)?;
        let (_, user) = self.find(&caller, username, false).await?;
        let watched = WatchTarget::Scan { username: user.username.clone(), after };
        Ok(stream(self, caller, Verb::ListScans, watched))
    }

    pub async fn watch_move(
        self: Arc<Self>,
        caller: Caller,
        username: &str,
    ) -> Result<impl Stream<Item = Result<(LogIndex, Progress), ApiError>> + Send + use<>, ApiError> {
        self.move_of(&caller, username).await?;
        Ok(stream(self, caller, Verb::GetMove, WatchTarget::Move(flotilla_auth::name::username(username)?)))
    }

    /// Streams the progress of `node` until it is ready or gone, as `goal` selects. This reads only local state, so it
    /// works without a quorum.
    pub fn watch_node(
        self: Arc<Self>,
        caller: Caller,
        node: NodeId,
        goal: Goal,
    ) -> Result<impl Stream<Item = Result<(LogIndex, Progress), ApiError>> + Send + use<>, ApiError> {
        caller.authorize(Verb::GetStatus)?;
        let state = self.local_state();
        let given = state.settings().is_some_and(|settings| node.0 > 0 && node <= settings.last_node);
        let known = state.node(node).is_some() || given;
        if !known {
            return Err(ApiError::from(Refusal::NodeNotFound { node }).at_state(&state));
        }
        let sessions = state.live_sessions().filter(|session| session.id.node == node).count() as u64;
        let target = self.cluster.status().last_log_index;
        let watched = WatchTarget::Node { node, goal, sessions, target };
        Ok(stream(self, caller, Verb::GetStatus, watched))
    }

    pub fn watch_load(
        self: Arc<Self>,
        caller: Caller,
        id: RequestId,
    ) -> Result<impl Stream<Item = Result<(LogIndex, Progress), ApiError>> + Send + use<>, ApiError> {
        caller.authorize(Verb::Load)?;
        let missing = || ApiError::not_found("this node has no recent load with that request id");
        let load = self.loads.find(id).ok_or_else(missing)?;
        Ok(stream(self, caller, Verb::Load, WatchTarget::Load(load)))
    }

    fn current_progress(&self, caller: &Caller, watched: &WatchTarget) -> Result<Progress, ApiError> {
        match watched {
            WatchTarget::Scan { username, after } => self.scan_progress(caller, username, *after),
            WatchTarget::Node { node, goal: Goal::Gone, sessions, .. } => Ok(self.leave_progress(*node, *sessions)),
            WatchTarget::Node { node, goal: Goal::Ready, target, .. } => Ok(self.join_progress(*node, *target)),
            WatchTarget::Move(username) => self.move_progress(username),
            WatchTarget::Load(load) => Ok(load.progress()),
        }
    }

    fn scan_progress(&self, caller: &Caller, username: &Username, after: LogIndex) -> Result<Progress, ApiError> {
        let state = self.local_state();
        let user = state.user(username).filter(|user| caller.sees(user));
        let user = user.ok_or_else(|| ApiError::not_found(format!("user {username} is gone")).at_state(&state))?;
        let quota = self.quota_message(&state, user);
        let ended = quota.last_scan_index > after;
        let (stage, ended) = match (ended, quota.scanning, quota.scan_wanted) {
            (true, ..) => ("scanned", true),
            (_, true, _) => ("being scanned", false),
            (_, _, true) => ("waiting", false),
            // No scan is requested any more, so none will run.
            _ => ("no scan is wanted", true),
        };
        // The log records only a scan's result, not its progress.
        let done = if quota.last_scan_index > after { quota.used_files } else { 0 };
        Ok(Progress {
            stage: stage.into(),
            done,
            unit: "files",
            waits_for: quota.scan_waits_for,
            ended,
            ..Progress::default()
        })
    }

    fn leave_progress(&self, node: NodeId, sessions: u64) -> Progress {
        let state = self.local_state();
        let left = state.live_sessions().filter(|session| session.id.node == node).count() as u64;
        let alive = state.node(node).is_some_and(|row| row.alive);
        let (stage, ended) = match (alive, left) {
            (false, _) => ("gone", true),
            (true, 0) => ("ending", false),
            (true, _) => ("sessions end", false),
        };
        // Sessions may have opened since the watch began.
        let total = sessions.max(left);
        Progress { stage: stage.into(), done: total - left, total, unit: "sessions", ended, ..Progress::default() }
    }

    fn join_progress(&self, node: NodeId, target: LogIndex) -> Progress {
        let (state, status) = (self.local_state(), self.cluster.status());
        let row = state.node(node);
        let applied = match row {
            Some(_) if node == status.node => status.applied_index,
            Some(row) => row.renewed_index,
            None => 0,
        };
        let votes = status.voters.contains(&node) || status.leader == Some(node);
        let learns = status.learners.contains(&node);
        let alive = |node: &&NodeId| state.node(**node).is_some_and(|row| row.alive && !row.leaving);
        let candidates: BTreeSet<NodeId> = status.learners.iter().filter(alive).copied().collect();
        let stays = learns && flotilla_cluster::promotion(status.voters.len(), &candidates).is_empty();
        let (stage, ended) = match row {
            None => ("not there yet", false),
            Some(row) if !row.alive => ("known, without a lease", false),
            Some(_) if applied < target => ("catching up", false),
            Some(_) if votes => ("a voter", true),
            Some(_) if stays => ("a learner: the number of voters is kept odd", true),
            Some(_) => ("becoming a voter", false),
        };
        let (done, total) = (applied.min(target), target);
        Progress { stage: stage.into(), done, total, unit: "log entries", ended, ..Progress::default() }
    }
}

fn stream(
    service: Arc<Service>,
    caller: Caller,
    verb: Verb,
    watched: WatchTarget,
) -> impl Stream<Item = Result<(LogIndex, Progress), ApiError>> + Send + use<> {
    let applied = service.cluster.applied();
    let watch = Watch { service, caller, verb, watched, applied, last_sent: None, finished: false };
    futures::stream::unfold(watch, Watch::next)
}

struct Watch {
    service: Arc<Service>,
    caller: Caller,
    verb: Verb,
    watched: WatchTarget,
    applied: tokio::sync::watch::Receiver<LogIndex>,
    last_sent: Option<Progress>,
    finished: bool,
}

impl Watch {
    async fn next(mut self) -> Option<(Result<(LogIndex, Progress), ApiError>, Watch)> {
        if self.finished {
            return None;
        }
        loop {
            if self.last_sent.is_some() {
                tokio::select! {
                    changed = self.applied.changed() => changed.ok()?,
                    () = tokio::time::sleep(POLL_INTERVAL) => {}
                }
                tokio::time::sleep(COALESCE_DELAY).await;
            }
            let index = *self.applied.borrow_and_update();
            let looked = self.service.reauthorize(&self.caller, self.verb).and_then(|caller| {
                self.caller = caller;
                self.service.current_progress(&self.caller, &self.watched)
            });
            match looked {
                Ok(progress) if self.last_sent.as_ref() == Some(&progress) => {}
                Ok(progress) => {
                    self.finished = progress.ended;
                    self.last_sent = Some(progress.clone());
                    return Some((Ok((index, progress)), self));
                }
                Err(error) => {
                    self.finished = true;
                    return Some((Err(error), self));
                }
            }
        }
    }
}

const COUNTER_MASK: u128 = u32::MAX as u128;

/// Derives the request id of one write of a dump load, by replacing the low 32 bits of the load's id with `at`.
fn part_id(load: RequestId, at: u128) -> RequestId {
    RequestId(load.0 & !COUNTER_MASK | at & COUNTER_MASK)
}

/// Derives the request id of the command that records a dump load as complete. It sorts after the ids of the load's
/// other writes.
fn final_id(load: RequestId) -> RequestId {
    part_id(load, COUNTER_MASK)
}

impl Service {
    /// Detects a retry of a completed `/loaddata` request by its request id, and returns the original result.
    ///
    /// The original request may have revoked sessions, and it is not known on which nodes. So this waits for every live
    /// node to confirm that revoked sessions are closed.
    pub(crate) async fn loaded_before(&self, id: RequestId) -> Result<Option<AppliedChange>, ApiError> {
        let state = self.state(false).await?;
        let Some(Ok(CommandOutput::Revision(index))) = state.answer_of(final_id(id)) else { return Ok(None) };
        self.refuse_reused(&state, final_id(id)).await?;
        let alive: Vec<NodeId> = state.nodes().filter(|row| row.alive).map(|row| row.id).collect();
        let unconfirmed = self.unconfirmed_by(&alive, *index).await;
        Ok(Some(AppliedChange { unconfirmed, ..AppliedChange::repeated(*index, id) }))
    }

    pub(crate) async fn note_load(
        &self,
        caller: &Caller,
        id: RequestId,
        records: u64,
    ) -> Result<AppliedChange, ApiError> {
        let noted = self.change(caller, Some(final_id(id)), Command::Note(Note::DumpLoaded { records })).await?;
        Ok(AppliedChange { request_id: id, ..noted })
    }
}

/// The number of recent `/loaddata` requests whose progress is retained.
const MAX_LOADS: usize = 16;

/// The progress of this node's most recent `/loaddata` requests.
#[derive(Default)]
pub(crate) struct Loads {
    rows: Mutex<VecDeque<Arc<Load>>>,
}

/// A dump that is being loaded.
pub(crate) struct Load {
    id: RequestId,
    /// The number of validated records. All are validated before the first is written.
    checked: AtomicU64,
    written: AtomicU64,
    /// The number of request ids derived so far for writing the dump's records.
    numbered: AtomicU32,
    total: u64,
    ended: AtomicBool,
}

impl Loads {
    /// Starts tracking the progress of loading a dump with `total` records.
    pub(crate) fn begin(&self, id: RequestId, total: u64) -> LoadGuard {
        let load = Arc::new(Load {
            id,
            checked: AtomicU64::new(0),
            written: AtomicU64::new(0),
            numbered: AtomicU32::new(0),
            total,
            ended: AtomicBool::new(false),
        });
        let mut rows = self.rows.lock();
        rows.push_back(Arc::clone(&load));
        if rows.len() > MAX_LOADS {
            rows.pop_front();
        }
        LoadGuard(load)
    }

    fn find(&self, id: RequestId) -> Option<Arc<Load>> {
        let rows = self.rows.lock();
        rows.iter().rev().find(|load| load.id == id).cloned()
    }
}

impl Load {
    fn progress(&self) -> Progress {
        let ended = self.ended.load(Ordering::Acquire);
        let (checked, written) = (self.checked.load(Ordering::Acquire), self.written.load(Ordering::Acquire));
        let (stage, done) = match ended {
            true if written == self.total => ("loaded", written),
            true => ("ended before all was loaded", written),
            false if checked < self.total => ("checking", checked),
            false => ("loading", written),
        };
        Progress { stage: stage.into(), done, total: self.total, unit: "records", ended, ..Progress::default() }
    }
}

/// A handle for reporting the progress of loading a dump. Dropping it marks the load as ended.
pub(crate) struct LoadGuard(Arc<Load>);

impl LoadGuard {
    pub(crate) fn checked_one(&self) {
        self.0.checked.fetch_add(1, Ordering::AcqRel);
    }

    /// Returns two request ids for writing the dump's next record. The first is for creating the record, and the second
    /// for replacing it if it exists.
    ///
    /// Each id is the upper 96 bits of the `/loaddata` request's id, which include its timestamp, followed by a 32-bit
    /// counter. So the ids increase, and a retried request derives the same ids.
    pub(crate) fn next_ids(&self) -> (RequestId, RequestId) {
        let at = u128::from(self.0.numbered.fetch_add(2, Ordering::AcqRel));
        (part_id(self.0.id, at), part_id(self.0.id, at + 1))
    }

    pub(crate) fn wrote_one(&self) {
        self.0.written.fetch_add(1, Ordering::AcqRel);
    }
}

impl Drop for LoadGuard {
    fn drop(&mut self) {
        self.0.ended.store(true, Ordering::Release);
    }
}
