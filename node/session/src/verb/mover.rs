//! The guard of what gives a file another name. A file whose room is lent keeps the one that it has (`docs/protocol.md` 10.2).

use std::sync::Arc;

use flotilla_model::{AccountId, State};
use flotilla_vfs::{Guard, GuardRef, InodeName, RealPath, Stopped, Use, VfsError, VfsResult};

use crate::ledger::Moving;
use crate::rights::Rights;
use crate::session::{Change, Session, named};

pub(super) struct Mover {
    rights: Arc<Rights>,
    account: AccountId,
    state: Arc<State>,
    _moving: Moving,
}

impl Mover {
    /// The book knows of the move before the state is read. So a claim is either seen here, or its answer waits for this guard's end.
    pub fn guard(session: &Session, change: &Change<'_>, rights: &Arc<Rights>) -> GuardRef {
        let _moving = change.account.moving();
        Arc::new(Mover { rights: Arc::clone(rights), account: session.account_id(), state: session.state(), _moving })
    }
}

impl Guard for Mover {
    fn check(&self) -> Result<(), Stopped> {
        self.rights.check()
    }

    fn check_lease(&self) -> Result<(), Stopped> {
        self.rights.check_lease()
    }

    fn may_use(&self, name: &[u8], how: Use, real: RealPath<'_>) -> VfsResult<()> {
        self.rights.may_use(name, how, real)
    }

    fn may_move(&self, file: InodeName) -> VfsResult<()> {
        match self.state.is_lent(self.account, named(file)) {
            true => Err(VfsError::Invalid("the file is being replaced, and the quota has no room for both")),
            false => Ok(()),
        }
    }
}
