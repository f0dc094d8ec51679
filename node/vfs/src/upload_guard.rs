//! The guard of an open upload. Its requests to a store are repeated for longer, because many clients ignore a failed
//! CLOSE.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;

use crate::{FileStat, Guard, GuardRef, InodeName, NameUse, RealPath, Stopped, VfsResult};

pub struct UploadGuard {
    inner: GuardRef,
    retry_time: Duration,
}

impl UploadGuard {
    pub fn around(inner: &GuardRef, retry_time: Duration) -> GuardRef {
        Arc::new(UploadGuard { inner: Arc::clone(inner), retry_time })
    }
}

impl Guard for UploadGuard {
    fn retry_time(&self) -> Duration {
        self.retry_time
    }

    fn check(&self) -> Result<(), Stopped> {
        self.inner.check()
    }

    fn check_lease(&self) -> Result<(), Stopped> {
        self.inner.check_lease()
    }

    fn may_remove(&self, found: &FileStat) -> VfsResult<()> {
        self.inner.may_remove(found)
    }

    fn charge_again(&self) -> BoxFuture<'_, bool> {
        self.inner.charge_again()
    }

    fn is_short_of_quota(&self) -> bool {
        self.inner.is_short_of_quota()
    }

    fn may_move(&self, file: InodeName) -> VfsResult<()> {
        self.inner.may_move(file)
    }

    fn may_use(&self, name: &[u8], how: NameUse, real: RealPath<'_>) -> VfsResult<()> {
        self.inner.may_use(name, how, real)
    }
}
