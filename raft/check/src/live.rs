//! A model of a scan that recounts an account's usage while the account is in use (protocol rule 7.3). Clients on two
//! nodes upload, rename, remove, extend and truncate files while the second node scans. The first node may lose its
//! lease.
//!
//! Each node *confirms* the scan before its directory walk starts, and *reports* its concurrent changes after the walk.
//!
//! Properties: the counted bytes are never fewer than the stored bytes. At quiescence the usage is exact, or the
//! account is flagged for another scan.
//!
//! Real code under test: `State::apply` for all commands, and the quota engine for a node's accounting and reports. The
//! walk has four steps: the staging folders, two user folders, and the staging folders again. An operation has one step
//! per system call and one per engine event. All steps interleave freely.
//!
//! Bounds: the given operations, on one existing and one uploaded file, and the given numbers of scans, duplicated
//! messages and lost leases. The second node has a session only if it has an operation. Loss, delay and reordering of a
//! node's messages are unbounded. A node may or may not wait for its earlier writes before it confirms.

mod step;
mod variant;

use flotilla_model::{Amount, Epoch, NodeId};
use stateright::{Model, Property};
pub use variant::Variant;

use crate::explore::{has_actions, impl_transitions};
use crate::logs::LogCache;
use crate::quota::{ModelEntry, Process, row};
use crate::world::{self, FIRST_EPOCH};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Place {
    Nowhere,
    Staging(usize),
    Folder(usize),
    /// The file is unlinked but still open.
    Nameless,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct File {
    pub place: Place,
    pub size: i64,
}

/// A client's request. All but `Upload` act on the existing file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum OperationKind {
    /// Uploads a new file into the folder that the scan visits first.
    Upload,
    /// Moves the file from the folder that the scan visits last into the one that it visits first, so that the scan may
    /// miss it.
    Rename,
    Remove,
    /// Removes the file while it is open on this node.
    RemoveOpen,
    /// Writes to the existing file in place, up to this size.
    Grow(i64),
    Shrink(i64),
}

/// The progress of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Phase {
    Idle,
    /// The operation is registered with the quota engine and has passed its last lease check. Its system call may now
    /// run after any delay.
    Begun(OperationRef),
    /// The system call has taken effect.
    Done(OperationRef),
    /// The removed file is in the staging folder, and its size is being read. `index` is the node's applied index at
    /// that time.
    Measuring {
        token: u64,
        index: u64,
    },
    Unlinked {
        token: u64,
        index: u64,
        size: i64,
    },
    /// The file is unlinked but still open, so its quota is not freed yet.
    Held {
        token: u64,
    },
    Finished,
}

/// The values that an operation needs to report its end to the quota engine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct OperationRef {
    /// The operation's id in the quota engine: an upload number for a write, or a token for a removal.
    pub number: Option<u64>,
    /// The log index of the latest usage scan that the node had confirmed when this in-place write began.
    pub scan: u64,
    pub shrinks: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Operation {
    pub node: usize,
    pub kind: OperationKind,
    pub phase: Phase,
}

/// The size for which a node has charged an open file. `at` is the log index of the latest scan when the size was read.
/// Mirrors `OpenInode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ChargedSize {
    pub charged: i64,
    pub at: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Walk {
    pub part: usize,
    /// The largest size that the scan has seen for each file. `staged` is the same, but only for sizes seen in the
    /// staging folders.
    pub seen: [i64; 2],
    pub staged: [i64; 2],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Scanner {
    Idle,
    Walks { begun: u64, walk: Walk },
    Waits { begun: u64 },
}

/// The status of the first node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ProcessStatus {
    Runs,
    /// The first node has lost its lease. It only finishes operations that already passed their lease check, and
    /// eventually sends its final usage update.
    LeaseDead,
    Settled,
}

/// A state of the model.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ModelState {
    pub log: Vec<ModelEntry>,
    /// One process per participating node.
    pub processes: Vec<Process>,
    pub status: ProcessStatus,
    pub operations: Vec<Operation>,
    /// The existing file and the uploaded file.
    pub files: [File; 2],
    pub known: [ChargedSize; 2],
    pub scanner: Scanner,
    /// The stray commands that may still reach the Raft log. They are duplicates of scan commands, or late commands of
    /// a stopped node.
    pub plain: Vec<ModelEntry>,
    pub fenced: bool,
    pub scans: u8,
    pub repeats: u8,
    pub deaths: u8,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    Advance(usize),
    Settle(usize),
    CatchUp(usize),
    /// This node stops waiting for its older writes to finish, so that it can let the scan start.
    StopAwaitingWrites(usize),
    Arrive {
        process: usize,
        flight: usize,
        again: bool,
    },
    ReceiveReply {
        process: usize,
        flight: usize,
    },
    Begin {
        again: bool,
    },
    Walk,
    Walked {
        again: bool,
    },
    Plain(usize),
    LeaseDies,
    Expire,
    Fence,
    SettleDead,
}

/// The model of a usage scan during client activity, with the parameters of one search.
pub struct LiveScanModel {
    pub variant: Variant,
    pub operations: Vec<(usize, OperationKind)>,
    pub scans: u8,
    pub repeats: u8,
    pub deaths: u8,
    pub logs: LogCache<ModelEntry>,
}

/// The initial size of the existing file.
pub const INITIAL_SIZE: i64 = 3;
pub const UPLOADED: i64 = 2;
/// A quota so large that no upload waits.
const LIMIT: u64 = 1 << 40;
const FIRST_GRANT: i64 = 1 << 20;

impl LiveScanModel {
    pub fn new(variant: Variant, operations: &[(usize, OperationKind)]) -> Self {
        let mut begin = world::with_user(2, 0, LIMIT, Amount::new(INITIAL_SIZE, 1));
        let logs = LogCache::after(begin.clone());
        let operations = operations.to_vec();
        let model = LiveScanModel { variant, operations, scans: 1, repeats: 0, deaths: 0, logs };
        begin.extend(world::opened(FIRST_GRANT).into_iter().take(model.nodes()));
        LiveScanModel { logs: LogCache::after(begin), ..model }
    }

    /// Returns the number of participating nodes.
    pub fn nodes(&self) -> usize {
        self.operations.iter().map(|(node, _)| node + 1).max().unwrap_or(1)
    }

    fn stored(s: &ModelState) -> i64 {
        s.files.iter().map(|file| file.size).sum()
    }

    /// Checks that the account is charged for at least the bytes on disk. Quota that is reserved for a node but unspent
    /// is not a charge.
    fn is_counted(&self, s: &ModelState) -> bool {
        let state = &self.logs.at(&s.log).state;
        let row = row(state);
        let unspent: i64 = s.processes.iter().filter(|one| is_held(row, one)).map(|one| one.unspent().bytes).sum();
        state.account_is_uncertain(row) || LiveScanModel::stored(s) <= row.taken().bytes - unspent
    }

    fn is_quiet(s: &ModelState) -> bool {
        let quiet = |process: &Process| process.flights.is_empty() && !process.engine.is_dirty();
        let alive = usize::from(s.status != ProcessStatus::Runs);
        let over = |one: &Operation| one.phase == Phase::Finished || (one.phase == Phase::Idle && one.node < alive);
        s.status != ProcessStatus::LeaseDead
            && s.operations.iter().all(over)
            && s.processes[alive..].iter().all(quiet)
            && s.scanner == Scanner::Idle
            && s.plain.is_empty()
    }

    fn is_exact(&self, s: &ModelState) -> bool {
        let state = &self.logs.at(&s.log).state;
        let row = row(state);
        !LiveScanModel::is_quiet(s) || state.wants_scan(row) || row.used.bytes == LiveScanModel::stored(s)
    }

    /// Returns whether a scan was committed with the given outcome. `exact` means that the account is not flagged for
    /// another scan.
    fn is_committed(&self, s: &ModelState, exact: bool) -> bool {
        let state = &self.logs.at(&s.log).state;
        row(state).scan_committed > 0 && row(state).marked != exact
    }
}

/// Returns whether the account still has quota reserved for `process`.
fn is_held(row: &flotilla_model::Account, process: &Process) -> bool {
    let holder = row.holders.get(&(NodeId(process.node), Epoch(process.epoch)));
    holder.is_some_and(|holder| !holder.outstanding().is_zero())
}

impl Model for LiveScanModel {
    impl_transitions!();

    fn properties(&self) -> Vec<Property<Self>> {
        let mut all = vec![
            Property::always("no more is stored than is counted", LiveScanModel::is_counted),
            Property::always("when all is quiet just what is stored is used", LiveScanModel::is_exact),
            Property::always("all comes to its end", |model: &LiveScanModel, s: &ModelState| {
                has_actions(model, s) || LiveScanModel::is_quiet(s)
            }),
            Property::sometimes("a scan is exact", |model: &LiveScanModel, s: &ModelState| {
                LiveScanModel::is_quiet(s) && model.is_committed(s, true)
            }),
            Property::sometimes("all is quiet", |_, s: &ModelState| LiveScanModel::is_quiet(s)),
        ];
        let moves = |kind: &OperationKind| {
            matches!(kind, OperationKind::Rename | OperationKind::Shrink(_) | OperationKind::RemoveOpen)
        };
        if self.operations.iter().any(|(_, kind)| moves(kind)) {
            all.push(Property::sometimes("a scan is disturbed", |model: &LiveScanModel, s: &ModelState| {
                row(&model.logs.at(&s.log).state).scan_tries > 0
            }));
        } else {
            all.push(Property::sometimes("a scan leaves a doubt", |model: &LiveScanModel, s: &ModelState| {
                model.is_committed(s, false)
            }));
        }
        if self.deaths > 0 {
            all.push(Property::sometimes("a dead epoch settles itself", |_, s: &ModelState| {
                s.status == ProcessStatus::Settled
            }));
            all.push(Property::sometimes("a node dies during a scan", |model: &LiveScanModel, s: &ModelState| {
                let state = &model.logs.at(&s.log).state;
                s.scanner != Scanner::Idle && !state.epoch_alive(NodeId(1), Epoch(FIRST_EPOCH))
            }));
        }
        all
    }
}
