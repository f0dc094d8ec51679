//! Commands for users who come from a directory outside the cluster.

use serde::{Deserialize, Serialize};

use crate::{LogIndex, UserSpec, Username};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DirectoryCommand {
    Answer(Box<DirectoryAnswer>),
    /// Lets the directory's next answer replace the fields that admins have edited.
    Reset(Username),
}

/// Creates a user, or updates the fields that no admin has edited.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DirectoryAnswer {
    pub directory: String,
    pub username: Username,
    /// The user's revision, or `None` if the user must not exist.
    pub expected_revision: Option<LogIndex>,
    pub spec: UserSpec,
    /// The sealed settings of the user's own store, if they have changed.
    pub sealed: Option<Vec<u8>>,
}
