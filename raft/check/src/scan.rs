//! A model of recounting an idle account's usage after a node failure (protocol section 7 and rule 8.5).
//!
//! One node freezes during its work, and later resumes or is killed. Another node *fences* it by deleting its staging
//! folder, so that it cannot complete uploads. That node then scans the files and serves the account again.
//!
//! Properties: the counted bytes are never fewer than the stored bytes, whichever calls the frozen process still makes.
//! At quiescence the usage is exact.
//!
//! Real code under test: `State::apply` for all commands, and the quota engine for each node's accounting.
//! `State::scan_obstacle` and `wants_scan` decide whether a scan may begin. The scan counts the user's files and the
//! staging folder in two steps, which interleave with all others.
//!
//! Bounds: the dying node has one upload, one write in place and one removal. The other node has one upload. [`Jobs`]
//! limits the duplicated messages.

mod step;

use flotilla_model::command::AccountCommand;
use flotilla_model::{Amount, Command, Epoch, NodeId};
use stateright::{Model, Property};

use crate::explore::impl_transitions;
use crate::logs::{LogCache, unnumbered};
use crate::quota::{ACCOUNT, ModelEntry, Process, row};
use crate::world;

/// Selects the protocol to model-check: the real one, or a mutant with one broken rule that the search must detect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variant {
    Product,
    /// The dead node's staging folder is recorded as deleted, but is left in place (protocol rule 8.5).
    SkipsFence,
    /// The scan does not wait for a process that may still write (protocol rule 7.2).
    ForcesAlways,
    /// The scan starts counting files before its `ScanBegin` command is in the log (protocol rule 7.2).
    WalksBeforeTheBegin,
    /// The dead node's staging folder is emptied but not deleted, so that node can still move a file into it (protocol
    /// rule 8.5).
    FenceLeavesTheFolder,
    /// The account is not flagged for a scan when a removed file vanishes with the staging folder, before its size was
    /// read (protocol rule 6.1).
    NoMarkForTheUnmeasured,
    /// The quota reserved for a node is freed as soon as its lease expires, although the node may have spent it
    /// (protocol rule 7.1).
    DeadGrantsAreFree,
    /// The final usage update of a node that lost its lease counts the already reported usage a second time (protocol
    /// rule 7.1).
    SettlesDeadTwice,
}

impl Variant {
    pub const BROKEN: [Variant; 7] = [
        Variant::SkipsFence,
        Variant::ForcesAlways,
        Variant::WalksBeforeTheBegin,
        Variant::FenceLeavesTheFolder,
        Variant::NoMarkForTheUnmeasured,
        Variant::DeadGrantsAreFree,
        Variant::SettlesDeadTwice,
    ];
}

/// The progress of an upload or in-place write. It models one thread that checks the node's lease right before each
/// system call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Job {
    Idle,
    /// The job has requested quota and waits for the reply.
    Requesting,
    /// The job's bytes are charged to the quota. The number identifies the job to the quota engine. If the job is an
    /// upload, its file is now in the staging folder.
    Charged(u64),
    /// The job has passed its last lease check. Its system call may now run after any delay.
    Checked(u64),
    Over,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Removal {
    Idle,
    /// The removal is registered with the quota engine under `token`, and has passed its last lease check. The file may
    /// now be moved into the staging folder after any delay.
    Checked {
        token: u64,
    },
    Captured {
        token: u64,
    },
    Measured {
        token: u64,
        index: u64,
    },
    Over,
}

/// The status of the first node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ProcessStatus {
    Runs,
    /// The process has lost its lease. It only finishes system calls that already passed their lease check, and may
    /// resume later to clean up.
    LeaseDead,
    /// The process was killed, and makes no more system calls.
    Killed,
    /// The process has resumed after losing its lease, and has sent its final usage update.
    Settled,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Scanner {
    Idle,
    /// The scan has counted the user's directory tree, and will count the staging folder next.
    Tree {
        begun: u64,
        found: i64,
    },
    Walked {
        begun: u64,
        found: i64,
    },
    Begun {
        begun: u64,
    },
}

/// The state of the client that uses the account through the second node, which is the node that does not fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Guest {
    Away,
    Here(Job),
    Closing,
    Gone,
}

/// A state of the model.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ModelState {
    pub log: Vec<ModelEntry>,
    pub first: Process,
    pub status: ProcessStatus,
    pub upload: Job,
    pub in_place: Job,
    pub removal: Removal,
    /// The commands in flight that no process expects a reply to. Each may reach the Raft log twice.
    pub plain: Vec<ModelEntry>,
    /// The number of Raft log entries that the second node has applied.
    pub applied: usize,
    pub scanner: Scanner,
    pub guest: Guest,
    pub second: Option<Process>,
    /// The total size of the files that clients can see. `staged` and `caught` are the sizes of the unfinished upload
    /// and of the removed file in the first node's staging folder.
    pub named: i64,
    pub staged: i64,
    pub caught: i64,
    /// Whether the first node's staging folder has been deleted. `fence_proposed` is set once the deletion is reported
    /// to the Raft log.
    pub fenced: bool,
    pub fence_proposed: bool,
    /// Whether the first node tried to remove a file after its staging folder was deleted.
    pub removed_late: bool,
    pub scans: u8,
    pub repeats: u8,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    Upload,
    InPlace,
    Remove,
    Settle,
    Arrive { flight: usize },
    ReceiveReply { flight: usize },
    LeaseDies,
    Expire,
    Kill,
    SettleDead,
    RegisterLater,
    Plain { at: usize, again: bool },
    CatchUp,
    Fence,
    Begin,
    Walk,
    Commit,
    Guest,
    GuestArrives { flight: usize },
    GuestReceivesReply { flight: usize },
}

/// Selects the client operations that a search includes, and bounds its scans and duplicated messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Jobs {
    pub upload: bool,
    pub in_place: bool,
    pub remove: bool,
    pub guest: bool,
    /// Whether an administrator has forced the scan, so that it does not wait for processes that may still write.
    pub forced: bool,
    pub scans: u8,
    pub repeats: u8,
}

/// The model of a usage scan after a node failure, with the parameters of one search.
pub struct IdleScanModel {
    pub variant: Variant,
    pub jobs: Jobs,
    pub logs: LogCache<ModelEntry>,
}

/// The bytes stored when the model starts. They are in two files: one that will be removed, and one that will grow.
pub const INITIAL_SIZE: i64 = 3;
pub const REMOVED: i64 = 2;
/// A quota so large that no upload waits.
const LIMIT: u64 = 1 << 40;
/// The bytes of quota that are reserved for a node when its session opens.
pub const FIRST_GRANT: i64 = 1 << 20;

impl IdleScanModel {
    pub fn new(variant: Variant, jobs: Jobs) -> Self {
        let mut begin = world::with_user(2, 0, LIMIT, Amount::new(INITIAL_SIZE, 2));
        begin.extend(world::opened(FIRST_GRANT).into_iter().take(1));
        if jobs.forced {
            begin.push(unnumbered(Command::Account(AccountCommand::WantScan { account: ACCOUNT, force: true })));
        }
        IdleScanModel { variant, jobs, logs: LogCache::after(begin) }
    }

    fn stored(s: &ModelState) -> i64 {
        s.named + s.staged + s.caught
    }

    fn is_counted(&self, s: &ModelState) -> bool {
        let state = &self.logs.at(&s.log).state;
        let row = row(state);
        state.account_is_uncertain(row) || IdleScanModel::stored(s) <= row.taken().bytes
    }

    /// Returns whether the first node is finished, the second has no session, and the account needs no scan.
    fn is_quiet(&self, s: &ModelState) -> bool {
        let over = matches!(s.status, ProcessStatus::Killed | ProcessStatus::Settled) && s.plain.is_empty();
        let state = &self.logs.at(&s.log).state;
        let over = over && !state.epoch_alive(NodeId(1), Epoch(world::FIRST_EPOCH));
        over && matches!(s.guest, Guest::Away | Guest::Gone) && !state.wants_scan(row(state))
    }

    fn is_scanned(&self, s: &ModelState) -> bool {
        row(&self.logs.at(&s.log).state).scan_committed > 0
    }

    fn is_exact(&self, s: &ModelState) -> bool {
        !self.is_quiet(s) || row(&self.logs.at(&s.log).state).used.bytes == IdleScanModel::stored(s)
    }
}

impl Model for IdleScanModel {
    impl_transitions!();

    fn properties(&self) -> Vec<Property<Self>> {
        let mut all = vec![
            Property::always("no more is stored than is counted", IdleScanModel::is_counted),
            Property::always("when all is quiet just what is stored is used", IdleScanModel::is_exact),
            Property::sometimes("a scan is committed", IdleScanModel::is_scanned),
            Property::sometimes("all is quiet", |model: &IdleScanModel, s: &ModelState| {
                model.is_quiet(s) && model.is_scanned(s)
            }),
            Property::sometimes("a dead epoch settles itself", |_, s: &ModelState| s.status == ProcessStatus::Settled),
        ];
        if self.jobs.remove {
            all.push(Property::sometimes("a removal is attempted after a fence", |_, s: &ModelState| s.removed_late));
        }
        all
    }
}
