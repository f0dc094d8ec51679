//! Commands of a session whose outcome the node owes the log (`docs/protocol.md` 2.4).

use std::time::Duration;

use flotilla_cluster::{Cluster, Lease, SubmitError, Submitted};
use flotilla_model::{Command, CommandId, SessionId};

/// One attempt at a command; it is repeated until its outcome is known.
const ATTEMPT: Duration = Duration::from_secs(5);
pub(crate) const PAUSE: Duration = Duration::from_millis(100);

/// A session is named by the number of its open.
pub(crate) fn session_of(id: CommandId) -> SessionId {
    match id {
        CommandId::Node { node, epoch, number, .. } => SessionId { node, epoch, number },
        CommandId::Request(_) | CommandId::Marked { .. } | CommandId::Unnumbered => {
            unreachable!("a lease numbers its node's commands")
        }
    }
}

/// Repeats a command under its number until its outcome is known or its epoch is over. With `patience` a definite "no quorum"
/// is an outcome, unless an earlier attempt may still be applied; without, the command is owed.
pub(crate) async fn repeat_numbered(
    cluster: &dyn Cluster,
    lease: &Lease,
    id: CommandId,
    command: Command,
    patience: Option<Duration>,
) -> Result<Submitted, String> {
    let number = session_of(id);
    let actor = format!("node {}", number.node);
    let mut attempt = patience.unwrap_or(ATTEMPT);
    let mut is_owed = patience.is_none();
    loop {
        match cluster.submit(id, &actor, command.clone(), attempt).await {
            Ok(submitted) => return Ok(submitted),
            Err(SubmitError::Closed) => return Err("this node is shutting down".into()),
            Err(error @ SubmitError::Unavailable(_)) if !is_owed => {
                lease.answered(number.number);
                return Err(error.to_string());
            }
            Err(_) => is_owed = true,
        }
        // With its epoch over all its sessions are over, and a command that was on its way is refused.
        if lease.is_dead() && !cluster.state().epoch_alive(number.node, number.epoch) {
            return Err("this node lost its lease in the cluster".into());
        }
        attempt = ATTEMPT;
        tokio::time::sleep(PAUSE).await;
    }
}
