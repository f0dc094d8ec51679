//! Guards let the caller stop or refuse a storage operation at the moment when it runs.

use std::sync::Arc;

use crate::{FileKind, FileStat, InodeName, VfsResult};

/// The caller's checks for its lease, for a cut and for permissions. A refusal ends the operation without another
/// system call.
pub trait Guard: Send + Sync + 'static {
    fn check(&self) -> Result<(), Stopped>;

    /// Checks only the lease. It replaces [`Self::check`] where a cut would leave a change half done.
    fn check_lease(&self) -> Result<(), Stopped> {
        self.check()
    }

    /// Authorizes the removal of the exact object that a store is about to delete.
    fn may_remove(&self, _found: &FileStat) -> VfsResult<()> {
        Ok(())
    }
    /// Charges an upload again before retrying a request that may have stored it (protocol rule 13.4). Returns `false`
    /// if the quota does not allow that.
    fn charge_again(&self) -> bool {
        false
    }
    /// Authorizes a rename or hard link of this file.
    fn may_move(&self, _file: InodeName) -> VfsResult<()> {
        Ok(())
    }

    /// Authorizes the use of a name in a folder. The folder is already open, so a concurrent symlink change cannot
    /// bypass the check. `real` returns the folder's path below the root, with symlinks resolved.
    fn may_use(&self, _name: &[u8], _how: NameUse, _real: RealPath<'_>) -> VfsResult<()> {
        Ok(())
    }
}

/// A callback that computes an open folder's path on demand.
pub type RealPath<'a> = &'a mut dyn FnMut() -> VfsResult<Vec<u8>>;

/// The way in which an operation uses a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameUse {
    /// The name is the operation's subject.
    Operate,
    /// The name is the source or target of a move. Both are checked, with the kind of the source.
    Move(FileKind),
    /// The entry of this kind at the name is replaced.
    Replace(FileKind),
}

/// The error returned when the caller's session was cut or its node lost its lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("stopped: the session was cut or its lease is over")]
pub struct Stopped;

/// A shared [`Guard`]. Blocking work takes a clone to its thread, and checks it directly before each system call.
pub type GuardRef = Arc<dyn Guard>;

/// A guard that allows everything, for work outside a session.
pub struct NoGuard;

impl NoGuard {
    pub fn shared() -> GuardRef {
        Arc::new(NoGuard)
    }
}

impl Guard for NoGuard {
    fn check(&self) -> Result<(), Stopped> {
        Ok(())
    }
}
