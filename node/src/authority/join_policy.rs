//! Applies a member's `[join]` section to a machine that asks to join (protocol rules 26.2 and 26.3).

use std::sync::Weak;

use flotilla_api::read_node_names;
use flotilla_model::command::NewNode;
use flotilla_model::{MembershipRefusal, NodeId, State};
use flotilla_raft::JoinSecret;
use flotilla_session::Core;
use tokio::task::spawn_blocking;

use crate::config::JoinSection;
use crate::join_secret;

/// Reads the secret and the names at each join. A rollout that adds pods restarts no member until they have joined.
pub struct JoinPolicy {
    pub section: JoinSection,
    /// The reference is weak, because the core must be dropped when the node stops.
    pub core: Weak<Core>,
}

impl JoinPolicy {
    pub(super) async fn secret(&self) -> Option<JoinSecret> {
        let file = self.section.secret_file.clone()?;
        spawn_blocking(move || join_secret::read(&file)).await.ok()?.ok()
    }

    /// Fails unless the operator allows the name, and no other machine has it.
    pub(super) async fn check_name(&self, node: &NewNode, state: &State) -> Result<(), String> {
        let name = &node.name;
        let file = self.section.names_file.clone().ok_or("that node has no join.names_file")?;
        let names = spawn_blocking(move || read_node_names(&file)).await.map_err(|error| error.to_string())??;
        if !names.contains(name) {
            return Err(format!("its join.names_file has no line with only the name {name}"));
        }

        // Apply refuses this too. But a replaced pod asks again and again until its old node is removed, and each
        // refusal there would be an entry of the log.
        if let Some(row) = state.nodes().find(|row| row.name == *name && !node.continues_join_of(row)) {
            return Err(MembershipRefusal::NameTaken { name: name.clone(), node: row.id }.to_string());
        }
        Ok(())
    }

    /// Fails while a new cluster has not marked all of its storages.
    ///
    /// Without the markers, a first node that loses its data would create a second cluster beside the joined nodes.
    pub(super) fn check_markers(&self, state: &State) -> Result<(), String> {
        if state.last_node() > NodeId(1) {
            return Ok(());
        }

        let core = self.core.upgrade().ok_or("that node is stopping")?;
        for storage in core.storages() {
            if let Some(why) = storage.refused {
                return Err(format!("the cluster admits no node until it can use storage {}: {why}", storage.name));
            }
        }
        Ok(())
    }
}
