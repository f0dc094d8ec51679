//! The move of a user's files to another home (`docs/protocol.md` 15). Its row stays for a while after its end.

use serde::{Deserialize, Serialize};

use crate::{AccountId, Amount, Epoch, LogIndex, LogTime, NodeId, Root, Username, WallTime};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Move {
    pub username: Username,
    /// Its drafts are staged under this number. No account has it.
    pub number: AccountId,
    pub from: Root,
    pub to: Root,
    pub options: MoveOptions,
    pub stage: MoveStage,
    /// The new home was found empty and apart from the old one. Only then may anything in it be removed.
    pub owns_target: bool,
    pub runner: Option<Runner>,
    /// No node takes it up until it is resumed.
    pub is_paused: bool,
    /// Attempts in a row that have failed, and why the last one did.
    pub failures: u32,
    pub error: String,
    pub retry_at: LogTime,
    pub progress: MoveProgress,
    pub begun: WallTime,
    pub revision: LogIndex,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveOptions {
    /// KB/s; 0 = unlimited.
    pub bandwidth: u64,
    /// How long the switch waits for a moment without sessions, before it cuts them.
    pub grace_seconds: u32,
    /// The files in the home that is given up stay there.
    pub keeps_files: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MoveStage {
    /// The user works in the old home.
    Copying,
    /// The user is locked out, and the last changes are copied.
    Switching,
    /// The user has the new home. The old files are being removed.
    Removing,
    /// It was cancelled. The copies are being removed.
    Undoing,
    Done,
    Cancelled,
}

/// The one epoch that works on a move. No other does until it has let go, or has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Runner {
    pub node: NodeId,
    pub epoch: Epoch,
    /// An administrator has changed the move, so all that it may still do is let go.
    pub is_recalled: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveProgress {
    pub done: Amount,
    pub total: Amount,
    /// Empty: nothing.
    pub waits_for: String,
}

impl Move {
    pub fn is_open(&self) -> bool {
        !matches!(self.stage, MoveStage::Done | MoveStage::Cancelled)
    }

    pub fn is_before_switch(&self) -> bool {
        matches!(self.stage, MoveStage::Copying | MoveStage::Switching)
    }

    /// The homes whose files it may read or remove. Nobody else lives there.
    pub(crate) fn reserved(&self) -> impl Iterator<Item = &Root> {
        let is = |stage| self.is_before_switch() || self.stage == stage;
        [is(MoveStage::Removing).then_some(&self.from), is(MoveStage::Undoing).then_some(&self.to)]
            .into_iter()
            .flatten()
    }
}
