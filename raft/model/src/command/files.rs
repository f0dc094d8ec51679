//! Commands for file events and their actions (protocol section 12).

use serde::{Deserialize, Serialize};

use crate::event::Detail;
use crate::{BatchId, Epoch, FileEvent, NodeId};

/// The maximum number of events or actions in one command.
pub const MAX_BATCH: usize = 140;
/// The maximum number of events in [`FilesCommand::Tell`].
pub const MAX_FILE_EVENTS: usize = 25;
/// The maximum number of pending actions in the cluster. Further ones wait in the backlog.
pub const MAX_PENDING_ACTIONS: usize = 10_000;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FilesCommand {
    /// Appends events to the history. `lost` counts the events that the node dropped. From feature level
    /// `FULL_HISTORY` on, `Record` replaces this and `Owe`.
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
    /// Appends file events to the history and records their hook calls, unless this batch was applied before.
    Record {
        batch: BatchId,
        reports: Vec<FileReport>,
    },
    /// Makes actions from the backlog pending, as far as there is room. Each brings its event from the history.
    Load(Vec<crate::PendingAction>),
    /// Stops retrying these pending or backlogged actions.
    GiveUp {
        actions: Vec<u64>,
        reason: String,
    },
    /// Moves given-up actions to the backlog. Other numbers are ignored, and then the reply has no revision.
    Resend(Vec<u64>),
    /// Forgets given-up actions. Other numbers are ignored, and then the reply has no revision.
    Dismiss(Vec<u64>),
}

/// A file operation as its node reports it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileReport {
    pub event: FileEvent,
    pub details: Vec<Detail>,
    /// Whether the hook must be called for the event.
    pub owes_action: bool,
}

impl FilesCommand {
    /// Returns the number of events or actions in the command.
    pub(crate) fn item_count(&self) -> usize {
        match self {
            Self::Tell { events, .. } => events.len(),
            Self::Record { reports, .. } => reports.len(),
            Self::Load(actions) => actions.len(),
            Self::GiveUp { actions, .. } | Self::Resend(actions) | Self::Dismiss(actions) => actions.len(),
            Self::Owe(_) | Self::Adopt { .. } | Self::Done { .. } => 1,
        }
    }
}
