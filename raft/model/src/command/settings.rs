//! Commands for settings, storages, secrets and tokens.

use serde::{Deserialize, Serialize};

use crate::{LogIndex, NodeId, StorageName};

/// The first command of a cluster. Refused if the cluster already has an identity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InitCluster {
    pub cluster_id: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PutSecret {
    pub name: String,
    /// Makes the write conditional. `Some(0)` requires that the secret does not exist.
    pub expected_revision: Option<LogIndex>,
    pub sealed: Vec<u8>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PutToken {
    pub name: String,
    pub hash: [u8; 32],
    pub permissions: Vec<String>,
    pub expires_at: u64,
    /// Whether an existing token of that name may be replaced.
    pub replace: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeleteToken {
    pub name: String,
    /// If set, the token is deleted only at this revision.
    pub expected_revision: Option<LogIndex>,
}

/// Registers an unknown storage that has no marker file yet. A marker file ties a storage to its cluster. The first
/// node to propose this command writes that file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdoptStorage {
    pub name: StorageName,
    pub storage_id: String,
    pub node: NodeId,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MarkerWritten {
    pub name: StorageName,
    pub storage_id: String,
}
