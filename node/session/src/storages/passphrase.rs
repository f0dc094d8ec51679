//! Checks once for each account that its files fit the storage's passphrase, or its absence (protocol rule 14.4).

use std::collections::BTreeMap;
use std::sync::Arc;

use flotilla_model::AccountId;
use flotilla_vfs::{Root, VfsResult, sample};
use parking_lot::Mutex;

#[derive(Default)]
pub(super) struct PassphraseChecks {
    /// A running check holds its account's lock.
    has_passed: Mutex<BTreeMap<AccountId, Arc<tokio::sync::Mutex<bool>>>>,
}

impl PassphraseChecks {
    pub async fn run(&self, account: AccountId, root: &Arc<dyn Root>) -> VfsResult<()> {
        let lock = Arc::clone(self.has_passed.lock().entry(account).or_default());
        let mut has_passed = lock.lock_owned().await;
        if *has_passed {
            return Ok(());
        }

        // On a slow store the check can outlast its login. The next login then uses the result.
        let root = Arc::clone(root);
        let check = tokio::spawn(async move {
            sample::check_passphrase(&*root).await?;
            *has_passed = true;
            Ok(())
        });
        check.await.map_err(std::io::Error::from)?
    }
}
