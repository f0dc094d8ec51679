//! Commands about what users did with files (`docs/protocol.md` 12).

use serde::{Deserialize, Serialize};

use crate::{Epoch, FileEvent, NodeId};

/// Events of one command.
pub const MAX_FILE_EVENTS: usize = 25;
/// Actions that the whole cluster owes.
pub const MAX_OWED_ACTIONS: usize = 10_000;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FilesCommand {
    /// For the history. The node has left out `lost` further ones.
    Tell {
        events: Vec<FileEvent>,
        lost: u64,
    },
    /// For the history, and the session's node owes an action for it.
    Owe(Box<FileEvent>),
    /// Takes over an action whose runner's epoch has ended.
    Adopt {
        action: u64,
        runner: (NodeId, Epoch),
    },
    Done {
        action: u64,
    },
}
