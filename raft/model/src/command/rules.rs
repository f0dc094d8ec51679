//! The commands and events of transfer quotas and retention (protocol section 20).

use serde::{Deserialize, Serialize};

use crate::{Direction, LogIndex, Name, RetentionCounts, SessionId, Transferred, Username};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RulesCommand {
    pub username: Username,
    /// The role of the calling admin. The user must have it too.
    pub role: Option<Name>,
    pub step: RulesStep,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RulesStep {
    ExchangeShare(ExchangeShare),
    /// Sets the transfer counters, or adds to them.
    SetTransferred {
        bytes: Transferred,
        adds: bool,
    },
    /// Opens a retention run, unless one is open.
    RequestRetention,
    ReportRetention(RetentionReport),
}

/// Ends a node's share of a transfer quota, and takes a new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExchangeShare {
    pub incarnation: LogIndex,
    pub direction: Direction,
    /// The bytes of the old share that were not transferred.
    pub unused: u64,
    /// The least useful size of the new share. 0 takes none.
    pub needed: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetentionReport {
    pub runner: SessionId,
    /// What was removed since the last report.
    pub removed: RetentionCounts,
    /// The outcome, if the run is finished.
    pub outcome: Option<Result<(), String>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RulesEvent {
    TransferredSet { before: Transferred, after: Transferred },
    RetentionRequested,
    RetentionFinished { removed: RetentionCounts, error: String },
}
