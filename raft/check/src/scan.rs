//! A model of idle scans (protocol section 7 and rule 8.5). One node freezes during its work, and later thaws or is
//! killed. Another node fences it, scans, and serves the account again.
//!
//! Properties: the counted bytes are never fewer than the stored bytes, whichever calls the frozen process still makes.
//! At quiescence the usage is exact.
//!
//! Product code: `State::apply` for expiries, final settlements, fences and scans. `State::scan_obstacle` and
//! `wants_scan` decide whether a scan may begin. The quota engine does each node's accounting. The walk has two steps,
//! tree and staging, which interleave with all others.
//!
//! Bounds: the dying node has one upload, one write in place and one removal. The other node has one upload. [`Jobs`]
//! limits the repeats.

mod step;

use flotilla_model::command::AccountCommand;
use flotilla_model::{Amount, Command, Epoch, NodeId};
use stateright::{Model, Property};

use crate::explore::impl_transitions;
use crate::logs::{LogCache, unnumbered};
use crate::quota::{ACCOUNT, ModelEntry, Process, row};
use crate::world;

/// The product's behaviour, or a deliberately broken rule that the search must detect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variant {
    Product,
    /// A fence is logged but not performed (protocol rule 8.5).
    SkipsFence,
    /// The scan does not wait for a process that may still write (protocol rule 7.2).
    ForcesAlways,
    /// The scan commits a walk that started before its begin (protocol rule 7.2).
    WalksBeforeTheBegin,
    /// A fence empties the staging folder but does not remove it, so a late capture still succeeds (protocol rule 8.5).
    FenceLeavesTheFolder,
    /// The account is not marked when a fence removes a captured file before it is measured (protocol rule 6.1).
    NoMarkForTheUnmeasured,
    /// The grants of an ended epoch are freed immediately (protocol rule 7.1).
    DeadGrantsAreFree,
    /// A dead epoch's final settlement counts its earlier settlements again (protocol rule 7.1).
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

/// A job of the dying node: one thread, with a check of the lease right before each call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Job {
    Idle,
    /// The job has requested a grant.
    Requesting,
    /// The job is charged under this number. An upload's file is in staging.
    Charged(u64),
    /// The job has passed its last check. Its system call will run, however late.
    Checked(u64),
    Over,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Removal {
    Idle,
    /// The measurement is registered under `token`, and the last check has passed. The capture will run, however late.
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
    /// The process only finishes calls that passed their check, and may thaw later.
    LeaseDead,
    /// The process has no running thread.
    Killed,
    /// The process has thawed and sent its final settlement.
    Settled,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Scanner {
    Idle,
    /// The tree has been walked. Staging comes next.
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

/// The state of the second node's client.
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
    /// Unnumbered commands in flight. They may arrive twice.
    pub plain: Vec<ModelEntry>,
    /// Entries that the second node has applied.
    pub applied: usize,
    pub scanner: Scanner,
    pub guest: Guest,
    pub second: Option<Process>,
    /// The size of the published files. `staged` and `caught` are the sizes of the upload and the captured file in the
    /// first epoch's staging folder.
    pub named: i64,
    pub staged: i64,
    pub caught: i64,
    /// Whether the staging folder is removed. The next field is set once the fence is proposed.
    pub fenced: bool,
    pub fence_proposed: bool,
    /// Whether a removal was attempted after the fence.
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

/// The jobs that take part in a search, and its bounds.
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

/// The model and its parameters.
pub struct IdleScanModel {
    pub variant: Variant,
    pub jobs: Jobs,
    pub logs: LogCache<ModelEntry>,
}

/// The initial size of two files together: one that is removed and one that grows.
pub const INITIAL_SIZE: i64 = 3;
pub const REMOVED: i64 = 2;
/// A quota so large that no upload waits.
const LIMIT: u64 = 1 << 40;
/// The grant that a session receives when it opens.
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
