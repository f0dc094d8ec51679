//! What the operator should know about this node's `[join]` section: unlisted members, and a retired secret.

use std::path::{Path, PathBuf};

use flotilla_auth::text;

use super::cluster::NodeView;
use crate::service::Service;

pub(super) const RETIRED_SECRET: &str =
    "the join secret admits no node, because a removed node knows it: give every member a new one";

/// The part of a node's configuration that concerns joining machines.
#[derive(Clone, Debug, Default)]
pub struct JoinSettings {
    /// The address at which this node listens now. The log learns a new one only some time after the start.
    pub peer_address: Option<String>,
    pub names_file: Option<PathBuf>,
}

/// Reads the names of the nodes that should be members, one on each line.
pub fn read_node_names(file: &Path) -> Result<Vec<String>, String> {
    let content = text::read_small(file).map_err(|error| format!("join.names_file = {}: {error}", file.display()))?;

    let mut names = Vec::new();
    for line in text::lines(&content).map(str::trim) {
        if !line.is_empty() && !line.starts_with('#') {
            names.push(line.to_owned());
        }
    }
    Ok(names)
}

impl JoinSettings {
    /// Returns a note for each member that `names_file` leaves out, as after the chart's `replicas` was lowered.
    pub(super) async fn unlisted_members(&self, nodes: &[NodeView]) -> Vec<String> {
        let Some(file) = self.names_file.clone() else { return Vec::new() };
        let read = tokio::task::spawn_blocking(move || read_node_names(&file)).await;
        let names = match read.unwrap_or_else(|error| Err(error.to_string())) {
            Ok(names) => names,
            Err(why) => return vec![why],
        };

        let mut notes = Vec::new();
        for NodeView { id, name, state, role, .. } in nodes {
            if *state == "leaving" || names.contains(name) {
                continue;
            }

            let harm = if matches!(*role, "leader" | "voter") { "counts toward the quorum" } else { "is a member" };
            notes.push(format!(
                "node {id} ({name}) is beyond the chart's replicas or not in join.names_file, but still {harm}: if it \
                 is gone for good, run `flotilla cluster remove {id}`"
            ));
        }
        notes
    }
}

impl Service {
    pub(super) async fn retired_secret_note(&self) -> Option<String> {
        self.vault.as_ref()?.has_retired_join_secret().await.then(|| RETIRED_SECRET.to_owned())
    }
}
