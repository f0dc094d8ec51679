//! Commands that move a user's files to another home (protocol section 15).

use serde::{Deserialize, Serialize};

use crate::{Amount, MoveOptions, MoveProgress, Root, Username};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveCommand {
    pub username: Username,
    pub step: MoveStep,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MoveStep {
    /// Begins a move. `sealed` is set if the new home is the user's own storage.
    Begin {
        to: Root,
        sealed: Option<Vec<u8>>,
        options: MoveOptions,
    },
    Pause,
    Resume {
        bandwidth: Option<u64>,
    },
    /// Cancels the move. `keeps_files` also stops a removal that has begun.
    Cancel {
        keeps_files: bool,
    },
    /// A step of the runner. It must be sent as a node's numbered command.
    Run(RunnerStep),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RunnerStep {
    /// The node becomes the runner.
    Adopt,
    Report(MoveProgress),
    /// Records that the new home was empty and is not part of the old one.
    Claim,
    /// Cuts the user's sessions, and refuses new ones.
    Lock,
    /// Switches to the new home, which now holds all files. The amount is their total.
    Switch(Amount),
    /// Ends the move, after the abandoned home was cleaned up.
    Finish,
    /// The node stops being the runner.
    Release(Option<MoveFailure>),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveFailure {
    pub why: String,
    /// Whether a retry would fail in the same way.
    pub is_lasting: bool,
    /// Whether files were copied before the failure. That resets the failure count, so a long move survives any number
    /// of transient faults.
    pub has_advanced: bool,
}
