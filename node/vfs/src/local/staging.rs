//! The staging folders, `.flotilla/<account>/<epoch>/`, which hold unfinished uploads and removed files. An epoch is
//! one lease of a node.
//!
//! A node opens each folder once, and then uses only the open descriptor. The folder is removed when the node's lease
//! ends, so the node's later system calls in that folder fail.

use std::collections::{BTreeSet, HashMap};
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Weak};

use rustix::fs::Statx;

use crate::{GuardRef, NoGuard, VfsError, VfsResult};

use super::Shared;
use super::fs_kind::FsKind;
use super::fs_kind::fstat_fresh;
use super::inherit::{has_default_acl, may_give_group};
use super::inline_io::InlineIo;
use super::internal_dir::enter_or_make;
use super::place::unlink_placed;
use super::staged::StagedFile;
use super::system::stat_of;

/// How many staging folders of ended leases this process remembers, to refuse new uploads into them. The oldest are
/// forgotten first.
const ENDED_MAX: usize = 4096;
/// The size at which the table of open staging folders first drops its unused entries. It drops them again each time it
/// doubles.
const FIRST_PRUNE: usize = 64;

/// The hidden folder for one account's unfinished uploads and removed files, during one epoch (lease) of a node.
pub(super) struct StagingFolder {
    pub folder: OwnedFd,
    pub epoch: u64,
    pub fs_kind: FsKind,
    pub io: Arc<InlineIo>,
    /// Whether a file that is created here may inherit a group or an ACL from the storage's top folder.
    pub gives_attributes: bool,
    /// The folder in which this epoch sets files aside, once it was needed.
    pub aside_folder: parking_lot::Mutex<Option<Arc<OwnedFd>>>,
    token: u64,
    next: AtomicU64,
    /// This process's unpublished uploads in the folder, by file name. They are closed before this process removes the
    /// folder.
    uploads: Mutex<HashMap<String, Weak<StagedFile>>>,
}

/// Returns whether `name` has the form of an upload's temporary file name, as [`StagingFolder::fresh_name`] generates
/// it.
pub(super) fn is_upload_name(name: &[u8]) -> bool {
    matches!(name, [b'u', rest @ ..] if rest.len() > 16 && rest.iter().all(|byte| byte.is_ascii_hexdigit() || *byte == b'-'))
}

impl StagingFolder {
    /// Returns a unique file name that starts with `letter`. Pass `u` for an upload, `c` for a removed or replaced
    /// file, and `a` for one that is set aside.
    pub fn fresh_name(&self, letter: char) -> String {
        format!("{letter}-{:016x}-{}", self.token, self.next.fetch_add(1, Ordering::Relaxed))
    }

    /// Stats a name in this folder, bypassing the cache.
    pub fn lstat(&self, name: &str, guard: &GuardRef) -> VfsResult<Option<Statx>> {
        self.fs_kind.lstat(guard, &self.folder, name.as_bytes())
    }

    pub fn add(&self, name: &str, upload: &Arc<StagedFile>) {
        self.uploads().insert(name.to_owned(), Arc::downgrade(upload));
    }

    pub fn forget(&self, name: &str) {
        self.uploads().remove(name);
    }

    fn uploads(&self) -> MutexGuard<'_, HashMap<String, Weak<StagedFile>>> {
        self.uploads.lock().expect("no holder of this lock panics")
    }

    fn close_uploads(&self) {
        let uploads = std::mem::take(&mut *self.uploads());
        for upload in uploads.into_values().filter_map(|upload| upload.upgrade()) {
            upload.close_as_fenced();
        }
    }

    fn is_removed(&self) -> bool {
        match fstat_fresh(&NoGuard::shared(), &self.folder) {
            Ok(stat) => stat.stx_nlink == 0,
            Err(error) => matches!(error, VfsError::NotFound),
        }
    }

    /// Returns the error to report after a file was not found. The error is `Fenced` if this staging folder itself was
    /// removed, as happens when the node's lease ends. Otherwise it is `NotFound`.
    pub fn missing_error(&self, guard: &GuardRef) -> VfsError {
        match fstat_fresh(guard, &self.folder) {
            Ok(stat) if stat.stx_nlink == 0 => VfsError::Fenced,
            Ok(_) => VfsError::NotFound,
            Err(VfsError::Stopped(stopped)) => VfsError::Stopped(stopped),
            // NFS returns an error for a removed folder.
            Err(_) => VfsError::Fenced,
        }
    }
}

/// The name that a published upload still has in its staging folder. Dropping this unlinks it, which may block.
pub(super) struct SpareName {
    pub staging: Arc<StagingFolder>,
    pub name: String,
}

impl Drop for SpareName {
    fn drop(&mut self) {
        unlink_placed((&self.staging.folder, self.name.as_bytes()));
    }
}

/// The staging folders that this process has open.
#[derive(Default)]
pub(super) struct Registry(Mutex<Table>);

#[derive(Default)]
struct Table {
    open: HashMap<(u64, u64), Weak<StagingFolder>>,
    prune_at: usize,
    /// The staging folders that must not be used again because their lease has ended. The key is (epoch, account), so
    /// that the oldest sort first.
    ended: BTreeSet<(u64, u64)>,
}

impl Table {
    fn prune(&mut self) {
        if self.open.len() >= self.prune_at.max(FIRST_PRUNE) {
            self.open.retain(|_, folder| folder.strong_count() > 0);
            self.prune_at = self.open.len() * 2;
        }
    }
}

impl Registry {
    fn table(&self) -> MutexGuard<'_, Table> {
        self.0.lock().expect("no holder of this lock panics")
    }

    pub(super) fn find(&self, account: u64, epoch: u64) -> VfsResult<Option<Arc<StagingFolder>>> {
        let table = self.table();
        if table.ended.contains(&(epoch, account)) {
            return Err(VfsError::Fenced);
        }
        Ok(table.open.get(&(account, epoch)).and_then(Weak::upgrade))
    }

    /// Registers an open staging folder and returns it. If another thread has registered the same folder meanwhile,
    /// returns that one.
    fn register(&self, account: u64, epoch: u64, folder: StagingFolder) -> VfsResult<Arc<StagingFolder>> {
        let mut table = self.table();
        if table.ended.contains(&(epoch, account)) {
            return Err(VfsError::Fenced);
        }
        if let Some(first) = table.open.get(&(account, epoch)).and_then(Weak::upgrade) {
            return Ok(first);
        }
        table.prune();
        let folder = Arc::new(folder);
        table.open.insert((account, epoch), Arc::downgrade(&folder));
        Ok(folder)
    }

    /// Closes this process's unfinished uploads for `account` under the ended lease `epoch`, and refuses new ones.
    pub fn end(&self, account: u64, epoch: u64) {
        let folder = {
            let mut table = self.table();
            table.ended.insert((epoch, account));
            if table.ended.len() > ENDED_MAX {
                table.ended.pop_first();
            }
            table.open.remove(&(account, epoch)).and_then(|folder| folder.upgrade())
        };
        if let Some(folder) = folder {
            folder.close_uploads();
        }
    }
}

impl Shared {
    /// Returns the account's staging folder for the node lease `epoch`. Creates it on first use, and again if an
    /// external cleanup job has removed it. A node that has lost the lease cannot recreate the folder, because `guard`
    /// then refuses every call.
    pub(super) fn staging(&self, account: u64, epoch: u64, guard: &GuardRef) -> VfsResult<Arc<StagingFolder>> {
        if let Some(folder) = self.staging.find(account, epoch)? {
            if !folder.is_removed() {
                return Ok(folder);
            }
            self.staging.table().open.retain(|_, open| open.as_ptr() != Arc::as_ptr(&folder));
        }
        let internal_dir = self.internal_dir(guard)?;
        let (of_account, _) = enter_or_make(self.fs_kind, guard, &internal_dir, &account.to_string())?;
        let (folder, _) = enter_or_make(self.fs_kind, guard, &of_account, &epoch.to_string())?;
        let gives_attributes =
            may_give_group(self.fs_kind, &stat_of(guard, &folder)?) || has_default_acl(self.fs_kind, &folder, guard)?;
        let folder = StagingFolder {
            folder,
            epoch,
            fs_kind: self.fs_kind,
            io: self.io.clone(),
            gives_attributes,
            aside_folder: parking_lot::Mutex::default(),
            token: rand::random(),
            next: AtomicU64::new(0),
            uploads: Mutex::default(),
        };
        self.staging.register(account, epoch, folder)
    }
}
