//! Fences ended node leases (epochs) before an account's next change or scan (protocol rule 8.5).
//!
//! Fencing removes the lease's staging folder, so that its node can no longer publish an upload.
//!
//! The staging folders of leases that ended cleanly are removed too, because a power cut can bring back unlinked files.
//! If one holds a file, the account is flagged for a new scan, because an earlier scan may have counted that file.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use flotilla_model::command::{AccountCommand, FenceReport, SettleDead};
use flotilla_model::{Account, Amount, Epoch, NodeId, Root, State, Username};
use flotilla_vfs::{GuardRef, Storage, VfsError, VfsResult};
use tokio::task::JoinHandle;

use super::Inner;
use super::account::AccountHandle;

/// The task that reports to the Raft log that an ended lease's staging folder is removed.
type FenceReportTask = JoinHandle<Option<flotilla_model::Reply>>;

impl AccountHandle {
    /// Removes the account's staged uploads of nodes that lost their lease, so that those uploads cannot replace files
    /// stored from now on.
    ///
    /// Call it before every change to the storage. It is cheap if no lease has ended since the last call.
    pub async fn before_change(&self, guard: &GuardRef) -> VfsResult<()> {
        let ends = self.context.driver.inner.epoch_changes.load(Ordering::Acquire);
        if self.fenced_at.load(Ordering::Acquire) == ends {
            return Ok(());
        }
        self.fence_now(guard).await?;
        self.fenced_at.store(ends, Ordering::Release);
        Ok(())
    }

    /// Removes the account's staging folders of all leases that this node knows to have ended.
    pub(crate) async fn fence_now(&self, guard: &GuardRef) -> VfsResult<()> {
        let inner = &self.context.driver.inner;
        let state = inner.cluster.state();
        if let Some(row) = state.account(self.context.driver.key.account) {
            inner.clear_ended(&state, row, Some(&self.context.spender.username), guard).await?;
        }
        Ok(())
    }
}

impl super::Ledger {
    /// Removes the staging folders for `home` that belong to ended node leases. Waits until the removals are reported
    /// to the Raft log.
    pub(crate) async fn fence_ended(&self, home: &Root, guard: &GuardRef) -> VfsResult<()> {
        let state = self.inner.cluster.state();
        let Some(row) = state.account_by_root(home) else { return Ok(()) };
        futures::future::join_all(self.inner.clear_ended(&state, row, None, guard).await?).await;
        Ok(())
    }
}

impl Inner {
    /// Returns the account's storage, after verifying that it belongs to this cluster (protocol rule 8.1). So a wrong
    /// folder is never changed or counted.
    pub(super) async fn storage_of(&self, row: &Account) -> VfsResult<Arc<dyn Storage>> {
        let found = self.storages.of(&row.root, None).await?;
        Ok(Arc::clone(&found.storage))
    }

    /// Removes the account's staging folders of all ended leases. Returns the tasks that report the removals to the
    /// Raft log. `by` is the user of the session that asks, if one does.
    pub(super) async fn clear_ended(
        self: &Arc<Self>,
        state: &State,
        row: &Account,
        by: Option<&Username>,
        guard: &GuardRef,
    ) -> VfsResult<Vec<FenceReportTask>> {
        let storage = match by {
            Some(user) => Arc::clone(&self.storages.of_open_root(&row.root, user).await?.storage),
            None => self.storage_of(row).await?,
        };
        let reported = self.fence_all(&*storage, state, row, guard).await?;
        self.sweep(&*storage, state, row, guard).await?;
        Ok(reported)
    }

    /// Removes the staging folder of each lease that ended while it used the account. Reports each removal to the Raft
    /// log in the background.
    async fn fence_all(
        self: &Arc<Self>,
        storage: &dyn Storage,
        state: &State,
        row: &Account,
        guard: &GuardRef,
    ) -> VfsResult<Vec<FenceReportTask>> {
        let unfenced = state.dead_holders(row).filter(|(_, _, holder)| !holder.fenced);
        let dead: Vec<(NodeId, Epoch)> = unfenced.map(|(node, epoch, _)| (node, epoch)).collect();
        let mut reported = Vec::new();
        for (node, epoch) in dead {
            super::parts::rescue(storage, state, row.id, epoch, guard).await?;
            storage.fence(row.root.path(), row.id.0, epoch.0, guard).await?;
            tracing::info!(sender = "fence", account = row.id.0, node = node.0, epoch = epoch.0, "dead epoch fenced");
            let command = AccountCommand::Fenced(FenceReport { account: row.id, node, epoch });
            let inner = Arc::clone(self);
            reported.push(self.runtime.spawn(async move { inner.submit_unnumbered(command).await }));
        }
        Ok(reported)
    }

    /// Removes the staging folders of leases that ended cleanly. No upload runs there, but a power cut can bring back
    /// unlinked files, which every scan would then count.
    async fn sweep(&self, storage: &dyn Storage, state: &State, row: &Account, guard: &GuardRef) -> VfsResult<()> {
        let known = state.applied_index();
        let alive: Vec<u64> = state.nodes().filter(|node| node.alive).map(|node| node.last_epoch.0).collect();
        let held: Vec<u64> = row.holders.keys().map(|(_, epoch)| epoch.0).collect();
        // An epoch is the index of its registration, so this node knows nothing about those above `known`.
        let judged = state.first_removable_epoch().0..=known;
        let is_over = move |epoch: u64| judged.contains(&epoch) && !alive.contains(&epoch) && !held.contains(&epoch);
        let left = storage.sweep(row.root.path(), row.id.0, Box::new(is_over), guard).await?;
        if let Some(epoch) = left.first() {
            self.mark_for_ended(row, Epoch(*epoch)).await?;
        }
        for epoch in left {
            super::parts::rescue(storage, state, row.id, Epoch(epoch), guard).await?;
            storage.fence(row.root.path(), row.id.0, epoch, guard).await?;
        }
        Ok(())
    }

    /// Flags the account for a new usage scan, because an earlier scan may have counted files left over from the ended
    /// lease `epoch`. Call it before removing those files, so that the scan happens even if this node crashes.
    ///
    /// The flag is sent in a usage report for `epoch`. That lease holds no quota in the account, so the report changes
    /// no totals (protocol rule 7.1).
    pub(super) async fn mark_for_ended(&self, row: &Account, epoch: Epoch) -> VfsResult<()> {
        let (account, node) = (row.id, self.cluster.node());
        let late = SettleDead { account, node, epoch, since: 0, total: Amount::ZERO, credits: Vec::new(), mark: true };
        let reported = self.submit_unnumbered(AccountCommand::SettleDead(late)).await;
        let is_marked = reported.is_some_and(|reply| reply.is_ok());
        let unmarked = || VfsError::Io(std::io::Error::other("the log could not be told that a scan is wanted"));
        if is_marked { Ok(()) } else { Err(unmarked()) }
    }
}
