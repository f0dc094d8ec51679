//! A model of credits (protocol rules 6.1, 6.2, 8.3). Two nodes remove and replace the same names on each kind of
//! [`Storage`].
//!
//! Properties: the counted bytes are never fewer than the stored bytes. At quiescence the usage is exact, or the
//! account is marked. With stale link counts, the usage only has to cover the stored bytes at quiescence.
//!
//! Product code: `State::apply` for every credit, and the quota engine for measuring, charging, publishing and
//! settling. The storage is simulated by [`Disk`].
//!
//! Bounds: one or two operations on each of two nodes, one file with an optional second link, and a given number of
//! repeats.

mod disk;
mod step;

pub use disk::{Disk, Storage};
use flotilla_model::Amount;
use stateright::{Model, Property};

use crate::explore::{goes_by_steps, goes_on};
use crate::logs::Logs;
use crate::quota::{E, Process, row};
use crate::world;

/// The product's behaviour, or a deliberately broken rule that the search must detect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variant {
    Product,
    /// Takes the size from a `stat` of the name before the capture (protocol rule 6.1).
    StatsBeforeTheCapture,
    /// Credits a file that still has another link (protocol rule 6.1).
    IgnoresLinks,
    /// Does not report a running measurement to the log (protocol rule 6.2).
    MeasuresInSecret,
    /// Reports the measurement only after the capture (protocol rule 6.2).
    TellsAfterTheCapture,
    /// Names the credited inode without its birth time (protocol rule 6.2).
    NamesWithoutBirth,
    /// Credits a captured file without unlinking it (protocol rule 6.1).
    KeepsTheCaughtFile,
}

impl Variant {
    pub const BROKEN: [Variant; 6] = [
        Variant::StatsBeforeTheCapture,
        Variant::IgnoresLinks,
        Variant::MeasuresInSecret,
        Variant::TellsAfterTheCapture,
        Variant::NamesWithoutBirth,
        Variant::KeepsTheCaughtFile,
    ];
}

/// A client's request to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum What {
    Remove(u8),
    /// Replaces the named file with a new one of this size.
    Replace(u8, i64),
}

/// The progress of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Phase {
    Waiting,
    /// The operation has requested a grant.
    Asking,
    /// The new file is staged and charged.
    Staged {
        number: u64,
        file: u64,
    },
    /// The old file has a second hard link in staging. The rename over its name comes next.
    Linked {
        number: u64,
        file: u64,
        caught: u64,
        token: Option<u64>,
    },
    /// The old file is captured. It will be measured under `token`, which was issued before the capture.
    Caught {
        caught: u64,
        token: Option<u64>,
    },
    Measuring {
        caught: u64,
        token: u64,
        index: u64,
    },
    Over,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Operation {
    pub process: usize,
    pub what: What,
    pub phase: Phase,
    /// The file and size that the early `stat` returned in [`Variant::StatsBeforeTheCapture`].
    pub seen: Option<(u64, i64)>,
}

/// A state of the model.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct S {
    pub log: Vec<E>,
    pub processes: Vec<Process>,
    pub operations: Vec<Operation>,
    pub disk: Disk,
    pub repeats: u8,
    pub tells: u8,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// One step of an operation.
    Go(usize),
    Settle(usize),
    CatchUp(usize),
    /// A node sends an empty settlement to report its progress. The log retains credited names until then.
    Tell(usize),
    Arrive {
        process: usize,
        flight: usize,
        again: bool,
    },
    Hear {
        process: usize,
        flight: usize,
    },
}

/// The model and its parameters.
pub struct Credits {
    pub variant: Variant,
    pub storage: Storage,
    /// Whether the file has a second name.
    pub second_name: bool,
    pub operations: Vec<(usize, What)>,
    pub repeats: u8,
    pub tells: u8,
    /// Whether the search starts after every operation has linked the old file into staging.
    pub linked: bool,
    pub logs: Logs<E>,
}

pub const FIRST_SIZE: i64 = 2;
/// A quota so large that no upload waits.
const LIMIT: u64 = 1 << 40;
/// The grant that a session receives when it opens.
const ROOM: i64 = 1 << 20;

impl Credits {
    pub fn new(variant: Variant, storage: Storage, second_name: bool, operations: &[(usize, What)]) -> Self {
        let mut begin = world::with_user(2, 0, LIMIT, Amount::new(FIRST_SIZE, 1));
        begin.extend(world::opened(ROOM));
        let logs = Logs::behind(begin);
        Credits {
            variant,
            storage,
            second_name,
            operations: operations.to_vec(),
            repeats: 0,
            tells: 0,
            linked: false,
            logs,
        }
    }

    /// Checks that no more is stored than is counted.
    ///
    /// [`Storage::LinksSeenLate`] is exempt. There a file can be credited while another node still has a link to it in
    /// staging, so the count is briefly too low. Only a second credit would be a violation.
    fn is_counted(&self, s: &S) -> bool {
        if self.storage == Storage::LinksSeenLate {
            return true;
        }
        let unspent: i64 = s.processes.iter().map(|process| process.unspent().bytes).sum();
        s.disk.stored() <= row(&self.logs.at(&s.log).state).taken().bytes - unspent
    }

    fn is_quiet(s: &S) -> bool {
        let quiet = |process: &Process| process.flights.is_empty() && !process.book.is_dirty();
        s.operations.iter().all(|one| one.phase == Phase::Over) && s.processes.iter().all(quiet)
    }

    fn is_exact(&self, s: &S) -> bool {
        let row = row(&self.logs.at(&s.log).state).clone();
        !Credits::is_quiet(s)
            || self.storage == Storage::LinksSeenLate
            || row.marked
            || row.used.bytes == s.disk.stored()
    }
}

impl Model for Credits {
    goes_by_steps!();

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("no more is stored than is counted", Credits::is_counted),
            Property::always("when all is quiet just what is stored is used", Credits::is_exact),
            Property::always("when all is quiet no less is used than is stored", |model: &Credits, s: &S| {
                !Credits::is_quiet(s) || row(&model.logs.at(&s.log).state).used.bytes >= s.disk.stored()
            }),
            Property::always("all comes to its end", |model: &Credits, s: &S| {
                goes_on(model, s) || Credits::is_quiet(s)
            }),
            Property::sometimes("all is quiet", |_, s: &S| Credits::is_quiet(s)),
            Property::sometimes("a file is credited", |model: &Credits, s: &S| {
                !row(&model.logs.at(&s.log).state).credited.is_empty()
            }),
        ]
    }
}
