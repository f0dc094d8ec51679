//! The guard under which an upload is published.

use flotilla_vfs::{Guard, GuardRef, NameUse, RealPath, Stopped, VfsResult};

use crate::ledger::AccountHandle;
use crate::mount::settle;

pub(super) struct PublishGuard {
    pub rights: GuardRef,
    /// A weak reference, because a storage that retains the guard must not keep the session from leaving its account.
    pub account: std::sync::Weak<AccountHandle>,
    pub size: u64,
}

impl Guard for PublishGuard {
    fn check(&self) -> Result<(), Stopped> {
        self.rights.check()
    }

    fn check_lease(&self) -> Result<(), Stopped> {
        self.rights.check_lease()
    }

    fn may_use(&self, name: &[u8], how: NameUse, real: RealPath<'_>) -> VfsResult<()> {
        self.rights.may_use(name, how, real)
    }

    /// Charges the file a second time, for a repeated request. That charge stays until a scan.
    fn charge_again(&self) -> bool {
        let Some(account) = self.account.upgrade() else { return false };
        let charge = account.charge();
        let fits = charge.try_raise_to(self.size, 1);
        account.mark();
        settle(Some(charge));
        fits
    }
}
