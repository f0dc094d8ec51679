//! What all sessions of a node share.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use flotilla_auth::VerifierConfig;
use flotilla_cluster::Cluster;
use flotilla_model::Root;
use flotilla_vfs::Durability;

use crate::actions::Actions;
use crate::captures::Captures;
use crate::door::Door;
use crate::journal::Journal;
use crate::ledger::{Ledger, LedgerConfig};
use crate::open_inodes::OpenInodes;
use crate::storages::Storages;

/// Bounds and choices of the core.
#[derive(Clone, Debug)]
pub struct CoreConfig {
    pub durability: Durability,
    /// An upload is published at its OPEN, and goes on in place.
    pub in_place: bool,
    /// How long an interrupted upload is kept. Zero: not at all.
    pub keep: Duration,
    /// One that was cut sooner than this is not kept.
    pub keep_after: Duration,
    /// An upload makes the folders of its path.
    pub create_missing_folders: bool,
    /// Changes of mode, owner and times are answered with OK, and not made.
    pub ignore_attributes: bool,
    /// OPENs on a store that are no further apart form a series. Zero: none do.
    pub series_gap: Duration,
    pub actions: Option<Arc<Actions>>,
    /// The hook judges an upload before it is published.
    pub reviews_uploads: bool,
    /// Whether what users do with files enters the history.
    pub file_events: bool,
    /// Begins the `sender` of log lines about files.
    pub sender_prefix: &'static str,
    pub storage_paths: StoragePaths,
    /// Opens the storages that users have of their own.
    pub opener: Option<Arc<dyn crate::own_storages::Opener>>,
    /// Open files and directories of one session.
    pub handles_per_session: usize,
    /// File operations of one session that run at one time.
    pub jobs_per_session: usize,
    /// Sessions of this node, logins under way included.
    pub sessions: usize,
    pub verifier: VerifierConfig,
    pub ledger: LedgerConfig,
}

impl Default for CoreConfig {
    fn default() -> Self {
        CoreConfig {
            durability: Durability::Close,
            in_place: false,
            keep: Duration::from_secs(24 * 3_600),
            keep_after: Duration::from_secs(1),
            create_missing_folders: false,
            ignore_attributes: false,
            series_gap: Duration::ZERO,
            actions: None,
            reviews_uploads: false,
            file_events: true,
            sender_prefix: "",
            storage_paths: StoragePaths::default(),
            opener: None,
            handles_per_session: 256,
            jobs_per_session: 64,
            sessions: 4096,
            verifier: VerifierConfig::default(),
            ledger: LedgerConfig::default(),
        }
    }
}

/// Where this node has its storages, for logs and hooks.
#[derive(Clone, Debug, Default)]
pub struct StoragePaths(pub BTreeMap<String, PathBuf>);

impl StoragePaths {
    /// A client's absolute path on this machine. Empty for none.
    pub fn of(&self, home: &Root, path: &[u8]) -> PathBuf {
        let found = self.0.get(home.storage.as_str()).zip(path.strip_prefix(b"/"));
        found.map(|(storage, below)| storage.join(home.path()).join(OsStr::from_bytes(below))).unwrap_or_default()
    }
}

pub(crate) struct Services {
    pub journal: Arc<Journal>,
    pub config: CoreConfig,
    pub cluster: Arc<dyn Cluster>,
    pub ledger: Ledger,
    pub storages: Arc<Storages>,
    pub open_inodes: OpenInodes,
    pub captures: Captures,
    pub door: Arc<Door>,
}
