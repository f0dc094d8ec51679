//! After a command revokes access, waits for the nodes to confirm that they closed the affected sessions (protocol rule
//! 3.3).

use std::collections::BTreeSet;
use std::time::Duration;

use flotilla_model::command::UserChange;
use flotilla_model::{Command, CommandOutput, LogIndex, NodeId, Username};

use crate::service::Service;

/// How long a response is delayed for nodes to confirm that they closed revoked sessions.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);

impl Service {
    /// Waits for nodes to close the sessions revoked up to log index `index`, and returns the nodes that did not
    /// confirm.
    ///
    /// It also covers sessions revoked by earlier changes to `user`. Otherwise, repeating a change would report success
    /// while those sessions might still be open.
    pub(in crate::service) async fn unconfirmed(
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

    /// Waits for `nodes` to confirm that they closed the sessions revoked up to `index`, and returns the nodes that
    /// time out. A node whose lease has expired has no sessions left and is omitted.
    pub(crate) async fn unconfirmed_by(&self, nodes: &[NodeId], index: LogIndex) -> Vec<NodeId> {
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

/// Returns the user that `command` updates or replaces, if any. Such a command may reduce that user's access.
pub(in crate::service) fn user_changed(command: &Command) -> Option<&Username> {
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
