//! The guard for renames and hard links. It refuses a file if an upload that will replace it has borrowed its quota
//! (protocol rule 10.2).

use std::sync::Arc;

use flotilla_model::{AccountId, State};
use flotilla_vfs::{Guard, GuardRef, InodeName, NameUse, RealPath, Stopped, VfsError, VfsResult};

use super::{Change, Mount};
use crate::ledger::MoveGuard;
use crate::session::credited_inode;

pub(crate) struct RenameGuard {
    rights: GuardRef,
    account: AccountId,
    state: Arc<State>,
    _moving: MoveGuard,
}

impl RenameGuard {
    /// Creates a guard that refuses to rename a file whose quota an upload has borrowed in order to replace it.
    ///
    /// The rename is registered with the quota engine before the replicated state is read. So a concurrent request to
    /// borrow cannot be missed. Either the state already shows the request, or this node answers the request only after
    /// the guard is dropped.
    pub fn guard(mount: &Mount, change: &Change<'_>, rights: GuardRef) -> GuardRef {
        let _moving = change.account.begin_rename();
        Arc::new(RenameGuard { rights, account: mount.account_id, state: mount.session.state(), _moving })
    }
}

impl Guard for RenameGuard {
    fn check(&self) -> Result<(), Stopped> {
        self.rights.check()
    }

    fn check_lease(&self) -> Result<(), Stopped> {
        self.rights.check_lease()
    }

    fn may_use(&self, name: &[u8], how: NameUse, real: RealPath<'_>) -> VfsResult<()> {
        self.rights.may_use(name, how, real)
    }

    fn may_move(&self, file: InodeName) -> VfsResult<()> {
        match self.state.is_lent(self.account, credited_inode(file)) {
            true => Err(VfsError::Invalid("the file is being replaced, and the quota has no room for both")),
            false => self.rights.may_move(file),
        }
    }
}
