//! Commands of moves (`docs/protocol.md` 15).

use serde::{Deserialize, Serialize};

use crate::{Amount, MoveOptions, MoveProgress, Root, Username};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveCommand {
    pub username: Username,
    pub step: MoveStep,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MoveStep {
    /// `sealed`: the new home is a storage of the user's own.
    Begin {
        to: Root,
        sealed: Option<Vec<u8>>,
        options: MoveOptions,
    },
    Pause,
    Resume {
        bandwidth: Option<u64>,
    },
    /// `keeps_files` also ends a removal that has begun.
    Cancel {
        keeps_files: bool,
    },
    /// A node's own, under one of its numbers.
    Run(RunnerStep),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RunnerStep {
    /// The node becomes the runner.
    Adopt,
    Report(MoveProgress),
    /// The new home was empty, and is no part of the old one.
    Claim,
    /// Cuts the user's sessions, and refuses new ones.
    Lock,
    /// The new home holds all files, and this is their sum.
    Switch(Amount),
    /// The home that is given up is cleared.
    Finish,
    /// The node lets go.
    Release(Option<MoveFailure>),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveFailure {
    pub why: String,
    /// Another attempt would end alike.
    pub is_lasting: bool,
    /// Files were copied before it. So a long move outlasts any number of short faults.
    pub has_advanced: bool,
}
