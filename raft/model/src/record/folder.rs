//! Virtual folders, and their mounts in the views of users.

use super::change::{Fields, JsonText};
use super::extensible::extensible;
use crate::{AccountId, Limits, SealedSecret, SessionId};
use crate::{Name, NewSecret, Record, Root};

pub type Folder = Record<FolderSpec>;

/// The caller-supplied fields of a folder.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FolderSpec {
    /// The absolute path on the nodes, as the caller gave it.
    pub mapped_path: String,
    pub description: String,
    /// The root whose account counts the folder's files. A folder without one cannot be mounted.
    pub root: Option<Root>,
    /// The folder's relative path within `root`. It may contain `%username%` and `%role%`.
    pub subpath: String,
    /// Bytes; 0 = unlimited.
    pub quota_size: u64,
    pub quota_files: u64,
    pub new_secret: NewSecret,
}

extensible!(FolderSpec: mapped_path [description + root subpath quota_size quota_files new_secret]);

impl FolderSpec {
    /// Returns the folder's own quota. [`crate::State::folder_limits`] has the limits in force.
    pub fn limits(&self) -> Limits {
        Limits::of(self.quota_size, self.quota_files)
    }

    /// Returns the folder's whole path on its storage, with any placeholders.
    pub fn location(&self) -> Option<Root> {
        self.root.as_ref()?.join(&self.subpath).ok()
    }

    pub(super) fn shown_fields(&self) -> Fields {
        vec![
            ("mapped_path", self.mapped_path.shown()),
            ("description", self.description.shown()),
            ("root", self.root.shown()),
            ("subpath", self.subpath.shown()),
            ("quota_size", self.quota_size.shown()),
            ("quota_files", self.quota_files.shown()),
        ]
    }
}

/// A folder mounted at a virtual path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mount {
    pub folder: Name,
    pub virtual_path: String,
    /// SFTPGo's quota of a mount. The folder holds the quota here, so only a dormant group has a positive value. −1
    /// asks to count the folder in the user's quota, and is refused for a user who has one.
    pub quota_size: i64,
    pub quota_files: i64,
    /// The relative path of the part of the folder that is mounted. Empty means all of it.
    pub subpath: String,
    pub read_only: bool,
}

extensible!(Mount: folder [virtual_path + subpath read_only] quota_size quota_files);

impl Mount {
    /// Returns whether this mount gives all the access that `other` gives.
    pub(crate) fn covers(&self, other: &Mount) -> bool {
        (&self.virtual_path, &self.folder, &self.subpath) == (&other.virtual_path, &other.folder, &other.subpath)
            && (other.read_only || !self.read_only)
    }

    /// Returns a writable mount of a whole folder.
    pub fn new(folder: Name, virtual_path: &str) -> Self {
        Mount {
            folder,
            virtual_path: virtual_path.into(),
            quota_size: 0,
            quota_files: 0,
            subpath: String::new(),
            read_only: false,
        }
    }
}
/// The place that a mount shows to one user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MountTarget {
    /// The root of `account`.
    pub root: Root,
    /// The relative path within `root`, without placeholders. Empty means all of it.
    pub subpath: String,
    pub account: AccountId,
    /// The settings of the folder's own store, if it has one.
    pub secret: Option<std::sync::Arc<SealedSecret>>,
}

/// A session's use of a folder's account. It counts there like a session (protocol rule 17.4).
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Visit {
    pub session: SessionId,
    /// The number of the command that began the visit.
    pub number: u64,
    pub account: AccountId,
}
