//! For whom the answer to a revoking command waits (`docs/protocol.md` 3.3).

use std::collections::BTreeSet;
use std::time::Duration;

use flotilla_model::command::UserChange;
use flotilla_model::{Command, Done, LogIndex, NodeId, Username};

use super::Service;

/// How long a revoking reply waits for the nodes concerned.
const REVOKE: Duration = Duration::from_secs(1);

impl Service {
    /// Nodes that have not confirmed the cuts up to this index: of what was done, and of what earlier commands took away from the user
    /// whose record was changed. A caller that repeats itself wants to know that all of it holds.
    pub(super) async fn unconfirmed(&self, done: &Done, user: Option<&Username>, index: LogIndex) -> Vec<NodeId> {
        let mut nodes = match done {
            Done::Revoked { nodes, .. } => nodes.iter().copied().collect(),
            _ => BTreeSet::new(),
        };
        if let Some(user) = user {
            nodes.extend(self.cluster.state().nodes_to_confirm(user));
        }
        self.unconfirmed_by(&Vec::from_iter(nodes), index).await
    }

    /// Those of these nodes that have not confirmed it in time. With its lease over nothing of a node's sessions is left to cut.
    pub(super) async fn unconfirmed_by(&self, nodes: &[NodeId], index: LogIndex) -> Vec<NodeId> {
        if nodes.is_empty() {
            return Vec::new();
        }
        let mut silent = self.cluster.cuts_effective(nodes, index, REVOKE).await;
        if !silent.is_empty() {
            let state = self.cluster.state();
            silent.retain(|node| state.node(*node).is_some_and(|row| row.alive));
        }
        silent
    }
}

/// The user whose record a command changes, and may narrow.
pub(super) fn user_changed(command: &Command) -> Option<&Username> {
    let change = match command {
        Command::UpdateUser(update) => return Some(&update.username),
        Command::ReplaceUser(replace) => return Some(&replace.username),
        Command::ChangeOfRole(of_role) => &of_role.change,
        Command::ChangeOfRoleSeen(seen) => &seen.change.change,
        Command::WithFilesystem(with) => &with.change,
        _ => return None,
    };
    match change {
        UserChange::Update(update) => Some(&update.username),
        UserChange::Replace(replace) => Some(&replace.username),
        UserChange::Create(_) | UserChange::Delete(_) => None,
    }
}
