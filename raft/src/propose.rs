//! Proposals. This module carries a node's commands to the leader's log, and returns their replies.

mod crowd;
mod forward;
mod inbox;
mod leader;
mod split;
mod submit;

use flotilla_model::{Envelope, LogIndex, Reply};
use serde::{Deserialize, Serialize};

pub use forward::Forwarder;
pub use inbox::Urgency;
pub use leader::LeaderQueue;
pub use submit::Proposer;

/// The maximum number of commands in one log entry, or in one batch that is forwarded to the leader.
pub const GROUP_COMMANDS: usize = 256;
/// The maximum size in bytes of one log entry, or of one batch of commands that is forwarded to the leader. A single
/// larger command is refused.
pub const GROUP_BYTES: usize = 1 << 20;

/// The outcome of one attempt to append a command to the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    Applied {
        index: LogIndex,
        reply: Reply,
    },
    /// This attempt did not append the command to the Raft log, and never will.
    NotAppended(String),
    /// The command may have been appended to the Raft log, and may still be committed.
    Unknown(String),
}

/// A group of commands sent to the leader.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ForwardedCommands {
    pub commands: Vec<Envelope>,
    pub within_ms: u64,
}

/// Returns the approximate size of a command in an entry, in bytes.
pub fn size_of(envelope: &Envelope) -> usize {
    postcard::serialized_size(envelope).unwrap_or(GROUP_BYTES)
}
