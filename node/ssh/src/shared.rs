//! The state that all connections share.

use std::sync::{Arc, RwLock};

use flotilla_cluster::Cluster;
use flotilla_net::{Admission, Shutdown};
use flotilla_session::{Core, EndReason};

use crate::config::Config;

/// The reason recorded for a connection that is closed by force at the end of a drain (a graceful shutdown).
pub(crate) const DRAINED: EndReason = EndReason::Drained;

pub(crate) struct ServerState {
    pub(crate) config: Config,
    /// The limits on new connections. Its reloadable settings override the same fields of `config`.
    pub(crate) admission: Arc<Admission>,
    /// russh's configuration for new connections. It is replaced when the host keys change.
    pub(crate) russh: RwLock<Arc<russh::server::Config>>,
    pub(crate) core: Arc<Core>,
    pub(crate) cluster: Arc<dyn Cluster>,
    pub(crate) shutdown: Shutdown,
}

impl ServerState {
    /// Returns russh's configuration for a new connection.
    pub(crate) fn russh(&self) -> Arc<russh::server::Config> {
        Arc::clone(&self.russh.read().expect("no panic while the settings are locked"))
    }
}
