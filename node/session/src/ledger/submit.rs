//! Submits the quota ledger's commands to the Raft log.

use std::time::Duration;

use flotilla_cluster::{Lease, RetriedCommand, RetryPolicy, SubmitError};
use flotilla_model::command::{AccountCommand, VisitStep};
use flotilla_model::{Command, CommandId, Reply};

use super::Inner;

/// The pause before retrying an unanswered command.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

impl Inner {
    /// Submits a command to the Raft log, and retries until it is answered. A sequence number, which is passed to
    /// `numbered`, keeps the command from being applied twice.
    ///
    /// Returns `None` if `lease` has ended or the node is shutting down.
    pub(super) async fn submit_numbered(
        &self,
        lease: &Lease,
        command: AccountCommand,
        numbered: impl FnMut(u64) + Send,
    ) -> Option<Reply> {
        let retried = RetriedCommand::new(lease, counted(command), RetryPolicy::Endless);
        Some(self.stop.run_until_cancelled(self.cluster.submit_with_retry(retried, numbered)).await?.ok()?.reply)
    }

    /// Submits a usage report to the Raft log. If it is not accepted, pauses before returning, to slow down the quota
    /// engine's retries.
    pub(super) async fn submit_settlement(&self, lease: &Lease, command: AccountCommand) -> Option<Reply> {
        let verb = verb(&command);
        let reply = self.submit_numbered(lease, command, drop).await;
        if let Some(Err(refusal)) = &reply {
            tracing::warn!(verb, %refusal, "the log does not take a settlement: it comes again");
        }
        if !matches!(reply, Some(Ok(_))) && self.seen().epoch_alive(lease.node(), lease.epoch()) {
            tokio::time::sleep(self.config.settle_every).await;
        }
        reply
    }

    /// Submits an idempotent command, and retries for twice `submit_deadline`. Returns `None` if there is no answer.
    pub(super) async fn submit_unnumbered(&self, command: AccountCommand) -> Option<Reply> {
        let (verb, command) = (verb(&command), counted(command));
        let (actor, deadline) = (format!("node {}", self.cluster.node()), self.config.submit_deadline);
        let begun = tokio::time::Instant::now();
        while begun.elapsed() < 2 * deadline {
            match self.cluster.submit(CommandId::Unnumbered, &actor, command.clone(), deadline).await {
                Ok(submitted) => return Some(submitted.reply),
                Err(SubmitError::Closed) => return None,
                Err(error) => tracing::debug!(verb, %error, "quota command has no answer yet"),
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        None
    }
}

pub(crate) fn counted(command: AccountCommand) -> Command {
    metrics::counter!("flotilla_quota_commands_total", "verb" => verb(&command)).increment(1);
    Command::Account(command)
}

fn verb(command: &AccountCommand) -> &'static str {
    match command {
        AccountCommand::Grant(_) => "grant",
        AccountCommand::Settle(_) => "settle",
        AccountCommand::Answer(_) => "answer",
        AccountCommand::WaitOver(_) => "wait_over",
        AccountCommand::Confirm(_) => "confirm",
        AccountCommand::SettleDead(_) => "settle_dead",
        AccountCommand::Fenced(_) => "fenced",
        AccountCommand::Inspected(_) => "inspected",
        AccountCommand::ScanBegin(_) => "scan_begin",
        AccountCommand::ScanCommit(_) => "scan_commit",
        AccountCommand::ScanConfirm(_) => "scan_confirm",
        AccountCommand::ScanWalked(_) => "scan_walked",
        AccountCommand::ScanReport(_) => "scan_report",
        AccountCommand::ScanGiveUp(_) => "scan_give_up",
        AccountCommand::Recount { .. } => "recount",
        AccountCommand::WantScan { .. } => "want_scan",
        AccountCommand::Upload { .. } | AccountCommand::Visit { step: VisitStep::Upload(_), .. } => "upload",
        AccountCommand::Visit { step: VisitStep::Enter, .. } => "enter",
        AccountCommand::Visit { step: VisitStep::Leave(_), .. } => "leave",
        AccountCommand::ExpireUploads(_) => "expire_uploads",
    }
}
