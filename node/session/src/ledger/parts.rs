//! Maintains the partial files ("parts") of interrupted uploads outside of sessions (protocol section 11).
//!
//! It saves them before an ended lease's staging folder is removed, expires them, and removes orphaned ones before a
//! scan.

use std::sync::Arc;
use std::time::Duration;

use flotilla_model::command::{AccountCommand, RecountCause};
use flotilla_model::{Account, AccountId, Epoch, State};
use flotilla_vfs::{GuardRef, NoGuard, Storage, VfsError, VfsResult};

use super::Inner;

const EXPIRE_EVERY: Duration = Duration::from_secs(60);

/// Periodically expires old records of unfinished uploads, until the ledger stops.
pub(super) async fn expire(inner: Arc<Inner>) {
    while inner.stop.run_until_cancelled(tokio::time::sleep(EXPIRE_EVERY)).await.is_some() {
        let state = inner.cluster.state();
        let due = state.all_uploads().filter(|row| row.noted.iter().any(|noted| state.is_expired(row.account, noted)));
        for account in due.map(|row| row.account).collect::<Vec<_>>() {
            inner.submit_unnumbered(AccountCommand::ExpireUploads(account)).await;
        }
    }
}

/// Moves resumable uploads out of the staging folder of the ended lease `epoch`, before that folder is removed.
///
/// `state` must show the lease as ended, so that it lists all of the lease's uploads. The folder is also searched for
/// the uploads of other sessions, because a session may have taken over an upload since the lease ended. A failing
/// storage may even have left the part of an ended upload there.
pub(super) async fn rescue(
    storage: &dyn Storage,
    state: &State,
    account: AccountId,
    epoch: Epoch,
    guard: &GuardRef,
) -> VfsResult<()> {
    let Some(parts) = storage.parts(account.0) else { return Ok(()) };
    for noted in state.noted_uploads(account).iter().filter(|noted| noted.length > 0) {
        match parts.set_aside(&noted.file, epoch.0, guard).await {
            Err(VfsError::NotFound) => {}
            // The fence then deletes the part. Nobody could remove a file of the account while the fence waited for room.
            Err(VfsError::NoSpace) => {
                tracing::warn!(
                    sender = "fence",
                    account = account.0,
                    "a full storage has no room to keep a cut upload"
                );
            }
            moved => moved?,
        }
    }
    Ok(())
}

impl Inner {
    /// Removes the partial upload files that have no record in the Raft log. The record is always written first, so a
    /// file that an up-to-date state does not list is an orphan.
    pub(super) async fn remove_unnoted_parts(&self, row: &Account, guard: &GuardRef) -> VfsResult<()> {
        // The parts of the saved cluster have no record either.
        if self.cluster.state().removals_are_stopped() {
            return Ok(());
        }

        let Some(parts) = self.storage_of(row).await?.parts(row.id.0) else { return Ok(()) };
        let is_unnoted = |file: &String| !is_noted(&self.cluster.state(), row.id, file);
        let mut files = parts.list(guard).await?;
        if !files.iter().any(is_unnoted) {
            return Ok(());
        }
        // They stay counted until a scan succeeds. The reply also brings this node's state up to date.
        self.mark_for_ended(row, Epoch(0)).await?;
        files.retain(is_unnoted);
        for file in files {
            parts.unlink(&file, guard).await?;
        }
        Ok(())
    }

    /// Requests another scan if an upload was removed or expired during the scan that began in the state `before`. That
    /// scan has counted the upload's partial file, and has cleared the request to delete it.
    pub(super) async fn rescan_for_dropped_parts(&self, before: &State, row: &Account) -> VfsResult<()> {
        let now = self.cluster.state();
        if now.removals_are_stopped() || now.noted_uploads(row.id) == before.noted_uploads(row.id) {
            return Ok(());
        }
        let Some(parts) = self.storage_of(row).await?.parts(row.id.0) else { return Ok(()) };
        if parts.list(&NoGuard::shared()).await?.iter().any(|file| !is_noted(&now, row.id, file)) {
            let cause = RecountCause::UncreditedRemoval;
            self.submit_unnumbered(AccountCommand::Recount { account: row.id, cause }).await;
        }
        Ok(())
    }
}

fn is_noted(state: &State, account: AccountId, file: &str) -> bool {
    state.noted_uploads(account).iter().any(|noted| noted.file == file && noted.has_file())
}
