//! The configuration and services that all sessions of a node share.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use flotilla_archive::{Archive, History};
use flotilla_auth::VerifierConfig;
use flotilla_cluster::Cluster;
use flotilla_model::{Root, UploadMode};
use flotilla_vfs::Durability;

use crate::events::actions::Actions;
use crate::events::journal::Journal;
use crate::ledger::captures::Captures;
use crate::ledger::open_inodes::OpenInodes;
use crate::ledger::{Ledger, LedgerConfig};
use crate::login_monitor::LoginMonitor;
use crate::rules::UploadPlace;
use crate::session::refusals::RefusalPacer;
use crate::storages::Storages;

/// The settings and limits of the session core.
#[derive(Clone, Debug)]
pub struct CoreConfig {
    pub durability: Durability,
    /// The mode of the users who have none.
    pub upload_mode: UploadMode,
    /// The time for which an interrupted upload is kept. Zero disables keeping.
    pub keep: Duration,
    /// The time that an upload must have run to be kept after an interruption.
    pub keep_after: Duration,
    /// Whether an upload creates its missing parent folders.
    pub create_missing_folders: bool,
    /// Whether changes of mode, owner and times are acknowledged but not applied.
    pub ignore_attributes: bool,
    /// The maximum time between two OPENs for them to count as a bulk transfer, which needs fewer object store
    /// requests. Zero disables this optimization.
    pub series_gap: Duration,
    pub actions: Option<Arc<Actions>>,
    pub notifier: Option<Arc<dyn crate::events::notices::Notifier>>,
    /// The time after which an automation's job that makes no progress is reported.
    pub stuck_job_time: Duration,
    /// The time for which retention ignores that the clock has jumped ahead.
    pub clock_jump_time: Duration,
    /// Whether the `upload` hook accepts or refuses a file before it gets its final name.
    pub reviews_uploads: bool,
    /// Whether file events are recorded in the history.
    pub file_events: bool,
    /// Whether a client's reply waits until the event of its operation is in the Raft log.
    pub strict_events: bool,
    /// Whether uploads over every protocol get a checksum, if they are written in order.
    pub checksums: bool,
    /// The archive from which the events of backlogged hook calls are read.
    pub archive: Option<Arc<Archive>>,
    /// The prefix of the `sender` field in log lines about files.
    pub sender_prefix: &'static str,
    pub storage_paths: StoragePaths,
    /// Opens per-user storages.
    pub user_storage_factory: Option<Arc<dyn crate::storages::own::UserStorageFactory>>,
    /// The maximum number of open files and directories per session.
    pub handles_per_session: usize,
    /// The maximum number of concurrent file operations per session.
    pub jobs_per_session: usize,
    /// The maximum number of sessions on this node, including logins in progress.
    pub sessions: usize,
    /// The zone of users' access times.
    pub time_zone: crate::rules::TimeZone,
    pub verifier: VerifierConfig,
    /// Verifies one-time codes. Without it, a user who needs one cannot log in.
    pub codes: Option<Arc<crate::credentials::codes::Codes>>,
    pub ledger: LedgerConfig,
}

impl Default for CoreConfig {
    fn default() -> Self {
        CoreConfig {
            durability: Durability::Close,
            upload_mode: UploadMode::Whole,
            keep: Duration::from_secs(24 * 3_600),
            keep_after: Duration::from_secs(1),
            create_missing_folders: false,
            ignore_attributes: false,
            series_gap: Duration::ZERO,
            actions: None,
            notifier: None,
            stuck_job_time: Duration::from_mins(5),
            clock_jump_time: Duration::from_hours(24),
            reviews_uploads: false,
            file_events: true,
            strict_events: false,
            checksums: false,
            archive: None,
            sender_prefix: "",
            storage_paths: StoragePaths::default(),
            user_storage_factory: None,
            handles_per_session: 256,
            jobs_per_session: 64,
            sessions: 4096,
            time_zone: crate::rules::TimeZone::UTC,
            verifier: VerifierConfig::default(),
            codes: None,
            ledger: LedgerConfig::default(),
        }
    }
}

impl CoreConfig {
    pub(crate) fn has_sync_upload_hook(&self) -> bool {
        self.actions.as_ref().is_some_and(|actions| actions.sync.contains("upload"))
    }

    pub(crate) fn upload_place(&self, has_versions: bool) -> UploadPlace {
        UploadPlace { node_mode: self.upload_mode, has_sync_hook: self.has_sync_upload_hook(), has_versions }
    }
}

/// The local path of each storage by name, for logs and hooks.
#[derive(Clone, Debug, Default)]
pub struct StoragePaths(pub BTreeMap<String, PathBuf>);

impl StoragePaths {
    /// Maps a client's absolute path to a path on this machine. The result is empty if there is none.
    pub fn of(&self, home: &Root, path: &[u8]) -> PathBuf {
        let found = self.0.get(home.storage.as_str()).zip(path.strip_prefix(b"/"));
        found.map(|(storage, below)| storage.join(home.path()).join(OsStr::from_bytes(below))).unwrap_or_default()
    }
}

pub(crate) struct Services {
    pub journal: Arc<Journal>,
    pub refusals: RefusalPacer,
    pub meters: super::meters::UserMeters,
    pub config: CoreConfig,
    pub cluster: Arc<dyn Cluster>,
    pub ledger: Ledger,
    pub storages: Arc<Storages>,
    pub open_inodes: OpenInodes,
    pub captures: Captures,
    pub seen_versions: Arc<super::recent::SeenVersions>,
    pub portal_downloads: super::recent::Downloads,
    pub login_monitor: Arc<LoginMonitor>,
    pub traffic: Arc<Traffic>,
}

impl Services {
    pub fn history(&self) -> History {
        History { cluster: Arc::clone(&self.cluster), archive: self.config.archive.clone(), deadline: None }
    }
}

/// The bytes that this node's sessions have moved.
#[derive(Default)]
pub(crate) struct Traffic {
    pub uploaded_bytes: AtomicU64,
    pub downloaded_bytes: AtomicU64,
}
