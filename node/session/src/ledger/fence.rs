//! Fences dead epochs of an account before the first change after their end, and before its scans (`docs/protocol.md` 8.5).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use flotilla_model::command::{AccountCommand, Fenced, SettleDead};
use flotilla_model::{Account, Amount, Epoch, NodeId, State};
use flotilla_vfs::{GuardRef, Storage, VfsError, VfsResult};
use tokio::task::JoinHandle;

use super::Inner;
use super::account::AccountHandle;

/// A fence on its way to the log.
type Told = JoinHandle<Option<flotilla_cluster::Submitted>>;

impl AccountHandle {
    /// Before every change on the storage. Fast when no epoch has ended since the last call; else ends the staging folders of dead
    /// epochs of this account, so that nothing late of theirs can replace what is stored from here on.
    pub async fn before_change(&self, guard: &GuardRef) -> VfsResult<()> {
        let ends = self.seat.inner.ends.load(Ordering::Acquire);
        if self.seat.fenced_at.load(Ordering::Acquire) == ends {
            return Ok(());
        }
        let inner = &self.seat.inner;
        let state = inner.cluster.state();
        if let Some(row) = state.account(self.seat.book.key.account) {
            inner.clear_ended(&state, row, guard).await?;
        }
        self.seat.fenced_at.store(ends, Ordering::Release);
        Ok(())
    }
}

impl Inner {
    /// The account's storage, which has just been found to be this cluster's (8.1): in another folder nothing is
    /// touched nor counted.
    pub(super) async fn storage_of(&self, row: &Account) -> VfsResult<Arc<dyn Storage>> {
        let found = self.storages.usable(&row.root.storage).await?;
        Ok(Arc::clone(&found.storage))
    }

    /// Ends the staging folders of all epochs that are over. What it returns tells the log of those that were fenced.
    pub(super) async fn clear_ended(
        self: &Arc<Self>,
        state: &State,
        row: &Account,
        guard: &GuardRef,
    ) -> VfsResult<Vec<Told>> {
        let storage = self.storage_of(row).await?;
        let told = self.fence_all(&*storage, state, row, guard).await?;
        self.sweep(&*storage, state, row, guard).await?;
        Ok(told)
    }

    /// Fences each dead epoch on the storage, then tells the log without waiting for it.
    async fn fence_all(
        self: &Arc<Self>,
        storage: &dyn Storage,
        state: &State,
        row: &Account,
        guard: &GuardRef,
    ) -> VfsResult<Vec<Told>> {
        let unfenced = state.dead_holders(row).filter(|(_, _, holder)| !holder.fenced);
        let dead: Vec<(NodeId, Epoch)> = unfenced.map(|(node, epoch, _)| (node, epoch)).collect();
        let mut told = Vec::new();
        for (node, epoch) in dead {
            storage.fence(row.id.0, epoch.0, guard).await?;
            tracing::info!(sender = "fence", account = row.id.0, node = node.0, epoch = epoch.0, "dead epoch fenced");
            let command = AccountCommand::Fenced(Fenced { account: row.id, node, epoch });
            let inner = Arc::clone(self);
            told.push(self.runtime.spawn(async move { inner.submit_plain("fenced", command).await }));
        }
        Ok(told)
    }

    /// Removes the folders of other ended epochs: of those that gave all back in order nothing is left to fence, but a
    /// power cut may bring back what they unlinked, which a scan would count for ever.
    async fn sweep(&self, storage: &dyn Storage, state: &State, row: &Account, guard: &GuardRef) -> VfsResult<()> {
        let known = state.applied_index();
        let alive: Vec<u64> = state.nodes().filter(|node| node.alive).map(|node| node.last_epoch.0).collect();
        let held: Vec<u64> = row.holders.keys().map(|(_, epoch)| epoch.0).collect();
        // An epoch is the index of its registration: of later ones this node has not heard yet.
        let is_over = move |epoch: u64| epoch <= known && !alive.contains(&epoch) && !held.contains(&epoch);
        let left = storage.sweep(row.id.0, Box::new(is_over), guard).await?;
        if let Some(epoch) = left.first() {
            self.mark_for_ended(row, Epoch(*epoch)).await?;
        }
        for epoch in left {
            storage.fence(row.id.0, epoch, guard).await?;
        }
        Ok(())
    }

    /// A scan may have counted what lies in an ended epoch's folder while the epoch was alive. The log knows before it
    /// is gone, whatever ends this node then. A settlement of an epoch that has no row any more changes no number, it
    /// marks (7.1).
    async fn mark_for_ended(&self, row: &Account, epoch: Epoch) -> VfsResult<()> {
        let (account, node) = (row.id, self.cluster.node());
        let late = SettleDead { account, node, epoch, since: 0, total: Amount::ZERO, credits: Vec::new(), mark: true };
        let told = self.submit_plain("settle_dead", AccountCommand::SettleDead(late)).await;
        let is_marked = told.is_some_and(|submitted| submitted.reply.is_ok());
        let unmarked = || VfsError::Io(std::io::Error::other("the log could not be told that a scan is wanted"));
        if is_marked { Ok(()) } else { Err(unmarked()) }
    }
}
