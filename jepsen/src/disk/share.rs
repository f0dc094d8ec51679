//! Simulates a network share: one disk with several clients.
//!
//! Each client has its own mount and cache, and a link that can hang or lose replies.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use fuser::BackgroundSession;
use parking_lot::{Condvar, Mutex};

use super::mount::mount_as;
pub use super::protocol::Protocol;
use super::{Disk, DiskResult, Error, Ino};

/// The behaviour of a client's mount.
#[derive(Clone, Copy, Debug, Default)]
pub struct Client {
    /// How long names, missing names and attributes are cached.
    pub believes: Duration,
    /// Rejects `RENAME_EXCHANGE` and `RENAME_NOREPLACE`, as NFS does.
    pub plain: bool,
    /// Reports every link count as 1, as sshfs does.
    pub hides_links: bool,
    pub protocol: Protocol,
    /// Lets other users than the one who mounts use the share.
    pub admits_all_users: bool,
    /// Serves one request at a time. FUSE reports a `close` only after it has returned, so on several threads a later
    /// request can find the file still open.
    pub keeps_order: bool,
}

impl Client {
    /// Returns a mount of this protocol without caches.
    pub fn like(protocol: Protocol) -> Client {
        Client { protocol, plain: protocol == Protocol::Nfs, keeps_order: true, ..Client::default() }
    }
}

/// The delegation of a lost machine.
#[derive(Default)]
struct Delegation {
    file: Option<Ino>,
    /// Whether a change of the file waits for the delegation's end.
    is_recalled: bool,
}

/// The simulated network connection between one mount and the shared disk. It can hang or lose replies.
#[derive(Default)]
pub(super) struct ShareLink {
    /// The time until which requests hang.
    frozen: Mutex<Option<Instant>>,
    thawed: Condvar,
    asked: AtomicU64,
    /// The number of upcoming renames and hard links that will lose their reply.
    lost: AtomicU32,
    /// The numbers of the upcoming changes that fail, counted from 0.
    failing: Mutex<Range<u32>>,
    delegation: Mutex<Delegation>,
    delegation_ended: Condvar,
}

impl ShareLink {
    /// Counts a request, and blocks while the link is frozen.
    pub fn pass(&self) {
        self.asked.fetch_add(1, Ordering::Relaxed);
        let mut frozen = self.frozen.lock();
        while let Some(left) = frozen.and_then(|until| until.checked_duration_since(Instant::now())) {
            self.thawed.wait_for(&mut frozen, left);
        }
    }

    /// Counts a request that changes the disk, and fails it if a test has asked for that.
    pub fn begin_change(&self) -> DiskResult<()> {
        let mut failing = self.failing.lock();
        let fails = failing.contains(&0);
        *failing = failing.start.saturating_sub(1)..failing.end.saturating_sub(1);
        if fails { Err(Error::Failed) } else { Ok(()) }
    }

    /// Holds back a change of a delegated file. Reads of that file on this mount then wait behind the change.
    pub fn await_delegation(&self, ino: Ino, is_change: bool) {
        let mut delegation = self.delegation.lock();
        while delegation.file == Some(ino) && (is_change || delegation.is_recalled) {
            delegation.is_recalled = true;
            self.delegation_ended.wait(&mut delegation);
        }
    }

    /// Returns whether to simulate a lost reply for the current request. The request then takes effect, but reports the
    /// error that a retransmission would get.
    pub fn loses_answer(&self) -> bool {
        self.lost.try_update(Ordering::AcqRel, Ordering::Acquire, |left| left.checked_sub(1)).is_ok()
    }
}

/// A client's mount. Dropping it thaws and unmounts it, even if it is in use.
pub struct ShareMount {
    path: PathBuf,
    disk: Arc<Disk>,
    line: Arc<ShareLink>,
    _session: BackgroundSession,
}

impl ShareMount {
    /// Creates the folder `path` and mounts `disk` on it. Needs the right to mount FUSE file systems.
    pub fn at(path: &Path, disk: &Arc<Disk>, client: Client) -> io::Result<ShareMount> {
        std::fs::create_dir_all(path)?;
        let line = Arc::default();
        let session = mount_as(Arc::clone(disk), path, client, Arc::clone(&line))?;
        Ok(ShareMount { path: path.to_owned(), disk: Arc::clone(disk), line, _session: session })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the shared disk.
    pub fn disk(&self) -> &Disk {
        &self.disk
    }

    /// Returns the number of requests so far.
    pub fn asked(&self) -> u64 {
        self.line.asked.load(Ordering::Relaxed)
    }

    /// Makes all requests to this mount hang until it is thawed or `at_most` has passed. The time limit prevents a
    /// deadlock if all of the test's threads block on the mount.
    pub fn freeze(&self, at_most: Duration) {
        *self.line.frozen.lock() = Some(Instant::now() + at_most);
    }

    /// Unblocks the requests, and returns whether the mount was still frozen.
    pub fn thaw(&self) -> bool {
        let until = self.line.frozen.lock().take();
        self.line.thawed.notify_all();
        until.is_some_and(|until| Instant::now() < until)
    }

    /// Makes the next `times` renames and hard links take effect but report failure. Returns how many such failures
    /// were left over from the previous call.
    pub fn lose_answers(&self, times: u32) -> u32 {
        self.line.lost.swap(times, Ordering::AcqRel)
    }

    /// Makes these upcoming changes fail, counted from 0, as on a `soft` mount. Returns what was left of the last range.
    pub fn fail_changes(&self, numbers: Range<u32>) -> Range<u32> {
        std::mem::replace(&mut self.line.failing.lock(), numbers)
    }

    /// Gives a lost machine an NFS 4 delegation on a file, or ends that delegation.
    pub fn delegate(&self, file: Option<Ino>) {
        *self.line.delegation.lock() = Delegation { file, is_recalled: false };
        self.line.delegation_ended.notify_all();
    }

    pub fn waits_for_delegation(&self) -> bool {
        self.line.delegation.lock().is_recalled
    }
}

impl Drop for ShareMount {
    fn drop(&mut self) {
        self.thaw();
        self.delegate(None);
        // Force the unmount, so that it does not wait for remaining users.
        let done = Command::new("umount").args(["--force", "--lazy"]).arg(&self.path).status();
        if !done.is_ok_and(|status| status.success()) {
            eprintln!("umount {} failed", self.path.display());
        }
    }
}
