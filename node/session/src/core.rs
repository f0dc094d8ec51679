//! The entry point through which front ends accept connections and log users in.

mod callbacks;
mod directories;
pub(crate) mod home_folders;
mod lease_watch;
mod look_up;
pub(crate) mod monitor;
mod recheck;
pub(crate) mod registry;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use flotilla_auth::Verifier;
use flotilla_auth::decoy::Decoys;
use flotilla_cluster::report::{FtpPorts, HookFailure};
use flotilla_cluster::{Cluster, floor, groups};
use flotilla_vfs::Storage;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::connection::Connection;
use crate::connection::gate::EndReason;
use crate::core::callbacks::CoreCallbacks;
use crate::core::monitor::{HealthSource, Monitor};
use crate::core::registry::Registry;
use crate::events::recent_refusals::RecentRefusals;
use crate::ledger::Ledger;
use crate::ledger::captures::Captures;
use crate::ledger::open_inodes::OpenInodes;
use crate::login_monitor::LoginMonitor;
use crate::rules::LocalTime;
use crate::session::services::{CoreConfig, Services};
use crate::storages::{HomeStorage, StorageStatus, Storages};

/// The session core of a node, shared by all its front ends.
pub struct Core {
    pub(crate) services: Arc<Services>,
    pub(crate) verifier: Verifier,
    pub(crate) decoys: Decoys,
    pub(crate) link_refusals: RecentRefusals,
    pub(crate) directories: std::sync::OnceLock<Vec<crate::credentials::directory::MonitoredDirectory>>,
    pub(crate) registry: Arc<Registry>,
    monitor: Arc<Monitor>,
    pub(crate) draining: CancellationToken,
    tasks: Vec<tokio::task::AbortHandle>,
}

impl Core {
    /// Creates the core, registers its callbacks with the cluster and starts its own tasks. Needs a tokio runtime.
    /// The caller runs the [jobs](crate::jobs::run).
    pub fn new(config: CoreConfig, cluster: Arc<dyn Cluster>, storages: Vec<Arc<dyn Storage>>) -> Arc<Self> {
        let registry = Arc::new(Registry::default());
        let storages = Storages::new(Arc::clone(&cluster), storages, config.user_storage_factory.clone());
        let ledger = Ledger::start(Arc::clone(&cluster), Arc::clone(&storages), config.ledger.clone());
        let login_monitor = Arc::<LoginMonitor>::default();
        let monitor = Monitor::new(Arc::clone(&registry), Arc::clone(&login_monitor));
        let seen_versions = Arc::default();
        let agent = CoreCallbacks {
            seen_versions: Arc::clone(&seen_versions),
            node: cluster.node(),
            registry: Arc::clone(&registry),
            ledger: ledger.clone(),
            login_monitor: Arc::clone(&login_monitor),
            monitor: Arc::clone(&monitor),
            storages: Arc::clone(&storages),
        };
        cluster.set_callbacks(Arc::new(agent));
        let journal = Arc::<crate::events::journal::Journal>::default();
        let watchers = [
            tokio::spawn(Arc::clone(&journal).run(Arc::clone(&cluster))),
            tokio::spawn(crate::core::lease_watch::run(
                Arc::clone(&cluster),
                Arc::clone(&registry),
                config.time_zone.clone(),
            )),
            tokio::spawn(floor::then(Arc::clone(&cluster), Arc::clone(&storages).watch())),
            tokio::spawn(Arc::clone(&monitor).run()),
            tokio::spawn(floor::then(Arc::clone(&cluster), groups::finish_updates(Arc::clone(&cluster)))),
        ];
        let (open_inodes, captures, draining) = (OpenInodes::default(), Captures::default(), CancellationToken::new());
        let services = Arc::new(Services {
            journal,
            refusals: Default::default(),
            meters: Default::default(),
            config,
            cluster,
            ledger,
            storages,
            open_inodes,
            captures,
            seen_versions,
            portal_downloads: Default::default(),
            login_monitor,
            traffic: Arc::clone(&monitor.traffic),
        });
        Arc::new(Core {
            verifier: Verifier::new(services.config.verifier.clone()),
            decoys: Decoys::default(),
            link_refusals: RecentRefusals::default(),
            directories: Default::default(),
            services,
            registry,
            monitor,
            draining,
            tasks: watchers.iter().map(tokio::task::JoinHandle::abort_handle).collect(),
        })
    }

    /// Creates the state of a newly accepted, unauthenticated connection.
    pub fn connection(&self, remote: SocketAddr, local: SocketAddr) -> Arc<Connection> {
        Connection::new(remote, local)
    }

    /// Returns the login monitor, which lists this node's refused logins and banned addresses.
    pub fn login_monitor(&self) -> &Arc<LoginMonitor> {
        &self.services.login_monitor
    }

    /// Returns the number of sessions on this node, including logins in progress.
    pub fn session_count(&self) -> usize {
        self.registry.len()
    }

    /// Returns the status of each storage that is configured on this node.
    pub fn storages(&self) -> Vec<StorageStatus> {
        self.services.storages.status()
    }

    /// Returns what this node knows about the storage of a user's home, without contacting it.
    pub fn home_storage(&self, user: &flotilla_model::User) -> HomeStorage {
        let checks_password =
            user.rules.checked_by.is_empty() && self.directories().iter().any(|one| one.directory.checks(user));
        HomeStorage { checks_password, ..self.storage_of(&user.home) }
    }

    /// Describes the storage of a home or a virtual folder.
    pub fn storage_of(&self, root: &flotilla_model::Root) -> HomeStorage {
        self.services.storages.describe(root)
    }

    pub fn upload_place(&self, storage: HomeStorage) -> crate::rules::UploadPlace {
        self.services.config.upload_place(storage.has_versions)
    }

    /// Returns whether a folder lies in a configured object store, whose path on this node is only a name.
    pub fn is_in_store(&self, root: &flotilla_model::Root) -> bool {
        self.services.storages.is_store(&root.storage)
    }

    /// Returns whether a folder in a configured storage exists and is not empty.
    pub async fn has_files(&self, home: &flotilla_model::Root) -> flotilla_vfs::VfsResult<bool> {
        self.services.storages.usable(&home.storage).await?.storage.is_root_used(home.path()).await
    }

    /// Describes a right that the keys of a configured storage lack for uploads to this home.
    pub async fn missing_right(&self, home: &flotilla_model::Root) -> flotilla_vfs::VfsResult<Option<String>> {
        self.services.storages.missing_right(home).await
    }

    /// Sets where the node's report gets its health from. Until then, the node gives no report.
    pub fn set_health_source(&self, source: HealthSource) {
        let _ = self.monitor.health.set(source);
    }

    /// Adds the FTP server's data ports to the node's report.
    pub fn set_ftp_ports(&self, ports: FtpPorts) {
        let _ = self.monitor.ftp_ports.set(ports);
    }

    /// Returns the failure of this node's latest queued hook call, if it failed.
    pub fn hook_error(&self) -> Option<HookFailure> {
        self.services.config.actions.as_ref()?.last_failure.lock().clone()
    }

    pub fn config(&self) -> &CoreConfig {
        &self.services.config
    }

    pub fn local_time(&self) -> LocalTime {
        LocalTime::now(&self.services.config.time_zone)
    }

    /// Stops admitting new sessions. Running sessions continue.
    pub fn drain(&self) {
        self.draining.cancel();
    }

    pub fn is_draining(&self) -> bool {
        self.draining.is_cancelled()
    }

    /// Ends all sessions of this node, and waits up to `within` until the cluster has recorded them as closed. Returns
    /// the number of sessions left.
    pub async fn end_sessions(&self, reason: EndReason, within: std::time::Duration) -> usize {
        self.drain();
        let begun = Instant::now();
        loop {
            // Sessions that are already closing get half of the time to finish their last requests.
            let is_late = begun.elapsed() >= within / 2;
            for entry in self.registry.all() {
                if is_late || !entry.closing.load(Ordering::Acquire) {
                    entry.connection.gate().cut(reason.clone());
                }
            }
            let left = self.registry.len();
            let actions = &self.services.config.actions;
            let is_quiet = actions.as_ref().is_none_or(|actions| actions.stop()) && self.services.journal.is_empty();
            if (left == 0 && is_quiet) || begun.elapsed() >= within {
                return left;
            }
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
    }
}

impl Drop for Core {
    fn drop(&mut self) {
        self.tasks.iter().for_each(tokio::task::AbortHandle::abort);
        self.services.ledger.stop();
    }
}
