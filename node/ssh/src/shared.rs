//! The state that all connections share.

use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, RwLock};

use arc_swap::ArcSwap;
use flotilla_cluster::Cluster;
use flotilla_net::penalties::Penalties;
use flotilla_net::startups::Startups;
use flotilla_session::{Core, EndReason};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::config::{Config, ReloadableConfig};

/// The reason recorded for a connection that is closed by force at the end of a drain (a graceful shutdown).
pub(crate) const DRAINED: EndReason = EndReason::Drained;

pub(crate) struct ServerState {
    pub(crate) config: Config,
    /// The settings that `Handle::reload` changes. They override the same fields of `config`.
    pub(crate) reloadable: ArcSwap<ReloadableConfig>,
    /// russh's configuration for new connections. It is replaced when the host keys change.
    pub(crate) russh: RwLock<Arc<russh::server::Config>>,
    pub(crate) core: Arc<Core>,
    pub(crate) cluster: Arc<dyn Cluster>,
    pub(crate) startups: Arc<Startups>,
    pub(crate) penalties: Arc<Penalties>,
    pub(crate) open: AtomicUsize,
    pub(crate) tasks: TaskTracker,
    /// Cancelled when a drain begins. Connections then end as soon as they have no transfer.
    pub(crate) drain: CancellationToken,
    /// Cancelled when the drain times out. All remaining connections are then closed by force.
    pub(crate) stop: CancellationToken,
}

impl ServerState {
    /// Returns russh's configuration for a new connection.
    pub(crate) fn russh(&self) -> Arc<russh::server::Config> {
        Arc::clone(&self.russh.read().expect("no panic while the settings are locked"))
    }
}
