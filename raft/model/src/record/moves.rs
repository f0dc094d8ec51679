//! Moves of a user's files to another home (protocol section 15).

use serde::{Deserialize, Serialize};

use crate::{AccountId, Amount, Epoch, LogIndex, LogTime, NodeId, Root, Username, WallTime};

/// The state of a move. The row is retained for a while after the move ends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Move {
    pub username: Username,
    /// The id under which the move's unfinished uploads are staged. It is allocated like an account id, but belongs to
    /// no account.
    pub number: AccountId,
    pub from: Root,
    pub to: Root,
    pub options: MoveOptions,
    pub stage: MoveStage,
    /// The new home was found empty and separate from the old one. Only then may files in it be removed.
    pub owns_target: bool,
    pub runner: Option<Runner>,
    /// No node runs the move until it is resumed.
    pub is_paused: bool,
    /// The number of consecutive failed attempts. `error` describes the last one.
    pub failures: u32,
    pub error: String,
    pub retry_at: LogTime,
    pub progress: MoveProgress,
    pub begun: WallTime,
    pub revision: LogIndex,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveOptions {
    /// KiB/s; 0 = unlimited.
    pub bandwidth: u64,
    /// How long the move waits for the user to have no sessions, before it terminates them to switch homes.
    pub grace_seconds: u32,
    /// Whether the files in the abandoned home are left in place.
    pub keeps_files: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MoveStage {
    /// The files are being copied, while the user still works in the old home.
    Copying,
    /// The user is locked out, and the last changes are copied.
    Switching,
    /// The user has the new home. The old files are being removed.
    Removing,
    /// The move was cancelled. The copies are being removed.
    Undoing,
    Done,
    Cancelled,
}

/// The node that carries out a move. No other node can take over until this one releases the move or loses its lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Runner {
    pub node: NodeId,
    pub epoch: Epoch,
    /// Whether the node must stop and release the move, because an administrator has paused, resumed or cancelled it.
    pub is_recalled: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveProgress {
    pub done: Amount,
    pub total: Amount,
    /// The condition that the move is waiting for, or an empty string.
    pub waits_for: String,
}

impl Move {
    pub fn is_open(&self) -> bool {
        !matches!(self.stage, MoveStage::Done | MoveStage::Cancelled)
    }

    pub fn is_before_switch(&self) -> bool {
        matches!(self.stage, MoveStage::Copying | MoveStage::Switching)
    }

    /// Returns the homes whose files the move may read or remove. No other user may have a home there.
    pub(crate) fn reserved(&self) -> impl Iterator<Item = &Root> {
        let is = |stage| self.is_before_switch() || self.stage == stage;
        [is(MoveStage::Removing).then_some(&self.from), is(MoveStage::Undoing).then_some(&self.to)]
            .into_iter()
            .flatten()
    }
}
