//! Appends to a file on a network share.
//!
//! There `O_APPEND` uses the client's cached size, so two nodes could overwrite each other (see `open(2)` on NFS). Each
//! append therefore locks the content and refreshes the size. It does not use `flock`, which on NFS would conflict with
//! the marks of other writers.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use nix::libc::{F_UNLCK, F_WRLCK};
use parking_lot::Mutex;
use rustix::io::Errno;

use crate::{GuardRef, VfsResult};

use super::descriptor::Descriptor;
use super::file::write_all;
use super::fs_kind::fstat_fresh;
use super::system::attempt;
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
    pub fn append(&self, file: &Descriptor, data: &[u8], guard: &GuardRef) -> VfsResult<()> {
        let _turn = self.write_lock.lock();
        let is_locked = self.lock(file, guard)?;
        let written = fstat_fresh(guard, &**file).and_then(|_| write_all(file, 0, data, guard));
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
