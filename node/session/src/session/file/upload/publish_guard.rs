//! The permission, lease and quota checks that the storage calls while it gives an upload its final name.

use flotilla_vfs::{Guard, GuardRef, NameUse, RealPath, Stopped, VfsError, VfsResult};

use crate::ledger::AccountHandle;
use crate::session::mount::settle;

pub(super) struct PublishGuard {
    pub rights: GuardRef,
    /// The upload's quota account. The reference is weak, so that the session can release the account even if a storage
    /// retains this guard.
    pub account: std::sync::Weak<AccountHandle>,
    pub size: u64,
    /// Whether no file may be replaced.
    pub is_exclusive: bool,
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

    /// Charges the file's size to the quota again when the storage repeats an upload request. Returns `false` if too
    /// little quota is available. The extra usage stays counted until a scan recounts the account.
    fn charge_again(&self) -> bool {
        let Some(account) = self.account.upgrade() else { return false };
        let charge = account.charge();
        let fits = charge.try_raise_to(self.size, 1);
        account.mark();
        settle(Some(charge));
        fits
    }
}
