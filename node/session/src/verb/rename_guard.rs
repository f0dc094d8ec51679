//! The guard for renames and hard links. It refuses a file if an upload that will replace it has borrowed its quota
//! (protocol rule 10.2).

use std::sync::Arc;

use flotilla_model::{AccountId, State};
use flotilla_vfs::{Guard, GuardRef, InodeName, NameUse, RealPath, Stopped, VfsError, VfsResult};

use crate::ledger::MoveGuard;
use crate::mount::{Change, Mount};
use crate::rights::RightsGuard;
use crate::session::credited_inode;

pub(super) struct RenameGuard {
    rights: Arc<RightsGuard>,
    account: AccountId,
    state: Arc<State>,
    _moving: MoveGuard,
}

impl RenameGuard {
    /// Creates the guard, which cannot miss an upload's concurrent request to borrow the file's quota.
    ///
    /// It registers the rename with the quota engine before it reads the replicated state. So either that state shows
    /// the request, or this node delays its answer to the request until the guard is dropped.
    pub fn guard(mount: &Mount, change: &Change<'_>, rights: &Arc<RightsGuard>) -> GuardRef {
        let _moving = change.account.begin_rename();
        Arc::new(RenameGuard {
            rights: Arc::clone(rights),
            account: mount.account_id,
            state: mount.session.state(),
            _moving,
        })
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
            false => Ok(()),
        }
    }
}
