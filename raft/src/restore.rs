//! Creates the data folder for the first node of a cluster that is restored from a backup.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use flotilla_model::State;
use openraft::impls::BasicNode;

use crate::config::Config;
use crate::folder::{DataFolder, FolderError, sync_dir};
use crate::snapshot;
use crate::types::{LogId, Membership, SnapshotMeta};

/// The folder that a new ext4 file system has.
pub const LOST_AND_FOUND: &str = "lost+found";

/// Initialises `config.data_dir`, which must be absent or empty. A node started on it is the only voter and has applied
/// `state`. Its log continues after the state's index.
pub fn restore_folder(config: &Config, state: &State) -> Result<(), FolderError> {
    let path = &config.data_dir;
    let io = |error| FolderError::Io(path.clone(), error);
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    if let Some(name) = entries.map(|entry| entry.file_name()).find(|name| name != LOST_AND_FOUND) {
        return Err(FolderError::NotEmpty(path.clone(), name));
    }
    let address = config.peers.get(&config.node).map(|peer| peer.peer.clone()).unwrap_or_default();
    let node = BTreeMap::from([(config.node.0, BasicNode::new(address))]);
    let membership = openraft::Membership::new(vec![BTreeSet::from([config.node.0])], node)
        .map_err(|error| FolderError::Io(path.clone(), std::io::Error::other(error.to_string())))?;
    // Term 0 never has a leader, so the node's first election comes after it.
    let log_id = LogId::new_term_index(0, state.applied_index());
    let meta = SnapshotMeta { last_log_id: Some(log_id), last_membership: Membership::new(Some(log_id), membership) };
    let folder = DataFolder::open(path, &config.cluster_id, config.node)?;
    fs::create_dir_all(folder.snapshot_dir()).map_err(io)?;
    snapshot::write_first(&folder.snapshot_dir(), &meta, state).map_err(io)?;
    sync_dir(path).map_err(io)
}
