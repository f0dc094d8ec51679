//! The jobs of an automation, who works on them, and their outcomes.
//!
//! A job is named by the number of its event, and is one bit. Its runner reads the event from the history.

use std::ops::Bound::Included;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Automation, AutomationSpec, Publication};
use crate::{Epoch, LogIndex, Name, NodeId, State, Username};

/// Names an automation, and tells it from an earlier one of the same name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct AutomationId(pub Name, pub LogIndex);

impl AutomationId {
    /// Returns an id that sorts before all others.
    pub(crate) fn lowest() -> AutomationId {
        AutomationId(Name::lowest(), 0)
    }
}

/// A part of an automation's work. Each has a runner of its own, so a dead receiver holds up no move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Queue {
    /// Stands for a removed automation whose rows are not yet swept.
    Removed,
    /// Copies and moves, and the sessions whose events are in doubt.
    Files,
    Call,
    Mail,
    /// Deadlines, quotas and expiry. It has no jobs.
    Clock,
}

impl Queue {
    pub const WITH_JOBS: [Queue; 3] = [Queue::Files, Queue::Call, Queue::Mail];
    pub const ALL: [Queue; 4] = [Queue::Files, Queue::Call, Queue::Mail, Queue::Clock];

    pub fn word(self) -> &'static str {
        ["removed", "files", "call", "mail", "clock"][self as usize]
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum JobState {
    Pending,
    GivenUp,
    /// A pending job that was reported as stuck. It is in both sets.
    Stuck,
}

impl JobState {
    pub(crate) const ALL: [JobState; 3] = [JobState::Pending, JobState::GivenUp, JobState::Stuck];
}

/// The jobs of one queue and state among 128 consecutive event numbers. A block without jobs is not stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct JobBlock {
    pub key: JobBlockKey,
    pub bits: u128,
}

/// The last part is the event number of the lowest bit.
pub(crate) type JobBlockKey = (AutomationId, Queue, JobState, u64);

impl JobBlock {
    const SIZE: u64 = u128::BITS as u64;

    /// Returns the block with `job` as its only member.
    pub fn of(id: &AutomationId, queue: Queue, state: JobState, job: u64) -> Self {
        JobBlock { key: (id.clone(), queue, state, job - job % Self::SIZE), bits: 1 << (job % Self::SIZE) }
    }

    pub fn members(&self) -> impl DoubleEndedIterator<Item = u64> + use<> {
        let (first, bits) = (self.key.3, self.bits);
        (0..Self::SIZE).filter(move |bit| bits >> bit & 1 == 1).map(move |bit| first + bit)
    }
}

/// The state of one queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueState {
    pub id: AutomationId,
    pub queue: Queue,
    pub runner: Option<(NodeId, Epoch)>,
    /// For files, the newest job without a row that may have begun. For mail, the time of the last one. For the clock, the last due
    /// time that was judged.
    pub through: u64,
    /// Why the last attempt failed, until a job ends.
    pub problem: String,
    /// The numbers of its last events.
    pub recent: Vec<u64>,
}

/// What an automation remembers of a job, a user or a folder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AutomationMark {
    pub id: AutomationId,
    pub subject: String,
    pub value: MarkValue,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MarkValue {
    Delivered(Delivered),
    /// The verdict on a user's last deadline. An arrival is late until `late_until`.
    Verdict {
        due: u64,
        late_until: u64,
        outcome: Outcome,
    },
    /// The trigger has fired. For an expiry, the value is its date.
    Fired(u64),
    Refused(RefusedAddress),
    /// The steps that are done, and the file of the next one.
    Publishing(Delivered, Box<Publication>),
}

/// An address that did not get its last mail.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefusedAddress {
    pub address: String,
    /// The user whose own address it is. Without one, the automation names the address.
    pub username: Option<Username>,
    pub reason: String,
}

/// The steps of a job that are done, so that a retry repeats none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delivered {
    /// The file's inode, if a store has rewritten it for new attributes.
    pub rewritten_as: Option<u64>,
    pub copy: Option<Vec<u8>>,
    /// Where the file is, although its source is still to be removed.
    pub moved: Option<Vec<u8>>,
    /// The source's modification time when it was copied.
    pub source_mtime: (i64, u32),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    Copied,
    Moved,
    Replaced,
    Gone,
    Failed,
    #[default]
    Unknown,
    OnTime,
    Missing,
    Late,
    NearQuota,
    NearExpiry,
    Called,
    Mailed,
    /// A call or a mail was given up.
    Undelivered,
    Resent,
    Dismissed,
    /// A job is still pending, and makes no progress.
    Stuck,
}

impl Outcome {
    pub fn word(self) -> &'static str {
        match self {
            Outcome::Copied => "copied",
            Outcome::Moved => "moved",
            Outcome::Replaced => "replaced",
            Outcome::Gone => "gone",
            Outcome::Failed => "failed",
            Outcome::Unknown => "unknown",
            Outcome::OnTime => "on_time",
            Outcome::Missing => "missing",
            Outcome::Late => "late",
            Outcome::NearQuota => "near_quota",
            Outcome::NearExpiry => "near_expiry",
            Outcome::Called => "called",
            Outcome::Mailed => "mailed",
            Outcome::Undelivered => "undelivered",
            Outcome::Resent => "resent",
            Outcome::Dismissed => "dismissed",
            Outcome::Stuck => "stuck",
        }
    }

    /// Returns whether a job with this outcome is given up.
    pub fn is_failure(self) -> bool {
        matches!(self, Self::Replaced | Self::Gone | Self::Failed | Self::Unknown | Self::Undelivered)
    }
}

/// An outcome, as the history has it. Fields that do not apply are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutcomeReport {
    pub outcome: Outcome,
    pub username: Option<Username>,
    /// The number of the event that caused it. Of several jobs, it is the first.
    pub job: u64,
    /// The number of jobs that it stands for.
    pub count: u64,
    /// A deadline's due time, or a user's expiry.
    pub due: u64,
    pub path: Vec<u8>,
    pub copied_to: Vec<u8>,
    pub moved_to: Vec<u8>,
    pub reason: String,
}

impl OutcomeReport {
    /// Returns whether it concerns only the operators, so that no mail to the user has it.
    pub fn is_for_operators(&self) -> bool {
        self.outcome == Outcome::Stuck || self.outcome == Outcome::Unknown && self.job > 0
    }
}

impl Automation {
    pub fn id(&self) -> AutomationId {
        AutomationId(self.name.clone(), self.incarnation)
    }
}

impl State {
    pub fn automation(&self, id: &AutomationId) -> Option<&Arc<Automation>> {
        self.automations.get(&id.0).filter(|row| row.incarnation == id.1)
    }

    /// Returns the jobs of one queue and state, oldest first.
    pub fn jobs(&self, id: &AutomationId, queue: Queue, state: JobState) -> impl DoubleEndedIterator<Item = u64> {
        self.job_blocks_of(id, queue, state).flat_map(|block| block.members())
    }

    pub fn job_count(&self, id: &AutomationId, state: JobState) -> u64 {
        let blocks = Queue::WITH_JOBS.into_iter().flat_map(|queue| self.job_blocks_of(id, queue, state));
        blocks.map(|block| u64::from(block.bits.count_ones())).sum()
    }

    pub fn has_job(&self, id: &AutomationId, queue: Queue, state: JobState, job: u64) -> bool {
        let wanted = JobBlock::of(id, queue, state, job);
        self.job_blocks.get(&wanted.key).is_some_and(|block| block.bits & wanted.bits != 0)
    }

    /// Returns the addresses that did not get their last mail, and that the automation still uses.
    pub fn refused_addresses(&self, automation: &Automation) -> Vec<RefusedAddress> {
        let is_named = |address: &str| automation.spec.mail.iter().any(|named| named == address);
        let id = automation.id();

        let mut found = Vec::new();
        for mark in self.automation_marks(&id) {
            let MarkValue::Refused(refused) = &mark.value else { continue };
            let is_in_use = match &refused.username {
                Some(username) => {
                    let is_own = self.user(username).is_some_and(|user| user.email == refused.address);
                    is_own && is_named(AutomationSpec::THE_USER)
                }
                None => is_named(&refused.address),
            };
            if is_in_use {
                found.push(refused.clone());
            }
        }
        found
    }

    pub(crate) fn job_blocks_of<'a>(
        &'a self,
        id: &AutomationId,
        queue: Queue,
        state: JobState,
    ) -> impl DoubleEndedIterator<Item = &'a Arc<JobBlock>> + use<'a> {
        self.job_blocks.range((id.clone(), queue, state, 0)..=(id.clone(), queue, state, u64::MAX))
    }

    /// Returns the state of a queue. One that has never run has judged all that came before its automation.
    pub fn queue(&self, automation: &Automation, queue: Queue) -> QueueState {
        let (id, through) = (automation.id(), if queue == Queue::Clock { automation.created_at } else { 0 });
        let stored = self.queue_states.get(&(queue, id.clone())).map(|run| QueueState::clone(run));
        stored.unwrap_or(QueueState { id, queue, runner: None, through, problem: String::new(), recent: Vec::new() })
    }

    pub fn automation_mark(&self, id: &AutomationId, subject: &str) -> Option<&MarkValue> {
        self.automation_marks.get(&(id.clone(), subject.to_owned())).map(|mark| &mark.value)
    }

    /// Returns the steps of a file's job that are done.
    pub fn delivered(&self, id: &AutomationId, job: u64) -> Delivered {
        match self.automation_mark(id, &job.to_string()) {
            Some(MarkValue::Delivered(done) | MarkValue::Publishing(done, _)) => done.clone(),
            _ => Delivered::default(),
        }
    }

    /// Returns the number of users whose last deadline has passed without a proven arrival.
    pub fn missed_deadlines(&self, automation: &Automation) -> u64 {
        let is_missed = |mark: &&Arc<AutomationMark>| {
            matches!(mark.value, MarkValue::Verdict { outcome: Outcome::Missing | Outcome::Unknown, .. })
        };
        let is_watched = !automation.spec.is_disabled && automation.spec.trigger.is_timed();
        if is_watched { self.automation_marks(&automation.id()).filter(is_missed).count() as u64 } else { 0 }
    }

    pub fn automation_marks<'a>(&'a self, id: &'a AutomationId) -> impl Iterator<Item = &'a Arc<AutomationMark>> {
        let from = (Included((id.clone(), String::new())), std::ops::Bound::Unbounded);
        self.automation_marks.range(from).take_while(move |mark| mark.id == *id)
    }
}
