//! What all sessions of a node share.

use std::sync::Arc;

use flotilla_auth::VerifierConfig;
use flotilla_cluster::Cluster;
use flotilla_vfs::Durability;

use crate::captures::Captures;
use crate::door::Door;
use crate::ledger::{Ledger, LedgerConfig};
use crate::open_inodes::OpenInodes;
use crate::storages::Storages;

/// Bounds and choices of the core.
#[derive(Clone, Debug)]
pub struct CoreConfig {
    pub durability: Durability,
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
            handles_per_session: 256,
            jobs_per_session: 64,
            sessions: 4096,
            verifier: VerifierConfig::default(),
            ledger: LedgerConfig::default(),
        }
    }
}

pub(crate) struct Services {
    pub config: CoreConfig,
    pub cluster: Arc<dyn Cluster>,
    pub ledger: Ledger,
    pub storages: Arc<Storages>,
    pub open_inodes: OpenInodes,
    pub captures: Captures,
    pub door: Arc<Door>,
}
