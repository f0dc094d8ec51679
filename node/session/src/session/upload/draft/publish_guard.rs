//! The permission, lease and quota checks that the storage calls while it gives an upload its final name.

use flotilla_vfs::{Guard, GuardRef, NameUse, RealPath, Stopped, VfsError, VfsResult};
use futures::future::BoxFuture;
use parking_lot::Mutex;

use crate::ledger::{AccountHandle, Charge};

pub(crate) struct PublishGuard {
    pub rights: GuardRef,
    /// The upload's quota account. The reference is weak, so that the session can release the account even if a storage
    /// retains this guard.
    pub account: std::sync::Weak<AccountHandle>,
    pub size: u64,
    /// Whether no file may be replaced.
    pub is_exclusive: bool,
    /// The charges for repeated requests. They become usage only when the guard is dropped, because an earlier scan
    /// would forget them.
    pub further_charges: Mutex<Vec<Charge>>,
}

impl Guard for PublishGuard {
    fn check(&self) -> Result<(), Stopped> {
        self.rights.check()
    }

    fn check_lease(&self) -> Result<(), Stopped> {
        self.rights.check_lease()
    }

    fn may_use(&self, name: &[u8], how: NameUse, real: RealPath<'_>) -> VfsResult<()> {
        if self.is_exclusive && matches!(how, NameUse::Replace(_)) {
            return Err(VfsError::Exists);
        }
        self.rights.may_use(name, how, real)
    }

    fn charge_again(&self) -> BoxFuture<'_, bool> {
        Box::pin(async {
            let Some(account) = self.account.upgrade() else { return false };
            let charge = account.charge();
            let fits = charge.raise_to(self.size, 1, &self.rights).await.is_ok();

            self.further_charges.lock().push(charge);
            fits
        })
    }

    fn is_short_of_quota(&self) -> bool {
        let Some(account) = self.account.upgrade() else { return true };
        let room = account.remaining_quota();
        room.bytes.is_some_and(|bytes| bytes.left < self.size) || room.files.is_some_and(|files| files.left == 0)
    }
}
