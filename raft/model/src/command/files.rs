//! Commands for file events and their actions (protocol section 12).

use serde::{Deserialize, Serialize};

use crate::{Epoch, FileEvent, NodeId};

/// The maximum number of events in one command.
pub const MAX_FILE_EVENTS: usize = 25;
/// The maximum number of pending actions in the cluster.
pub const MAX_PENDING_ACTIONS: usize = 10_000;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FilesCommand {
    /// Appends events to the history. `lost` counts the events that the node dropped.
    Tell {
        events: Vec<FileEvent>,
        lost: u64,
    },
    /// Appends a file event to the history, and records a pending hook call for it. The node that served the file
    /// operation must make the call.
    Owe(Box<FileEvent>),
    /// Reassigns a pending hook call to another node, after the node responsible for it has lost its lease.
    Adopt {
        action: u64,
        runner: (NodeId, Epoch),
    },
    Done {
        action: u64,
    },
}
