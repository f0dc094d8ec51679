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
    /// Begins moving the user's files to `to`. If that is on a storage of the user's own, `sealed` holds its encrypted
    /// settings.
    Begin {
        to: Root,
        sealed: Option<Vec<u8>>,
        options: MoveOptions,
    },
    Pause,
    Resume {
        bandwidth: Option<u64>,
    },
    /// Cancels the move. With `keeps_files`, no more files are deleted, even if the cleanup has already begun.
    Cancel {
        keeps_files: bool,
    },
    /// A step by the node that carries out the move. It must be sent with a `CommandId::Node`.
    Run(RunnerStep),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RunnerStep {
    /// Assigns the move to the sending node.
    Adopt,
    Report(MoveProgress),
    /// Records that the new home was empty and is not part of the old one.
    Claim,
    /// Terminates the user's sessions, and refuses new logins.
    Lock,
    /// Switches the user to the new home folder, which now holds all of the user's files. The value is the total size
    /// and number of those files.
    Switch(Amount),
    /// Ends a move of a user's files, after the cleanup of the home folder that the user no longer needs.
    Finish,
    /// The sending node stops working on the move, and reports its failure if there was one.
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
