//! The steps of an import. Each is idempotent, so an importer that was killed sends them all again.

use serde::{Deserialize, Serialize};

use crate::{LogIndex, Name, PasswordDigest, UserSpec, Username};

/// The maximum number of users in one [`RunStep::Stage`]. Each touches 19 rows.
pub const MAX_STAGED_USERS: usize = 100;

/// Begins an import run, or returns the existing run of the same plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BeginRun {
    pub source: Name,
    pub plan: [u8; 32],
    /// The source's latest import that was in effect when the plan was made. The command is refused if that has
    /// changed.
    pub follows: LogIndex,
    pub to_create: u64,
    /// The key with which the plan's password digests were computed, in encrypted form.
    pub sealed_key: Vec<u8>,
}

/// Applies one step of an import run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdvanceRun {
    pub source: Name,
    pub run: LogIndex,
    pub step: RunStep,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RunStep {
    /// Creates hidden users.
    Stage(Vec<ImportedUser>),
    /// Makes all staged users visible at one index.
    Show,
    /// Changes a user, if it is still at the revision that the plan saw.
    Change {
        user: Box<ImportedUser>,
        revision: LogIndex,
    },
    /// Disables a user that the import source no longer has, if the user is still at `revision`.
    Disable {
        username: Username,
        revision: LogIndex,
    },
    Finish,
    /// Undoes the next batch of the run. With `all`, it covers every run of the source.
    Undo {
        all: bool,
    },
}

/// A user as read from an import source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportedUser {
    pub username: Username,
    /// The user's fields. The hash may be omitted if `password` matches the stored password's digest.
    pub spec: UserSpec,
    /// The password's digest, or `None` if the user has no password.
    pub password: Option<PasswordDigest>,
}
