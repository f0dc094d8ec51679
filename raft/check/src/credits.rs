//! A model of how removing or replacing a file frees its quota (protocol rules 6.1, 6.2, 8.3). Two nodes remove and
//! replace the same names on each kind of [`Storage`].
//!
//! A node first *captures* the old file by moving or linking it into a staging folder. There it measures and unlinks
//! the file, and then *credits* its size to the account.
//!
//! Properties: the counted bytes are never fewer than the stored bytes. At quiescence the usage is exact, or the
//! account is flagged for a scan. With stale link counts, the usage only has to cover the stored bytes at quiescence.
//!
//! Real code under test: `State::apply` and the quota engine. The storage is simulated by [`Disk`].
//!
//! Bounds: one or two operations on each of two nodes, one file with an optional second link, and a given number of
//! duplicated messages.

mod disk;
mod step;

pub use disk::{Disk, Storage};
use flotilla_model::Amount;
use stateright::{Model, Property};

use crate::explore::{has_actions, impl_transitions};
use crate::logs::LogCache;
use crate::quota::{ModelEntry, Process, row};
use crate::world;

/// Selects the protocol to model-check: the real one, or a mutant with one broken rule that the search must detect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variant {
    Product,
    /// Takes a removed file's size from a `stat` of its path, before the file is moved into the staging folder
    /// (protocol rule 6.1).
    StatsBeforeTheCapture,
    /// Frees the quota of a removed file that still has another hard link (protocol rule 6.1).
    IgnoresLinks,
    /// Does not report that a removal is in progress, so the replicated state may forget too early which files were
    /// already freed (protocol rule 6.2).
    OmitsMeasurement,
    /// Registers a removal with the quota engine only after the file is in the staging folder, instead of before
    /// (protocol rule 6.2).
    ReportsAfterCapture,
    /// Identifies a removed file by its inode number alone, without its birth time (protocol rule 6.2).
    NamesWithoutBirth,
    /// Frees a removed file's quota, but leaves the file in the staging folder (protocol rule 6.1).
    KeepsCapturedFile,
}

impl Variant {
    pub const BROKEN: [Variant; 6] = [
        Variant::StatsBeforeTheCapture,
        Variant::IgnoresLinks,
        Variant::OmitsMeasurement,
        Variant::ReportsAfterCapture,
        Variant::NamesWithoutBirth,
        Variant::KeepsCapturedFile,
    ];
}

/// A client's request to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum OperationKind {
    Remove(u8),
    /// Replaces the named file with a new one of this size.
    Replace(u8, i64),
}

/// The progress of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Phase {
    Waiting,
    /// The operation has requested quota and waits for the reply.
    Requesting,
    /// The new file is written to the staging folder and charged to the quota.
    Staged {
        number: u64,
        file: u64,
    },
    /// The old file has a second hard link in the staging folder. Next, the new file is renamed over the old one.
    Linked {
        number: u64,
        file: u64,
        caught: u64,
        token: Option<u64>,
    },
    /// The old file (`caught`) is in the staging folder and will be measured next. `token` identifies the removal to
    /// the quota engine.
    Captured {
        caught: u64,
        token: Option<u64>,
    },
    Measuring {
        caught: u64,
        token: u64,
        index: u64,
    },
    Finished,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Operation {
    pub process: usize,
    pub kind: OperationKind,
    pub phase: Phase,
    /// The file and size that the early `stat` returned in [`Variant::StatsBeforeTheCapture`].
    pub seen: Option<(u64, i64)>,
}

/// A state of the model.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ModelState {
    pub log: Vec<ModelEntry>,
    pub processes: Vec<Process>,
    pub operations: Vec<Operation>,
    pub disk: Disk,
    pub repeats: u8,
    pub progress_reports: u8,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// One step of an operation.
    Advance(usize),
    Settle(usize),
    CatchUp(usize),
    /// A node sends an empty usage update to report its applied index. That lets the replicated state forget older
    /// records of freed files.
    ReportProgress(usize),
    Arrive {
        process: usize,
        flight: usize,
        again: bool,
    },
    ReceiveReply {
        process: usize,
        flight: usize,
    },
}

/// The model of concurrent file removals and replacements, with the parameters of one search.
pub struct CreditsModel {
    pub variant: Variant,
    pub storage: Storage,
    /// Whether the file that exists at the start has a second hard link.
    pub second_name: bool,
    pub operations: Vec<(usize, OperationKind)>,
    pub repeats: u8,
    pub progress_reports: u8,
    /// Whether the search starts after every operation has linked the old file into staging.
    pub linked: bool,
    pub logs: LogCache<ModelEntry>,
}

pub const FIRST_SIZE: i64 = 2;
/// A quota so large that no upload waits.
const LIMIT: u64 = 1 << 40;
/// The bytes of quota that are reserved for a node when its session opens.
const FIRST_GRANT: i64 = 1 << 20;

impl CreditsModel {
    pub fn new(variant: Variant, storage: Storage, second_name: bool, operations: &[(usize, OperationKind)]) -> Self {
        let mut begin = world::with_user(2, 0, LIMIT, Amount::new(FIRST_SIZE, 1));
        begin.extend(world::opened(FIRST_GRANT));
        let logs = LogCache::after(begin);
        CreditsModel {
            variant,
            storage,
            second_name,
            operations: operations.to_vec(),
            repeats: 0,
            progress_reports: 0,
            linked: false,
            logs,
        }
    }

    /// Moves the files to a folder, which each node changes for another user (protocol rule 17.1).
    #[must_use]
    pub fn in_folder(self) -> Self {
        CreditsModel { logs: LogCache::after(world::in_folder(LIMIT, Amount::new(FIRST_SIZE, 1))), ..self }
    }

    /// Checks that the account is charged for at least the bytes on disk.
    ///
    /// [`Storage::LinksSeenLate`] is exempt. There, a file's quota can be freed while another node's staging folder
    /// still links to it, so the count is briefly too low. Only freeing it twice would be a violation.
    fn is_counted(&self, s: &ModelState) -> bool {
        if self.storage == Storage::LinksSeenLate {
            return true;
        }
        let unspent: i64 = s.processes.iter().map(|process| process.unspent().bytes).sum();
        s.disk.stored() <= row(&self.logs.at(&s.log).state).taken().bytes - unspent
    }

    fn is_quiet(s: &ModelState) -> bool {
        let quiet = |process: &Process| process.flights.is_empty() && !process.engine.is_dirty();
        s.operations.iter().all(|one| one.phase == Phase::Finished) && s.processes.iter().all(quiet)
    }

    fn is_exact(&self, s: &ModelState) -> bool {
        let row = row(&self.logs.at(&s.log).state).clone();
        !CreditsModel::is_quiet(s)
            || self.storage == Storage::LinksSeenLate
            || row.marked
            || row.used.bytes == s.disk.stored()
    }
}

impl Model for CreditsModel {
    impl_transitions!();

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("no more is stored than is counted", CreditsModel::is_counted),
            Property::always("when all is quiet just what is stored is used", CreditsModel::is_exact),
            Property::always(
                "when all is quiet no less is used than is stored",
                |model: &CreditsModel, s: &ModelState| {
                    !CreditsModel::is_quiet(s) || row(&model.logs.at(&s.log).state).used.bytes >= s.disk.stored()
                },
            ),
            Property::always("all comes to its end", |model: &CreditsModel, s: &ModelState| {
                has_actions(model, s) || CreditsModel::is_quiet(s)
            }),
            Property::sometimes("all is quiet", |_, s: &ModelState| CreditsModel::is_quiet(s)),
            Property::sometimes("a file is credited", |model: &CreditsModel, s: &ModelState| {
                !row(&model.logs.at(&s.log).state).credited.is_empty()
            }),
        ]
    }
}
