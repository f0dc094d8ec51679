//! Frees the quota of removed or replaced files.

use std::sync::Arc;

use flotilla_vfs::{CapturedFile, CreditClaim, NoGuard, VfsError, VfsResult};

use super::Mount;
use crate::files::FileError;
use crate::ledger::{AccountHandle, CaptureGuard};

impl Mount {
    /// Frees the quota of the file that an operation removed or replaced, and returns the operation's result. It does
    /// so even if a later step failed, as when the session is ended during a folder sync.
    pub(crate) async fn credit_taken(
        &self,
        account: Arc<AccountHandle>,
        measuring: CaptureGuard,
        taken: VfsResult<Option<Box<dyn CapturedFile>>>,
    ) -> Result<(), FileError> {
        let (captured, done) = match taken {
            Ok(captured) => (captured, Ok(())),
            Err(VfsError::Taken { caught: captured, after }) => (Some(captured), Err(*after)),
            Err(error) => (None, Err(error)),
        };
        if let Some(captured) = captured {
            self.credit(account, measuring, captured).await;
        }
        done.map_err(|error| self.failure(error))
    }

    /// Measures a removed file and frees its quota (protocol rule 6.1). If the file is open on this node, the quota is
    /// freed when it closes.
    ///
    /// This runs in the background, unless too many measurements are in flight.
    pub(crate) async fn credit(
        &self,
        account: Arc<AccountHandle>,
        mut measuring: CaptureGuard,
        captured: Box<dyn CapturedFile>,
    ) {
        if captured.needs_scan() {
            return self.note_uncredited();
        }
        if captured.is_foreign() && self.session.state().account(self.account_id).is_some_and(|row| row.is_limited()) {
            return self.note_uncredited();
        }
        if !captured.is_stored() {
            // An object counts as measured before its removal, because a scan since then may already have missed it
            // (protocol rule 13.3).
            return measure(account, captured).await.map_or((), |claim| measuring.credit(claim));
        }
        let job = self.session.connection.job();
        let (services, epoch) = (Arc::clone(&self.session.services), self.session.epoch());
        let account_id = self.account_id;
        let capture = services.captures.begin(account_id);
        let measured = async move {
            // Dropped last, because the session must not leave its account before the credit.
            let _job = job;
            measuring.measure_now();
            if let Some(claim) = measure(account, captured).await {
                services.open_inodes.credit(account_id, epoch, measuring, claim);
            }
            drop(capture);
        };
        match Arc::clone(&self.session.measuring).try_acquire_owned() {
            Ok(place) => {
                tokio::spawn(async move {
                    measured.await;
                    drop(place);
                });
            }
            Err(_) => measured.await,
        }
    }
}

async fn measure(account: Arc<AccountHandle>, captured: Box<dyn CapturedFile>) -> Option<CreditClaim> {
    // No guard, because the cleanup must also run after a cut.
    match captured.measure_and_unlink(&NoGuard::shared()).await {
        Ok(Some(claim)) => return Some(claim),
        Ok(None) => account.mark(),
        Err(error) => {
            tracing::warn!(sender = "credit", %error, "caught file could not be measured: account marked for a scan");
            account.mark();
        }
    }
    None
}
