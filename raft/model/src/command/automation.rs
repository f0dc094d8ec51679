//! The commands with which an automation's work is claimed and recorded (protocol section 23).

use serde::{Deserialize, Serialize};

use super::FileReport;
use crate::{AutomationId, MarkValue, OutcomeReport, Queue, SessionId};

/// The maximum number of jobs in one command, and so in one mail.
pub const MAX_JOBS: usize = 20_000;
/// The maximum number of a runner's steps in one command, and so of the jobs in one batch.
pub const MAX_STEPS: usize = 32;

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
    /// Ends given-up or waiting jobs. An empty list stands for all given-up ones.
    Dismiss(Vec<u64>),
    /// Records what a session does at the name of a job's file. Apply refuses it if the job has ended.
    File { job: u64, step: FileStep },
    /// Reports that the report's job makes no progress. Any node may send it, because the queue may have no runner.
    Stuck { queue: Queue, report: Box<OutcomeReport> },
    /// Queues jobs for files that exist. Each comes with its [rank](crate::PendingFile::rank), unless it goes last.
    QueueFiles(Vec<(FileReport, Option<u64>)>),
    /// Like [`Self::Run`], for the steps of several jobs in their order.
    RunAll(Queue, Vec<QueueStep>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FileStep {
    BeginWrite(SessionId),
    EndWrite {
        session: SessionId,
        has_failed: bool,
    },
    /// The version is now under its side name, as this inode.
    Keep {
        inode: u64,
        birth_ns: i64,
        loss: crate::Loss,
    },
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
    /// Records that an attempt at a job may have an effect.
    Begin(u64),
    /// Ends a job that has nothing to report.
    Drop(u64),
    /// Records that the file of a given-up job is gone, so that it holds no later job.
    ForgetFile(u64),
    /// Lowers the queue's `through`, after a clock was ahead.
    Rewind(u64),
}
