//! The commands with which an automation's work is claimed and recorded (protocol section 23).

use serde::{Deserialize, Serialize};

use crate::{AutomationId, MarkValue, OutcomeReport, Queue};

/// The maximum number of jobs in one command, and so in one mail.
pub const MAX_JOBS: usize = 20_000;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AutomationCommand {
    pub id: AutomationId,
    pub step: AutomationStep,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AutomationStep {
    /// Makes the sending epoch the queue's runner, unless a living one is.
    Claim(Queue),
    /// Apply takes this only from the queue's runner.
    Run(Queue, QueueStep),
    /// Tells a waiting job that a store has rewritten its file for new attributes. The values are inodes.
    Rewritten { from: u64, to: u64 },
    /// Makes given-up jobs pending again. An empty list stands for all.
    Resend(Vec<u64>),
    /// Forgets given-up jobs. An empty list stands for all.
    Dismiss(Vec<u64>),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum QueueStep {
    Release,
    /// Raises the queue's `through`.
    Advance(u64),
    Problem(String),
    /// Sets or removes a mark. With a report, it also records that outcome and queues its notices.
    Mark {
        subject: String,
        value: Option<MarkValue>,
        report: Option<Box<OutcomeReport>>,
    },
    /// Ends jobs with one outcome. That of a file's job queues its notices.
    Finish {
        jobs: Vec<u64>,
        report: Box<OutcomeReport>,
    },
}
