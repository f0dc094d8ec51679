//! What all connections share.

use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, RwLock};

use arc_swap::ArcSwap;
use flotilla_cluster::Cluster;
use flotilla_session::{Core, EndReason};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::config::{Config, Reloadable};
use crate::penalties::Penalties;
use crate::startups::Startups;

/// Why a connection is cut at the end of a drain.
pub(crate) const DRAINED: EndReason = EndReason::Drained;

pub(crate) struct Shared {
    pub(crate) config: Config,
    /// What `Handle::reload` changes; used instead of the same fields of `config`.
    pub(crate) now: ArcSwap<Reloadable>,
    /// For new connections; replaced with the host keys.
    pub(crate) russh: RwLock<Arc<russh::server::Config>>,
    pub(crate) core: Arc<Core>,
    pub(crate) cluster: Arc<dyn Cluster>,
    pub(crate) startups: Arc<Startups>,
    pub(crate) penalties: Arc<Penalties>,
    pub(crate) open: AtomicUsize,
    pub(crate) tasks: TaskTracker,
    /// A drain has begun: connections end as soon as they transfer nothing.
    pub(crate) drain: CancellationToken,
    /// Cuts every connection when cancelled: the drain's time is over.
    pub(crate) stop: CancellationToken,
}

impl Shared {
    /// What a connection that begins now is served with.
    pub(crate) fn russh(&self) -> Arc<russh::server::Config> {
        Arc::clone(&self.russh.read().expect("no panic while the settings are locked"))
    }
}
