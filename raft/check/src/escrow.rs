//! A model of how the Raft log reserves quota for nodes (protocol sections 4 and 5). Uploads on several nodes compete
//! for too little quota.
//!
//! Properties: the stored bytes never exceed the limit or the counted bytes. At quiescence the usage is exact. As many
//! uploads succeed as the protocol promises, and none waits forever.
//!
//! Real code under test: `State::apply`, and `QuotaEngine::on` for all of a node's decisions.
//!
//! Bounds: each upload has up to three pipelined writes, in any order. [`Budget`] limits duplicated messages, timeouts
//! and node deaths. Message loss, delay, reordering and replica lag are unbounded.

mod step;

use std::ops::RangeInclusive;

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
    /// Writes bytes before charging them (protocol rule 4.2).
    WritesFirst,
    /// Spends requested quota before the request is granted (protocol rule 4.2).
    SpendsBeforeGrant,
    /// Returns a failed upload's quota before unlinking its file (protocol rule 5.2).
    GivesBackBeforeUnlink,
    /// Keeps spending quota that the node has already returned to the cluster (protocol rule 5.1).
    SpendsReturnedQuota,
    /// Applies a repeated command again (protocol rule 2.4).
    AppliesTwice,
    /// Ignores the cluster's requests to return unspent quota (protocol rule 5.1).
    NeverAnswers,
    /// Never returns a failed upload's quota (protocol rule 5.2).
    KeepsFailedRoom,
    /// Frees the quota reserved for a node as soon as its lease expires, although the node may have spent it (protocol
    /// rule 7.1).
    DeadGrantsAreFree,
    /// Frees a completed upload's quota instead of reporting it as spent (protocol rule 4.2).
    PublishesForFree,
    /// Lets a write use quota that is set aside for a waiting write of the same upload. That is unsafe, because the
    /// quota is freed at once if the waiting write is refused (protocol rule 5.2).
    UsesReservedQuota,
}

impl Variant {
    pub const BROKEN: [Variant; 10] = [
        Variant::WritesFirst,
        Variant::SpendsBeforeGrant,
        Variant::GivesBackBeforeUnlink,
        Variant::SpendsReturnedQuota,
        Variant::AppliesTwice,
        Variant::NeverAnswers,
        Variant::KeepsFailedRoom,
        Variant::DeadGrantsAreFree,
        Variant::PublishesForFree,
        Variant::UsesReservedQuota,
    ];
}

/// The number of times that each fault may still occur.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Budget {
    pub repeats: u8,
    /// The number of times that an upload's wait for quota may still time out.
    pub timeouts: u8,
    pub deaths: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Phase {
    Running,
    /// The upload's quota request is pending.
    Requesting,
    /// The upload's quota request was refused, and its temporary file still exists.
    Refused,
    Published,
    Discarded,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Upload {
    pub process: usize,
    pub number: u64,
    pub size: i64,
    /// Bytes per write.
    pub step: i64,
    /// The length of the upload's temporary file.
    pub written: i64,
    pub phase: Phase,
}

/// A state of the model.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ModelState {
    pub log: Vec<ModelEntry>,
    pub processes: Vec<Process>,
    pub uploads: Vec<Upload>,
    /// The total size of the completed uploads.
    pub published: i64,
    pub left: Budget,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// A write up to offset `end`. Writes are pipelined, so one may run while another waits for quota.
    Write {
        upload: usize,
        end: i64,
    },
    Publish(usize),
    Discard(usize),
    EndWait(usize),
    Settle(usize),
    Reconcile(usize),
    CatchUp(usize),
    Arrive {
        process: usize,
        flight: usize,
        again: bool,
    },
    ReceiveReply {
        process: usize,
        flight: usize,
    },
    LeaseDies(usize),
    Expire(usize),
}

/// The model of uploads that compete for quota, with the parameters of one search.
pub struct EscrowModel {
    pub variant: Variant,
    pub budget: Budget,
    pub limit: i64,
    /// The uploads to run, each as (node, total size, bytes per write).
    pub uploads: Vec<(u64, i64, i64)>,
    /// The number of uploads that must succeed if no wait times out and no node dies.
    pub succeed: RangeInclusive<usize>,
    pub logs: LogCache<ModelEntry>,
}

impl EscrowModel {
    pub fn new(
        variant: Variant,
        budget: Budget,
        limit: i64,
        uploads: &[(u64, i64, i64)],
        succeed: RangeInclusive<usize>,
    ) -> Self {
        let mut begin = world::with_user(2, 0, limit as u64, Amount::ZERO);
        begin.extend(world::opened(0));
        let logs = LogCache::after(begin);
        EscrowModel { variant, budget, limit, uploads: uploads.to_vec(), succeed, logs }
    }

    /// Moves the quota to a folder, into which each node uploads for another user (protocol rule 17.2).
    #[must_use]
    pub fn in_folder(self) -> Self {
        EscrowModel { logs: LogCache::after(world::in_folder(self.limit as u64, Amount::ZERO)), ..self }
    }

    fn stored(s: &ModelState) -> i64 {
        s.published + s.uploads.iter().map(|upload| upload.written).sum::<i64>()
    }

    fn is_counted(&self, s: &ModelState) -> bool {
        EscrowModel::stored(s) <= row(&self.logs.at(&s.log).state).taken().bytes
    }

    /// Returns whether every node that still has its lease has finished its uploads and reported all usage.
    fn is_quiet(s: &ModelState) -> bool {
        let over = |upload: &Upload| {
            matches!(upload.phase, Phase::Published | Phase::Discarded) || s.processes[upload.process].lease_dead
        };
        let quiet =
            |process: &Process| process.lease_dead || (process.flights.is_empty() && !process.engine.is_dirty());
        s.uploads.iter().all(over) && s.processes.iter().all(quiet)
    }

    fn ends_right(&self, s: &ModelState) -> bool {
        if !EscrowModel::is_quiet(s) || s.processes.iter().any(|process| process.lease_dead) {
            return true;
        }
        let succeeded = s.uploads.iter().filter(|upload| upload.phase == Phase::Published).count();
        let state = &self.logs.at(&s.log).state;
        let unspent: i64 = s.processes.iter().map(|process| process.unspent().bytes).sum();
        let none_lost = row(state).outstanding().bytes == unspent;
        row(state).used.bytes == s.published
            && none_lost
            && (self.succeed.contains(&succeeded) || s.left.timeouts < self.budget.timeouts)
    }
}

impl Model for EscrowModel {
    impl_transitions!();

    fn properties(&self) -> Vec<Property<Self>> {
        let invariants = |model: &EscrowModel, s: &ModelState| {
            let state = &model.logs.at(&s.log).state;
            use flotilla_model::invariant::{grants_within_limit, holders_count_sessions};
            grants_within_limit(state).and_then(|()| holders_count_sessions(state)).is_ok()
        };
        let mut all = vec![
            Property::always("no more is stored than the limit", |model: &EscrowModel, s: &ModelState| {
                EscrowModel::stored(s) <= model.limit
            }),
            Property::always("no more is stored than is counted", EscrowModel::is_counted),
            Property::always(
                "in the end used is what is stored, no room is lost, as many succeed as can",
                EscrowModel::ends_right,
            ),
            Property::always("nobody waits for ever", |model: &EscrowModel, s: &ModelState| {
                has_actions(model, s) || EscrowModel::is_quiet(s)
            }),
            Property::always("the state's invariants", invariants),
            Property::sometimes("an upload succeeds", |_, s: &ModelState| {
                s.uploads.iter().any(|upload| upload.phase == Phase::Published)
            }),
            Property::sometimes("all is quiet", |_, s: &ModelState| EscrowModel::is_quiet(s)),
        ];
        if self.uploads.iter().map(|upload| upload.1).sum::<i64>() > self.limit {
            all.push(Property::sometimes("an upload is refused", |_, s: &ModelState| {
                s.uploads.iter().any(|upload| upload.phase == Phase::Discarded)
            }));
        }
        all
    }
}
