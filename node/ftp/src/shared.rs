//! The state that all FTP connections share.

use std::sync::Arc;

use flotilla_net::Admission;
use flotilla_session::Core;
use tokio_util::sync::CancellationToken;

use crate::config::Config;
use crate::passive::Passive;
use crate::tls::Tls;

pub(crate) struct ServerState {
    pub(crate) config: Config,
    pub(crate) core: Arc<Core>,
    pub(crate) admission: Arc<Admission>,
    pub(crate) passive: Arc<Passive>,
    /// `None` without a certificate.
    pub(crate) tls: Option<Tls>,
    /// Cancelled when a drain begins.
    pub(crate) drain: CancellationToken,
    /// Cancelled when the drain times out. The server then cuts the remaining connections.
    pub(crate) stop: CancellationToken,
}
