//! The steps of an import. Each may come twice and does nothing twice, so a tool that was killed sends all of them again.

use serde::{Deserialize, Serialize};

use crate::{LogIndex, Name, PasswordMark, UserSpec, Username};

/// Users of one `Stage`: each touches 19 rows.
pub const STAGED_AT_ONCE: usize = 100;

/// Opens a run, or finds the one of the same plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BeginRun {
    pub source: Name,
    pub plan: [u8; 32],
    /// The source's standing run when the plan was made.
    pub follows: LogIndex,
    pub to_create: u64,
    /// The key of the plan's password marks.
    pub sealed_key: Vec<u8>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdvanceRun {
    pub source: Name,
    pub run: LogIndex,
    pub step: RunStep,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RunStep {
    /// Creates users that nobody sees yet.
    Stage(Vec<ImportedUser>),
    /// Shows all of them at one index.
    Show,
    /// Changes a user, if it is still at the revision that the plan saw.
    Change {
        user: Box<ImportedUser>,
        revision: LogIndex,
    },
    /// Likewise disables one that the source no longer has.
    Disable {
        username: Username,
        revision: LogIndex,
    },
    Finish,
    /// Undoes the next slice of the run; with `all`, of every run of the source.
    Undo {
        all: bool,
    },
}

/// A user as its source has it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportedUser {
    pub username: Username,
    /// Its hash may be left out where the mark is the one of the stored password.
    pub spec: UserSpec,
    /// `None`: no password.
    pub password: Option<PasswordMark>,
}
