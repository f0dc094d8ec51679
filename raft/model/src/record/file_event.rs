//! Users' file operations (protocol section 12).

use serde::{Deserialize, Serialize};

use super::extensible::extensible;
use crate::{Epoch, Name, NodeId, Root, SessionId, Username};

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
    /// A stored file was given another size. Nodes report it from feature level `TRUNCATIONS` on.
    Truncate,
}

impl FileVerb {
    /// Returns the action's name, which is SFTPGo's where it has one.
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
            FileVerb::Truncate => "truncate",
        }
    }
}

/// The outcome of a file operation, numbered as in SFTPGo.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FileStatus {
    Ok = 1,
    Failed = 2,
    QuotaExceeded = 3,
}

/// A user's file operation, as the history and the hooks see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileEvent {
    pub verb: FileVerb,
    pub status: FileStatus,
    pub session: SessionId,
    pub username: Username,
    pub role: Option<Name>,
    pub address: String,
    /// The protocol as stored. [`FileEvent::protocol()`] gives the parts to show.
    pub protocol: String,
    pub home: Root,
    /// The file's absolute path as the client sees it. `target` has the same form. Each is empty if the operation has
    /// no such path.
    pub path: Vec<u8>,
    pub target: Vec<u8>,
    pub command: String,
    /// The file's size after an upload or a truncation, and the bytes sent in a download.
    pub size: u64,
    pub elapsed_ms: u64,
    /// Unix milliseconds, by the node's clock.
    pub at_ms: u64,
    /// The virtual folders that hold `path` and `target`. A path outside them is in `home`.
    pub mounts: Vec<EventMount>,
}

extensible!(FileEvent: verb status session username role address protocol home path target [command + mounts]
    size elapsed_ms at_ms);

/// A virtual folder as it was mounted at the time of an event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventMount {
    pub folder: Name,
    pub virtual_path: String,
    /// The location of the mounted files, including any subpath.
    pub root: Root,
}

impl FileEvent {
    pub fn protocol(&self) -> crate::StoredProtocol<'_> {
        crate::StoredProtocol::parse(&self.protocol)
    }

    /// Returns the virtual folder that holds a client's absolute path.
    pub fn mount_of(&self, path: &[u8]) -> Option<&EventMount> {
        self.mounts
            .iter()
            .find(|mount| matches!(path.strip_prefix(mount.virtual_path.as_bytes()), Some([] | [b'/', ..])))
    }

    /// Returns the root that holds a client's absolute path, and the absolute path within that root.
    pub fn locate<'a>(&'a self, path: &'a [u8]) -> (&'a Root, &'a [u8]) {
        self.mount_of(path).map_or((&self.home, path), |mount| (&mount.root, &path[mount.virtual_path.len()..]))
    }

    /// Returns the total length of the event's paths, which make up most of its size.
    pub fn path_bytes(&self) -> usize {
        let mounts = self.mounts.iter().map(|mount| mount.virtual_path.len() + mount.root.path().len());
        self.home.path().len() + self.path.len() + self.target.len() + mounts.sum::<usize>()
    }
}

/// The id of a node's batch of file events. Each batch has a greater id than the one before. The state retains each
/// node's last id, so that a batch is applied once even if it is repeated under a new lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct BatchId {
    pub node: NodeId,
    pub epoch: Epoch,
    pub sequence: u64,
}
