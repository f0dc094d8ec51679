//! Recounts the usage of an account while sessions use it (protocol rule 7.3).
//!
//! First, all nodes that use the account confirm the scan's start. Then one node walks the folder tree, while all nodes
//! report the changes that they make. A rename during the walk restarts the scan. The Raft state machine counts the
//! attempts.
//!
//! The result is the walk's total plus the usage reported since the scan's start was confirmed. It is never too low,
//! but may count a file twice. If that is possible, the result serves only as an upper limit for the recorded usage.
//! The account then stays flagged for scanning until a scan runs undisturbed.

use std::sync::Arc;

use flotilla_cluster::Lease;
use flotilla_model::command::{AccountCommand, MAX_REASON, ScanBegin, ScanGiveUp, ScanWalked};
use flotilla_model::reply::{AccountOutput, AccountRefusal};
use flotilla_model::{Account, AccountId, Amount, CommandOutput, LogIndex, NodeId, Refusal, Scan, State, WalkTotals};
use flotilla_vfs::{GuardRef, Usage, VfsError};
use tokio::time::{Instant, timeout_at};

use super::Inner;

/// The maximum number of attempts to scan an account that is in use.
///
/// If concurrent changes keep disturbing the scan, the Raft state machine ends it after fewer attempts, and keeps the
/// larger of the old and new usage. This limit is higher, because an attempt also fails when a node loses its lease.
const MAX_ATTEMPTS: usize = 6;

/// The outcome of one attempt to scan an account that is in use.
enum LiveScanOutcome {
    Done,
    /// The scan produced no result and must be retried. The text gives the reason.
    Again(String),
    /// A temporary obstacle blocks the scan. The account still needs it.
    Later,
}

/// The outcome of waiting for the nodes that use the account.
enum NodeWaitOutcome {
    Reached,
    /// The scan is over, or another one has begun.
    Over,
    Silent(String),
}

impl Inner {
    /// Scans an account that is in use, or logs the reason for giving up.
    pub(super) async fn scan_in_use(
        self: &Arc<Self>,
        account: AccountId,
        lease: &Arc<Lease>,
        guard: &GuardRef,
    ) -> Result<(), VfsError> {
        let mut begun = 0;
        let mut reason = String::new();
        for _ in 0..MAX_ATTEMPTS {
            match self.try_in_use(account, lease, guard, &mut begun).await {
                Ok(LiveScanOutcome::Done) => return Ok(()),
                Ok(LiveScanOutcome::Again(why)) => reason = why,
                Ok(LiveScanOutcome::Later) => {
                    return Err(VfsError::Invalid("a dead epoch may still write, or another node scans"));
                }
                Err(error) => {
                    reason = error.to_string();
                    break;
                }
            }
        }
        tracing::warn!(account = account.0, reason, "scan of an account in use is given up");
        if begun > 0 {
            self.give_up_scan(account, begun, reason).await;
        }
        Err(VfsError::Invalid("the scan was given up"))
    }

    pub(super) async fn give_up_scan(&self, account: AccountId, begun: LogIndex, mut reason: String) {
        let mut end = reason.len().min(MAX_REASON);
        while !reason.is_char_boundary(end) {
            end -= 1;
        }
        reason.truncate(end);
        let give_up = ScanGiveUp { account, begun, reason };
        self.submit_unnumbered(AccountCommand::ScanGiveUp(give_up)).await;
    }

    async fn try_in_use(
        self: &Arc<Self>,
        account: AccountId,
        lease: &Arc<Lease>,
        guard: &GuardRef,
        begun: &mut LogIndex,
    ) -> Result<LiveScanOutcome, VfsError> {
        let state = self.cluster.state();
        let Some(row) = state.account(account) else { return Ok(LiveScanOutcome::Done) };
        for reported in self.clear_ended(&state, row, None, guard).await? {
            reported.await.map_err(|_| VfsError::Invalid("stopping"))?;
        }
        let (node, epoch) = (lease.node(), lease.epoch());
        let begin = ScanBegin { account, node, epoch, force: row.forced, live: true };
        *begun = match self.submit_unnumbered(AccountCommand::ScanBegin(begin)).await {
            Some(Ok(CommandOutput::Account(AccountOutput::ScanBegun { begun }))) => begun,
            Some(Err(Refusal::Account(AccountRefusal::MayStillWrite { .. } | AccountRefusal::ScanUnderWay { .. }))) => {
                return Ok(LiveScanOutcome::Later);
            }
            Some(Err(refusal)) => return Ok(LiveScanOutcome::Again(refusal.to_string())),
            _ => return Err(VfsError::Invalid("no quorum: the scan was not begun")),
        };
        match self
            .wait_for_nodes(account, *begun, |scan| scan.live.as_ref().is_some_and(|live| live.barrier.is_some()))
            .await
        {
            NodeWaitOutcome::Reached => {}
            NodeWaitOutcome::Over => return Ok(LiveScanOutcome::Again("another scan has begun".to_owned())),
            NodeWaitOutcome::Silent(why) => return Ok(LiveScanOutcome::Again(why)),
        }
        self.await_late(row).await?;
        let found = self.storage_of(row).await?.scan_in_use(row.root.path(), account.0, guard).await?;
        // Verify the storage again, because its folder may have been swapped during the walk.
        self.storage_of(row).await?;
        let amount = |usage: Usage| Amount::of(usage.bytes, usage.files);
        let walked = WalkTotals { found: amount(found.all), staged: amount(found.staged) };
        let walked = ScanWalked { account, begun: *begun, walked };
        match self.submit_unnumbered(AccountCommand::ScanWalked(walked)).await {
            Some(Ok(_)) => {}
            // A refusal is harmless if the command was repeated after a lost reply, or the scan is already over.
            Some(Err(refusal)) if !self.is_walked(account, *begun) => {
                return Ok(LiveScanOutcome::Again(refusal.to_string()));
            }
            Some(Err(_)) => {}
            None => return Err(VfsError::Invalid("no quorum: the scan was not ended")),
        }
        match self.wait_for_nodes(account, *begun, |_| false).await {
            NodeWaitOutcome::Silent(why) => Ok(LiveScanOutcome::Again(why)),
            NodeWaitOutcome::Reached | NodeWaitOutcome::Over => Ok(self.result(account, *begun)),
        }
    }

    fn result(&self, account: AccountId, begun: LogIndex) -> LiveScanOutcome {
        let state = self.cluster.state();
        let Some(row) = state.account(account) else { return LiveScanOutcome::Done };
        if row.scan_committed <= begun {
            let why = "files were renamed or made shorter, or removed while they were open, each time it was scanned";
            return LiveScanOutcome::Again(why.to_owned());
        }
        tracing::info!(account = account.0, used = ?row.used, exact = !row.marked, "account scanned in use");
        LiveScanOutcome::Done
    }

    /// Returns whether the scan that began at Raft log index `begun` has recorded its totals in the replicated state,
    /// or has ended.
    fn is_walked(&self, account: AccountId, begun: LogIndex) -> bool {
        let state = self.cluster.state();
        let live = |row: &Account| scan_of(row, begun).map(|scan| scan.live.is_some_and(|live| live.walked.is_some()));
        state.account(account).is_none_or(|row| live(row).unwrap_or(row.scan_committed > begun || row.scan_tries > 0))
    }

    /// Waits until the scan that began at Raft log index `begun` satisfies `is_reached` or has ended. Gives up after
    /// the timeout `scan_answers`, or when a node that must still answer loses its lease.
    async fn wait_for_nodes(
        &self,
        account: AccountId,
        begun: LogIndex,
        is_reached: impl Fn(&Scan) -> bool,
    ) -> NodeWaitOutcome {
        let until = Instant::now() + self.config.scan_answers;
        let mut applied = self.cluster.applied();
        loop {
            let state = self.cluster.state();
            // This node may not have applied the `ScanBegin` yet.
            if state.applied_index() >= begun {
                let Some(scan) = state.account(account).and_then(|row| scan_of(row, begun)) else {
                    return NodeWaitOutcome::Over;
                };
                if is_reached(&scan) {
                    return NodeWaitOutcome::Reached;
                }
                let awaited = awaited(&scan);
                if let Some(node) = awaited.iter().find(|(node, epoch)| !state.epoch_alive(*node, *epoch)) {
                    return NodeWaitOutcome::Silent(format!("the lease of node {} ended during the scan", node.0));
                }
            }
            if timeout_at(until, applied.changed()).await.is_err() {
                return NodeWaitOutcome::Silent(self.describe_silent_nodes(&state, account, begun));
            }
        }
    }

    fn describe_silent_nodes(&self, state: &State, account: AccountId, begun: LogIndex) -> String {
        let scan = state.account(account).and_then(|row| scan_of(row, begun));
        let nodes: Vec<String> = scan.iter().flat_map(awaited).map(|(node, _): (NodeId, _)| node.to_string()).collect();
        let seconds = self.config.scan_answers.as_secs();
        format!("node {} uses the folder and did not answer within {seconds} s", nodes.join(", "))
    }
}

fn scan_of(row: &Account, begun: LogIndex) -> Option<Scan> {
    row.scan.as_deref().filter(|scan| scan.begun == begun).cloned()
}

fn awaited(scan: &Scan) -> Vec<(NodeId, flotilla_model::Epoch)> {
    scan.live.iter().flat_map(|live| live.awaited.iter().copied()).collect()
}
