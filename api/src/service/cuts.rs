//! Waits for nodes to confirm the cuts of a revoking command (protocol rule 3.3).

use std::collections::BTreeSet;
use std::time::Duration;

use flotilla_model::command::UserChange;
use flotilla_model::{Command, CommandOutput, LogIndex, NodeId, Username};

use super::Service;

/// How long a revoking reply waits for the nodes concerned.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);

impl Service {
    /// Returns the nodes that have not confirmed their cuts up to `index`.
    ///
    /// This includes cuts from earlier changes to `user`, because a caller who repeats a change needs to know that
    /// those took effect too.
    pub(super) async fn unconfirmed(
        &self,
        done: &CommandOutput,
        user: Option<&Username>,
        index: LogIndex,
    ) -> Vec<NodeId> {
        let mut nodes = match done {
            CommandOutput::Revoked { nodes, .. } => nodes.iter().copied().collect(),
            _ => BTreeSet::new(),
        };
        if let Some(user) = user {
            nodes.extend(self.cluster.state().nodes_to_confirm(user));
        }
        self.unconfirmed_by(&Vec::from_iter(nodes), index).await
    }

    /// Waits for `nodes` to confirm their cuts, and returns those that time out. A node whose lease has expired has no
    /// sessions left and is omitted.
    pub(super) async fn unconfirmed_by(&self, nodes: &[NodeId], index: LogIndex) -> Vec<NodeId> {
        if nodes.is_empty() {
            return Vec::new();
        }
        let mut silent = self.cluster.cuts_effective(nodes, index, CONFIRM_TIMEOUT).await;
        if !silent.is_empty() {
            let state = self.cluster.state();
            silent.retain(|node| state.node(*node).is_some_and(|row| row.alive));
        }
        silent
    }
}

/// Returns the user that a command updates, and whose access it may reduce.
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
