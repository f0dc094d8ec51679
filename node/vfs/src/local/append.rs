//! Appends to a file that others may append to.
//!
//! On a share, the kernel uses its cached size, so two nodes could overwrite each other (see `open(2)` on NFS). Each
//! append there locks the content and refreshes the size. It does not use `flock`, which on NFS would conflict with
//! the marks of other writers.

use std::io::{ErrorKind, IoSlice};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use nix::libc::{F_UNLCK, F_WRLCK};
use parking_lot::Mutex;
use rustix::io::{Errno, ReadWriteFlags};

use crate::{GuardRef, VfsError, VfsResult};

use super::descriptor::Descriptor;
use super::fs_kind::{FsKind, fstat_fresh};
use super::system::{attempt, guarded};
use super::writers::{FIRST_MARK, set_lock};

/// The number of attempts to lock a file for an append. Flotilla nodes hold the lock for only one write. If another
/// program holds it through all attempts, this handle appends without locking from then on.
const TRIES: u32 = 100;
const PAUSE: Duration = Duration::from_millis(20);

/// The locking state of a handle that appends.
#[derive(Default)]
pub(super) struct Appender {
    /// Serializes this handle's concurrent writes, which share one file lock.
    write_lock: Mutex<()>,
    /// Whether locking is skipped, because the share lacks locks or another program holds the lock.
    without_lock: AtomicBool,
}

impl Appender {
    pub fn append(&self, fs_kind: FsKind, file: &Descriptor, data: &[u8], guard: &GuardRef) -> VfsResult<()> {
        if !fs_kind.is_remote() {
            return append_all(file, data, guard);
        }

        let _turn = self.write_lock.lock();
        let is_locked = self.lock(file, guard)?;
        let written = fstat_fresh(guard, &**file).and_then(|_| append_all(file, data, guard));
        if is_locked {
            // Unlock without checking the guard, because others are waiting. NFS flushes writes before it unlocks
            // (`nfs(5)`).
            let _ = set_lock(file, F_UNLCK, 0, FIRST_MARK);
        }
        written
    }

    fn lock(&self, file: &Descriptor, guard: &GuardRef) -> VfsResult<bool> {
        for _ in 0..TRIES {
            if self.without_lock.load(Ordering::Relaxed) {
                return Ok(false);
            }
            match attempt(guard, || set_lock(file, F_WRLCK, 0, FIRST_MARK))? {
                Ok(()) => return Ok(true),
                // There is no event to wait for. This sleeps on the storage's own threads, a bounded number of times.
                Err(Errno::WOULDBLOCK | Errno::ACCESS) => std::thread::sleep(PAUSE),
                Err(_) => break,
            }
        }
        self.without_lock.store(true, Ordering::Relaxed);
        Ok(false)
    }
}

fn append_all(file: &Descriptor, mut data: &[u8], guard: &GuardRef) -> VfsResult<()> {
    while !data.is_empty() {
        match guarded(guard, || rustix::io::pwritev2(&**file, &[IoSlice::new(data)], 0, ReadWriteFlags::APPEND))? {
            0 => return Err(VfsError::Io(ErrorKind::WriteZero.into())),
            count => data = &data[count..],
        }
    }
    Ok(())
}
