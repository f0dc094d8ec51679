//! Recounts an account's files if its usage is flagged as inexact, or if a node lost its lease before reporting its
//! usage.
//!
//! A scan waits until the account is idle (protocol rule 7.2), unless it is urgent (protocol rule 7.3).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use flotilla_cluster::Lease;
use flotilla_model::command::{AccountCommand, RecountCause, ScanBegin, ScanCommit};
use flotilla_model::reply::{AccountOutput, AccountRefusal};
use flotilla_model::{Account, AccountId, Amount, CommandOutput, Refusal, State};
use flotilla_vfs::{Guard, GuardRef, NoGuard, Stopped, VfsError, VfsResult};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::Inner;

/// The number of accounts to check before yielding to the runtime.
const ACCOUNTS_PER_YIELD: usize = 10_000;
/// The pause after a failed scan, in multiples of `scan_every`. Other accounts go first meanwhile.
const PAUSE_AFTER_FAILURE: u32 = 5;
/// The pause before rescanning an account whose usage is still inexact after a scan, in multiples of that scan's
/// duration.
const PAUSE_AFTER_SCAN: u32 = 10;
/// The maximum number of concurrent scans on this node.
const MAX_CONCURRENT_SCANS: usize = 2;

/// The accounts that may need a scan.
pub(super) struct Candidates {
    /// The accounts that may need a scan, each with the earliest time for that scan, if known. Each node adds a
    /// different delay to that time, so that one node scans first.
    noted: Mutex<BTreeMap<AccountId, Option<Instant>>>,
    all: AtomicBool,
    permits: Arc<Semaphore>,
    running: Mutex<BTreeSet<AccountId>>,
}

impl Default for Candidates {
    fn default() -> Self {
        let permits = Arc::new(Semaphore::new(MAX_CONCURRENT_SCANS));
        Candidates { noted: Mutex::default(), all: AtomicBool::new(false), permits, running: Mutex::default() }
    }
}

impl Candidates {
    pub fn note(&self, account: AccountId) {
        self.noted.lock().expect("no panic while locked").entry(account).or_default();
    }
    pub fn note_all(&self) {
        self.all.store(true, Ordering::Release);
    }
}

/// A guard that stops work only when the node's lease ends.
pub(crate) struct LeaseGuard(pub Arc<Lease>);
impl Guard for LeaseGuard {
    fn check(&self) -> Result<(), Stopped> {
        self.0.check().map_err(|_| Stopped)
    }
}

/// Returns whether a scan must wait. It must if a node that lost its lease may still be writing, or if the account is
/// in use and the scan is not urgent.
fn has_to_wait(state: &State, row: &Account) -> bool {
    match state.scan_obstacle(row, row.forced) {
        None => false,
        Some(AccountRefusal::InUse) => !state.scan_is_urgent(row),
        Some(_) => true,
    }
}

fn is_scanned_by_another(state: &State, row: &Account, lease: &Lease) -> bool {
    row.scan.as_ref().is_some_and(|scan| scan.node != lease.node() && state.epoch_alive(scan.node, scan.epoch))
}

/// Starts due scans until the ledger stops.
pub(super) async fn run(inner: Arc<Inner>) {
    if !inner.config.scans {
        return;
    }
    inner.scans.note_all();
    let mut was_stopped = false;
    loop {
        let is_stopped = inner.cluster.state().removals_are_stopped();
        if was_stopped && !is_stopped {
            inner.runtime.spawn(Arc::clone(&inner).clean_up_after_restore());
        }
        was_stopped = is_stopped;

        tokio::select! {
            () = tokio::time::sleep(inner.config.scan_every) => {}
            () = inner.stop.cancelled() => return,
        }
        if inner.scans.all.swap(false, Ordering::AcqRel) {
            collect_candidates(&inner, &inner.cluster.state()).await;
        }
        inner.clean_up_deleted_accounts();
        for account in inner.most_urgent_first() {
            let Ok(place) = Arc::clone(&inner.scans.permits).try_acquire_owned() else { break };
            if inner.scans.running.lock().expect("no panic while locked").insert(account) {
                let inner = Arc::clone(&inner);
                inner.runtime.clone().spawn(async move {
                    inner.fence_and_scan(account).await;
                    inner.scans.running.lock().expect("no panic while locked").remove(&account);
                    drop(place);
                });
            }
        }
    }
}

async fn collect_candidates(inner: &Inner, state: &State) {
    for (looked, row) in state.accounts().enumerate() {
        if state.wants_scan(row) {
            // Reconcile too, because a snapshot may have brought a dead epoch of this process that blocks the scan.
            inner.touch(row.id);
        }
        if looked % ACCOUNTS_PER_YIELD == ACCOUNTS_PER_YIELD - 1 {
            tokio::task::yield_now().await;
        }
    }
}

impl Inner {
    /// Returns the accounts that this node should work on now, most urgent first. Each needs a usage scan, or the
    /// removal of staged uploads that an ended node lease left.
    ///
    /// An account whose scan is blocked is checked again at the next call, because the obstacle can disappear without
    /// any change to the account's record.
    fn most_urgent_first(&self) -> Vec<AccountId> {
        let Some(lease) = self.cluster.lease().filter(|lease| !lease.is_dead()) else { return Vec::new() };
        let mut urgent = Vec::new();
        let mut noted = self.scans.noted.lock().expect("no panic while locked");
        // Read the state under the lock. An older state may not show yet why an account is a candidate.
        let state = &*self.cluster.state();
        noted.retain(|account, ready| {
            if let Some(row) = state.account(*account).filter(|row| row.used.is_negative()) {
                self.recounts.request(row, RecountCause::BelowZero);
            }
            if state.account(*account).is_none() {
                // `clean_up_deleted_accounts` takes it.
                return true;
            }
            let Some(row) = state.account(*account).filter(|row| state.wants_scan(row)) else { return false };
            let unfenced = state.dead_holders(row).any(|(_, _, holder)| !holder.fenced);
            if (!unfenced && has_to_wait(state, row)) || is_scanned_by_another(state, row, &lease) {
                *ready = None;
                return true;
            }
            let now = Instant::now();
            let from = ready.get_or_insert(now);
            if row.asked {
                // A requested scan skips the pause after an earlier one, so that an administrator does not wait.
                *from = (*from).min(now);
            }
            if now >= *from + self.scan_delay(state, &lease, *account) {
                urgent.push((state.scan_rank(row), *account));
            }
            true
        });
        urgent.sort_unstable();
        urgent.into_iter().map(|(_, account)| account).collect()
    }

    /// Removes the staging folders of deleted accounts. This is safe because an account is deleted only once no node
    /// uses it, and its id is never reused. After a restore, the folders may hold the saved cluster's uploads too.
    fn clean_up_deleted_accounts(self: &Arc<Self>) {
        if self.cluster.state().removals_are_stopped() {
            return;
        }

        let gone: Vec<AccountId> = {
            let mut noted = self.scans.noted.lock().expect("no panic while locked");
            let state = self.cluster.state();
            noted.extract_if(.., |account, _| state.account(*account).is_none()).map(|(account, _)| account).collect()
        };
        if !gone.is_empty() {
            self.runtime.spawn(Arc::clone(self).forget(gone));
        }
    }

    async fn forget(self: Arc<Self>, gone: Vec<AccountId>) {
        for name in self.storages.names() {
            let Ok(found) = self.storages.usable(&name).await else { continue };
            for account in &gone {
                if let Err(error) = found.storage.forget(account.0, &NoGuard::shared()).await {
                    tracing::debug!(account = account.0, %error, "staging folders of an account that is gone stay");
                }
            }
        }
    }

    /// Removes the saved cluster's uploads, once the operator has allowed it. An account that had any gets a scan. What
    /// this pass misses goes with the account's next change or scan.
    async fn clean_up_after_restore(self: Arc<Self>) {
        let Some(lease) = self.cluster.lease() else { return };
        let guard: GuardRef = Arc::new(LeaseGuard(Arc::clone(&lease)));
        let accounts = Vec::from_iter(self.cluster.state().accounts().map(|row| row.id));

        for account in accounts {
            if self.stop.is_cancelled() || lease.is_dead() {
                return;
            }
            tokio::task::consume_budget().await;

            // The node that would scan the account first takes it.
            let state = self.cluster.state();
            let Some(row) = state.account(account) else { continue };
            if !self.scan_delay(&state, &lease, account).is_zero() {
                continue;
            }

            let cleared = async {
                self.clear_ended(&state, row, None, &guard).await?;
                self.remove_unnoted_parts(row, &guard).await
            };
            if let Err(error) = cleared.await {
                tracing::debug!(account = account.0, %error, "uploads of the saved cluster stay");
            }
        }
    }

    /// Returns this node's delay before it scans the account. One node goes first, and the others find the scan done.
    /// The order varies by account, to spread the load.
    fn scan_delay(&self, state: &State, lease: &Lease, account: AccountId) -> Duration {
        let alive = state.nodes().filter(|node| node.alive).count().max(1) as u64;
        let before = state.nodes().filter(|node| node.alive && node.id < lease.node()).count() as u64;
        self.config.scan_every * u32::try_from((before + account.0) % alive).unwrap_or(u32::MAX)
    }

    async fn fence_and_scan(self: &Arc<Self>, account: AccountId) {
        let state = self.cluster.state();
        let Some(lease) = self.cluster.lease().filter(|lease| !lease.is_dead()) else { return };
        let Some(row) = state.account(account).filter(|row| state.wants_scan(row)) else { return };
        let begun = Instant::now();
        let scanned = async {
            self.scan(&state, row, lease).await?;
            self.rescan_for_dropped_parts(&state, row).await
        };
        if let Err(error) = scanned.await {
            tracing::debug!(account = account.0, %error, "scan has to wait");
        } else if !self.cluster.state().account(account).is_some_and(|row| row.marked) {
            return;
        }
        // The pause limits the share of time spent on scanning an account that is always in use.
        let pause = (self.config.scan_every * PAUSE_AFTER_FAILURE).max(begun.elapsed() * PAUSE_AFTER_SCAN);
        self.scans.noted.lock().expect("no panic while locked").insert(account, Some(Instant::now() + pause));
    }

    /// Waits before a scan lists the files, so that unanswered object store requests can take effect (protocol rule
    /// 13.7). Meanwhile this scan does not count towards the limit of concurrent scans.
    pub(super) async fn await_late(&self, row: &Account) -> VfsResult<()> {
        let late = self.storage_of(row).await?.max_lag();
        if !late.is_zero() {
            self.scans.permits.add_permits(1);
            tokio::time::sleep(late).await;
            self.scans.permits.acquire().await.map_err(|_| Stopped)?.forget();
        }
        Ok(())
    }

    /// Counts the usage of the account's root and staging folders.
    pub(super) async fn count(&self, row: &Account, guard: &GuardRef) -> VfsResult<Amount> {
        let storage = self.storage_of(row).await?;
        if !self.cluster.state().removals_are_stopped()
            && let Err(error) = storage.remove_leftovers(row.root.path(), row.id.0, guard).await
        {
            tracing::debug!(account = row.id.0, %error, "leftovers in a store stay");
        }

        let usage = storage.scan(row.root.path(), row.id.0, guard).await?;
        // Verify the storage again, because its folder may have been swapped during the walk.
        self.storage_of(row).await?;
        Ok(Amount::of(usage.bytes, usage.files))
    }

    /// Removes the copies of automations that no job will publish (protocol rule 23.14). After a restore, they may be the
    /// saved cluster's.
    async fn sweep_hidden_copies(&self, row: &Account, guard: &GuardRef) -> VfsResult<()> {
        let state = self.cluster.state();
        if state.removals_are_stopped() {
            return Ok(());
        }

        let is_needed = Box::new(move |name: &str| state.needs_hidden_copy(name));
        self.storage_of(row).await?.sweep_hidden_copies(row.id.0, is_needed, guard).await
    }

    /// Runs one scan. It removes the staged uploads of ended leases, announces the scan in the Raft log, counts the
    /// files and commits the result.
    async fn scan(self: &Arc<Self>, state: &State, row: &Account, lease: Arc<Lease>) -> Result<(), VfsError> {
        let guard: GuardRef = Arc::new(LeaseGuard(Arc::clone(&lease)));
        for reported in self.clear_ended(state, row, None, &guard).await? {
            reported.await.map_err(|_| VfsError::Invalid("stopping"))?;
        }
        if has_to_wait(state, row) {
            return Err(VfsError::Invalid("account is in use, or a dead epoch may still write"));
        }
        self.remove_unnoted_parts(row, &guard).await?;
        self.sweep_hidden_copies(row, &guard).await?;
        if state.scan_obstacle(row, row.forced).is_some() {
            return self.scan_in_use(row.id, &lease, &guard).await;
        }
        let begin =
            ScanBegin { account: row.id, node: lease.node(), epoch: lease.epoch(), force: row.forced, live: false };
        let begun = match self.submit_unnumbered(AccountCommand::ScanBegin(begin)).await {
            Some(Ok(CommandOutput::Account(AccountOutput::ScanBegun { begun }))) => begun,
            _ => return Err(VfsError::Invalid("scan was not begun")),
        };
        let counted = async {
            self.await_late(row).await?;
            self.count(row, &guard).await
        };
        let counted = counted.await;
        if let Err(refused) = &counted
            && (row.asked || matches!(refused, VfsError::StorageRefused(_)))
        {
            // Other nodes do not scan the account until this one gives up. A requested scan would also repeat without a
            // pause.
            self.give_up_scan(row.id, begun, refused.to_string()).await;
        }
        let found = counted?;
        let commit = ScanCommit { account: row.id, begun, found };
        let reply = self.submit_unnumbered(AccountCommand::ScanCommit(commit)).await;
        tracing::info!(account = row.id.0, bytes = found.bytes, files = found.files, ?reply, "account scanned");

        // A store's scan waits for minutes, so a client that logs in as often would overtake every idle scan.
        let is_overtaken =
            matches!(reply, Some(Err(Refusal::Account(AccountRefusal::ScanOvertaken | AccountRefusal::InUse))));
        let state = self.cluster.state();
        if is_overtaken && state.account(row.id).is_some_and(|row| state.scan_is_urgent(row)) {
            return self.scan_in_use(row.id, &lease, &guard).await;
        }
        Ok(())
    }
}
