//! Guards let the caller stop or refuse a storage operation at the moment when it runs.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;

use crate::{FileKind, FileStat, InodeName, VfsResult};

/// Callbacks by which a storage operation checks that it may continue: the node's lease is valid, the session has not
/// been terminated, and the user has permission. A refusal ends the operation without another system call.
pub trait Guard: Send + Sync + 'static {
    fn check(&self) -> Result<(), Stopped>;

    /// Checks only that the node's lease is valid. Used instead of [`Self::check`] for steps that must run even if the
    /// session is terminated, because a change would otherwise stay half done.
    fn check_lease(&self) -> Result<(), Stopped> {
        self.check()
    }

    /// Authorizes the removal of the exact object that a store is about to delete.
    fn may_remove(&self, _found: &FileStat) -> VfsResult<()> {
        Ok(())
    }
    /// Charges an upload to the quota once more, before the retry of a request that may also store it (protocol rule
    /// 13.4). Returns `false` if too little quota is left.
    fn charge_again(&self) -> BoxFuture<'_, bool> {
        Box::pin(async { false })
    }
    /// Returns whether the quota is known to have no room for [`Self::charge_again`].
    fn is_short_of_quota(&self) -> bool {
        false
    }
    /// Returns the least time for which a failing request to a store is repeated.
    fn retry_time(&self) -> Duration {
        Duration::ZERO
    }
    /// Authorizes a rename or hard link of this file.
    fn may_move(&self, _file: InodeName) -> VfsResult<()> {
        Ok(())
    }

    /// Checks the user's permission for an operation on the entry `name` of a folder. The callback `real` returns that
    /// folder's path below the root, with symlinks resolved.
    ///
    /// The folder is already open, so a concurrent symlink change cannot bypass the check.
    fn may_use(&self, _name: &[u8], _how: NameUse, _real: RealPath<'_>) -> VfsResult<()> {
        Ok(())
    }
}

/// A callback that computes an open folder's path on demand.
pub type RealPath<'a> = &'a mut dyn FnMut() -> VfsResult<Vec<u8>>;

/// The way in which an operation uses a directory entry, for the permission check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameUse {
    /// The operation acts on this entry, for example to open, create or remove it.
    Operate,
    /// The entry is the source or the target of a rename. In both cases, holds the file type of the source.
    Move(FileKind),
    /// The operation overwrites an existing entry of this file type.
    Replace(FileKind),
}

/// The error returned when the caller's session was terminated or its node lost its lease.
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
