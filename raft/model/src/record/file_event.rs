//! What users did with files, and the actions that are owed for it (`docs/protocol.md` 12).

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{Epoch, Name, NodeId, Root, SessionId, State, Username};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FileVerb {
    Upload,
    Download,
    Delete,
    Rename,
    Mkdir,
    Rmdir,
    Symlink,
    Hardlink,
    SshCommand,
}

impl FileVerb {
    /// SFTPGo's name of the action, where it has one.
    pub fn name(self) -> &'static str {
        match self {
            FileVerb::Upload => "upload",
            FileVerb::Download => "download",
            FileVerb::Delete => "delete",
            FileVerb::Rename => "rename",
            FileVerb::Mkdir => "mkdir",
            FileVerb::Rmdir => "rmdir",
            FileVerb::Symlink => "symlink",
            FileVerb::Hardlink => "hardlink",
            FileVerb::SshCommand => "ssh_cmd",
        }
    }
}

/// With SFTPGo's numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FileStatus {
    Ok = 1,
    Failed = 2,
    QuotaExceeded = 3,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileEvent {
    pub verb: FileVerb,
    pub status: FileStatus,
    pub session: SessionId,
    pub username: Username,
    pub role: Option<Name>,
    pub address: String,
    pub protocol: String,
    pub home: Root,
    /// As the client sees them, from `/` on. Empty where the verb has none.
    pub path: Vec<u8>,
    pub target: Vec<u8>,
    pub command: String,
    /// The file's size after an upload, and the bytes sent in a download.
    pub size: u64,
    pub elapsed_ms: u64,
    /// By its node's clock, since 1970.
    pub at_ms: u64,
}

/// A hook that has yet to run to its end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwedAction {
    /// That of its event in the history.
    pub number: u64,
    pub runner: (NodeId, Epoch),
    pub event: FileEvent,
}

impl State {
    /// Oldest first.
    pub fn owed_actions(&self) -> impl ExactSizeIterator<Item = &Arc<OwedAction>> {
        self.owed_actions.rows()
    }
}
