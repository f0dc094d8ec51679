//! Internals that integration tests and model checks need. This is not a stable interface.

pub use crate::lease::{FrozenLease, FrozenTracker, LeaseTracker, RenewalRecord, due_expiry};
pub use crate::machine::StateMachine;
pub use crate::pki::Identity;
pub use crate::roster::RosterStore;
pub use crate::shared::Shared;
pub use crate::store::{LogStore, SpaceBudget};
pub use crate::types::{LogId, Payload, RaftEntry, TypeConfig, Vote};

/// Returns the openraft configuration of a running node.
pub fn engine_config(handle: &crate::Handle) -> std::sync::Arc<openraft::Config> {
    std::sync::Arc::clone(handle.raft.config())
}

/// The parts from which the simulation (`raft/tests/sim`) builds its nodes.
#[cfg(feature = "simulation")]
pub mod simulation {
    pub use crate::core::{Core, CoreParts};
    pub use crate::engine::config as settings;
    pub use crate::folder::{Lineage, START_FILE, StoreStart, read_value, write_value};
    pub use crate::lease::Renewal;
    pub use crate::net::{CallError, HelloContext, PeerIdentity, PeerRpc};
    pub use crate::propose::{ForwardedCommands, Outcome};
    pub use crate::read::Purpose;
    pub use crate::runtime::seeded::set_seed;
    pub use crate::snapshot::SnapshotFile;
    pub use crate::store::backend::{LogBackend, LogReads, Op, StoreContents};
    pub use crate::store::{LogView, WriteCallback, Writer};
    pub use crate::types::{Raft, Replies, Snapshot, SnapshotMeta};
    pub use crate::witness::Witness;
}
