//! The traits for storages, root folders, open files, uploads and removed files (protocol sections 6 and 8).
//!
//! Paths are bytes relative to the root, with components joined by `/`. They are canonical: they contain no NUL and no
//! empty, `.` or `..` component. The empty path is the root.
//!
//! Every method that reads or changes files takes a `Guard`, by which the caller can stop it. The method checks the
//! guard directly before **each** system call or request.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;

use crate::{DirEntry, FileStat, GuardRef, InodeName, Owner, SetStat, Space, Usage, UsageInUse, VfsError, VfsResult};

/// The file system features of a storage, probed once when it is opened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Capability {
    pub exchange: bool,
    pub no_replace: bool,
    pub hard_links: bool,
    pub birth_time: bool,
    pub case_folding: bool,
    pub symlinks: bool,
}

impl Capability {
    /// No features. Used for object stores and for storages that are not probed yet.
    pub const NONE: Capability = Capability {
        exchange: false,
        no_replace: false,
        hard_links: false,
        birth_time: false,
        case_folding: false,
        symlinks: false,
    };
}

/// When uploads are synced to disk. `close` syncs before CLOSE is answered. `none` behaves like OpenSSH, except that an
/// upload that replaces a file is synced first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Durability {
    Close,
    None,
}

/// Options for opening an existing file in place (without TRUNC), or creating one with EXCL.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OpenHow {
    pub read: bool,
    pub write: bool,
    pub append: bool,
    /// Create the file, or fail with [`VfsError::Exists`]. The file is written directly at its path, not as a temporary
    /// file (protocol rule 8.4).
    pub exclusive: bool,
    /// Permission bits of a new file before the umask.
    pub mode: u32,
}

/// The initial content of an upload begun by [`Root::stage_as`]. An upload that starts from an existing file fails if
/// that file changes meanwhile.
#[derive(Clone, Copy)]
pub enum UploadStart<'a> {
    /// The upload starts empty, and fails if its destination exists.
    Exclusive,
    /// The upload modifies the file at its destination. It starts with that file's content, and may replace only that
    /// file.
    Version(&'a FileStat),
    /// The upload is a rename by copying. It starts with the content of `from`, which [`StagedUpload::remove_source`]
    /// removes afterwards.
    Move { from: &'a [u8], of: &'a FileStat, replaces: bool },
}

/// The result of [`Root::look_up`]. It must not outlive the client's request.
#[derive(Default)]
pub struct Lookup {
    /// What has the name, if anything.
    pub stat: Option<FileStat>,
    pub(crate) destination: Option<crate::local::Destination>,
}

impl Lookup {
    pub(crate) fn of(stat: VfsResult<FileStat>) -> VfsResult<Lookup> {
        match stat {
            Ok(stat) => Ok(Lookup { stat: Some(stat), destination: None }),
            Err(VfsError::NotFound) => Ok(Lookup::default()),
            Err(error) => Err(error),
        }
    }
}

/// The result of [`Root::hidden_copy`].
pub struct HiddenCopy {
    /// The inode of the account's folder for deliveries.
    pub folder: InodeName,
    /// The copy, if it is there. Its size is the stored one.
    pub file: Option<FileStat>,
}

/// The writers that [`Root::has_writer`] looks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writers {
    /// The sessions of all nodes, and programs that have locked the whole file with `fcntl`.
    Sessions,
    /// Also the programs on this machine whose open files this process may see.
    All,
}

/// The record in a storage that identifies it and its cluster.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Marker {
    pub storage_id: String,
    pub cluster_id: String,
}

impl Marker {
    /// The separator in an encrypted storage's `storage_id`, between the id and an HMAC that identifies the passphrase.
    /// The HMAC is part of the id so that no Flotilla release can mistake the storage for an unencrypted one.
    pub const ENCRYPTED: &str = "+encrypted:";
}

/// A function from a file's stored size to the size that counts toward the quota. With encryption, that is the
/// plaintext size.
#[derive(Clone, Copy, Debug)]
pub struct CountedSize(pub fn(u64) -> u64);

impl Default for CountedSize {
    fn default() -> Self {
        CountedSize(|stored| stored)
    }
}

/// One configured storage on this node.
#[async_trait]
pub trait Storage: Send + Sync + 'static {
    fn name(&self) -> &str;
    fn capability(&self) -> &Capability;
    /// Returns a newly opened storage if this one failed to open, or if another folder or mount is now at its path.
    /// Called after the storage was found unusable. Roots and files that are already open are not affected.
    fn reopen(&self) -> Option<Arc<dyn Storage>> {
        None
    }
    /// Returns how long an unanswered request may still take effect, and how long listings may be stale. A quota scan
    /// waits this long before it counts files.
    fn max_lag(&self) -> std::time::Duration {
        std::time::Duration::ZERO
    }
    /// Returns the physical location of the root folder at `path`, for comparison with other roots. The location may
    /// contain a secret.
    ///
    /// The location omits the server's address, because one server can have many addresses. Two roots that might be the
    /// same folder therefore compare equal.
    async fn location_of(&self, path: &str) -> std::path::PathBuf {
        std::path::Path::new(self.name()).join(path)
    }
    /// Returns an account's interrupted uploads, or `None` if this storage does not retain any.
    fn parts(&self, _account: u64) -> Option<Box<dyn Parts>> {
        None
    }
    /// Reads the marker file that identifies the storage. Returns `None` if it is missing. The caller must then decide
    /// whether the folder is new or a share is not mounted.
    async fn read_marker(&self) -> VfsResult<Option<Marker>>;
    /// Fails if the storage's bucket is missing, where [`Self::read_marker`] cannot tell that from a missing marker.
    async fn check_bucket(&self) -> VfsResult<()> {
        Ok(())
    }
    /// Durably creates the marker file that identifies the storage. Fails with [`VfsError::Exists`] if it exists.
    async fn write_marker(&self, marker: &Marker) -> VfsResult<()>;
    /// Returns a number that is the same on all nodes, and differs on a copy of the storage. Returns `None` if this kind
    /// of storage cannot tell. Call it after [`Self::read_marker`] has found the marker.
    async fn copy_id(&self) -> VfsResult<Option<u64>> {
        Ok(None)
    }
    /// Returns whether this kind of storage may be a mounted file system, unlike an object store. If so, a missing
    /// marker file may mean that a share is not mounted.
    fn is_mounted(&self) -> bool {
        true
    }
    /// Returns what [`Root::has_versions`] gives for all of its roots.
    fn has_versions(&self) -> bool {
        !self.is_mounted()
    }
    /// Fails if the storage takes no upload from this node. A [`VfsError::StorageRefused`] then holds the reason.
    ///
    /// The call tries a write only if `is_suspect`, or if the storage shows a sign of trouble.
    async fn check_uploads(&self, _is_suspect: bool) -> VfsResult<()> {
        Ok(())
    }
    /// Describes a right that the storage's credentials lack for uploads below this root. Stores nothing.
    async fn missing_right(&self, _path: &str) -> VfsResult<Option<String>> {
        Ok(None)
    }

    /// Opens an account's root folder. A missing folder is created durably with mode 0700. The folder must be on the
    /// same mount as the storage.
    async fn open_root(&self, path: &str, account: u64) -> VfsResult<Arc<dyn Root>> {
        self.open_root_as(path, account, Owner::default()).await
    }
    /// Like [`Self::open_root`], but assigns a new root and all new entries to `owner`, as far as the process is
    /// allowed to.
    async fn open_root_as(&self, path: &str, account: u64, owner: Owner) -> VfsResult<Arc<dyn Root>>;
    /// Like [`Self::open_root_as`], for a folder `path` inside the account's root `top`. Both are relative to the
    /// storage. Path resolution never leaves `path`, and a fence of `top` also ends the uploads begun here.
    async fn open_subpath(&self, top: &str, path: &str, account: u64, owner: Owner) -> VfsResult<Arc<dyn Root>>;

    /// Returns whether the root exists and is not empty.
    async fn is_root_used(&self, path: &str) -> VfsResult<bool>;
    /// Durably removes the folder for the account's unfinished uploads under the ended node lease `epoch`, so that the
    /// node can no longer publish them (protocol rule 8.5). Idempotent.
    ///
    /// Files that the node's renames have set aside get their names back.
    ///
    /// A user's folder found there is moved to `.flotilla/kept/` and logged as an error.
    async fn fence(&self, path: &str, account: u64, epoch: u64, guard: &GuardRef) -> VfsResult<()>;
    /// Removes the account's empty staging folders that belong to ended epochs (node leases). The removal is not
    /// synced, because the next call removes a folder that reappears.
    ///
    /// Returns the ended epochs whose folders still hold files, for example because a power cut undid their deletion.
    /// The caller should pass these to [`Self::fence`].
    async fn sweep(&self, path: &str, account: u64, is_over: EpochEndedFn, guard: &GuardRef) -> VfsResult<Vec<u64>>;
    /// Deletes the account's [hidden copies](StagedUpload::hide_as) that are not needed, without freeing their quota.
    async fn sweep_hidden_copies(&self, _account: u64, _is_needed: IsNeededFn, _guard: &GuardRef) -> VfsResult<()> {
        Ok(())
    }
    /// Removes all staging folders of a deleted account.
    async fn forget(&self, account: u64, guard: &GuardRef) -> VfsResult<()>;
    /// Removes abandoned uploads that no fence finds. Call it only while the account has no session.
    async fn remove_leftovers(&self, _path: &str, _account: u64, _guard: &GuardRef) -> VfsResult<()> {
        Ok(())
    }
    /// Counts the files and bytes in the root folder at `path` and in the account's staging folders. Runs `syncfs`
    /// first, and uses bounded memory.
    async fn scan(&self, path: &str, account: u64, guard: &GuardRef) -> VfsResult<Usage>;
    /// Counts usage like [`Self::scan`], while sessions may be changing files. Walks the staging folders both before
    /// and after the root, so that a file that moves between them counts once. A file renamed within the root may be
    /// missed.
    async fn scan_in_use(&self, path: &str, account: u64, guard: &GuardRef) -> VfsResult<UsageInUse>;
}

/// One account's interrupted uploads ("parts"), retained so that clients can resume them (protocol section 11). They
/// are keyed by their temporary file names, and no client path reaches them.
#[async_trait]
pub trait Parts: Send + Sync {
    /// Retains an interrupted upload for resuming, by durably moving it out of the staging folder of `epoch`.
    async fn set_aside(&self, file: &str, epoch: u64, guard: &GuardRef) -> VfsResult<()>;
    /// Opens an interrupted upload for reading.
    async fn open(&self, file: &str, guard: &GuardRef) -> VfsResult<Arc<dyn File>>;
    /// Removes an interrupted upload and returns it, so that the caller can measure it and free its quota.
    async fn remove(&self, file: &str, epoch: u64, guard: &GuardRef) -> VfsResult<Box<dyn CapturedFile>>;
    async fn list(&self, guard: &GuardRef) -> VfsResult<Vec<String>>;
    /// Deletes an interrupted upload without freeing its quota. Succeeds if it is already gone.
    async fn unlink(&self, file: &str, guard: &GuardRef) -> VfsResult<()>;
    /// Like [`Self::unlink`], for an upload that is still in the staging folder of the living `epoch`.
    async fn unlink_staged(&self, file: &str, epoch: u64, guard: &GuardRef) -> VfsResult<()>;
}

/// A predicate for whether an epoch (one lease of a node) has ended, so that no more uploads begin under it.
pub type EpochEndedFn = Box<dyn Fn(u64) -> bool + Send>;

/// A predicate for whether the hidden copy of this name must stay.
pub type IsNeededFn = Box<dyn Fn(&str) -> bool + Send>;

const NO_HIDDEN_COPIES: VfsError = VfsError::Unsupported("hidden copies");

/// An open root folder, which sessions may share. Path resolution never leaves it.
#[async_trait]
pub trait Root: Send + Sync + 'static {
    /// Returns the extra operations that an object store needs, or `None` if this root is on a file system.
    fn objects(&self) -> Option<&dyn crate::ObjectOps> {
        None
    }
    /// Returns whether an existing file is modified by replacing it with a changed copy ([`UploadStart::Version`]),
    /// instead of in place (protocol rule 13.6).
    fn has_versions(&self) -> bool {
        self.objects().is_some()
    }
    /// Returns this root if it stores files unchanged on a file system, so that they can be renamed into another one.
    fn as_local(&self) -> Option<&crate::LocalRoot> {
        None
    }
    /// Returns whether operations have missed the root's directory for so long that nobody seems about to make it.
    /// [`Storage::open_root`] makes it again.
    fn stays_missing(&self) -> bool {
        false
    }
    /// Keeps [`StagedUpload::lock_target`] from succeeding for the file at `path`, until the result is dropped. Fails with
    /// [`VfsError::BeingWritten`] if another holds that lock. Returns `None` if the file cannot be locked at all.
    async fn keep_unchanged(&self, _path: &[u8], _guard: &GuardRef) -> VfsResult<Option<Arc<dyn File>>> {
        Ok(None)
    }
    /// Returns whether one of `writers` is known to have the regular file at `path` open for writing in place.
    async fn has_writer(&self, _path: &[u8], _writers: Writers, _guard: &GuardRef) -> VfsResult<bool> {
        Ok(false)
    }
    async fn stat(&self, path: &[u8], follow: bool, guard: &GuardRef) -> VfsResult<FileStat>;
    async fn set_stat(&self, path: &[u8], wanted: SetStat, guard: &GuardRef) -> VfsResult<()>;
    /// Like [`Self::set_stat`], but does not follow a symlink. Refuses a size.
    async fn set_link_stat(&self, _path: &[u8], _wanted: SetStat, _guard: &GuardRef) -> VfsResult<()> {
        Err(VfsError::Unsupported("attributes of symlinks"))
    }
    async fn open_dir(&self, path: &[u8], guard: &GuardRef) -> VfsResult<Box<dyn Dir>>;
    async fn make_dir(&self, path: &[u8], mode: u32, durability: Durability, guard: &GuardRef) -> VfsResult<()>;
    async fn remove_dir(&self, path: &[u8], durability: Durability, guard: &GuardRef) -> VfsResult<()>;
    /// Creates a symlink. An error after its creation is [`VfsError::Made`].
    async fn symlink(&self, _path: &[u8], _target: &[u8], _durability: Durability, _guard: &GuardRef) -> VfsResult<()> {
        Err(VfsError::Unsupported("symlinks"))
    }
    async fn read_link(&self, _path: &[u8], _guard: &GuardRef) -> VfsResult<Vec<u8>> {
        Err(VfsError::Unsupported("symlinks"))
    }
    /// Resolves symlinks as far as the path exists. The result is canonical and relative to the root.
    async fn real_path(&self, path: &[u8], guard: &GuardRef) -> VfsResult<Vec<u8>>;
    /// Opens a regular file in place. An error after EXCL has created the file is [`VfsError::Made`].
    async fn open(&self, path: &[u8], how: OpenHow, guard: &GuardRef) -> VfsResult<Arc<dyn File>>;
    /// Begins an upload to `path` (protocol rule 8.2). The data goes to a temporary file in
    /// `.flotilla/<account>/<epoch>/`, where `epoch` identifies this node's lease.
    ///
    /// Follows a symlink at `path` for at most 8 hops. Fails early if the destination is a directory or has no parent
    /// folder. An upload that replaces a file inherits that file's mode, owner and ACL.
    async fn stage(&self, path: &[u8], mode: u32, epoch: u64, guard: &GuardRef) -> VfsResult<Arc<dyn StagedUpload>>;
    /// Looks at a name that may get an upload. Does not follow a final symlink.
    async fn look_up(&self, path: &[u8], guard: &GuardRef) -> VfsResult<Lookup> {
        Lookup::of(self.stat(path, false, guard).await)
    }
    /// Like [`Self::stage`], but may reuse this request's lookup of `path`. Publishing judges what has the name by then.
    async fn stage_after(
        &self,
        _lookup: Lookup,
        path: &[u8],
        mode: u32,
        epoch: u64,
        guard: &GuardRef,
    ) -> VfsResult<Arc<dyn StagedUpload>> {
        self.stage(path, mode, epoch, guard).await
    }
    /// Begins an upload with the initial content that the [`UploadStart`] selects. Call this only if
    /// [`Self::has_versions`] is `true`. A root on a file system supports only [`UploadStart::Version`].
    async fn stage_as(
        &self,
        _path: &[u8],
        _: UploadStart<'_>,
        _epoch: u64,
        _: &GuardRef,
    ) -> VfsResult<Arc<dyn StagedUpload>> {
        Err(VfsError::Unsupported("versions of a file"))
    }
    /// Resumes one of the account's interrupted uploads ([`Parts`]), to be published at the given path.
    async fn resume(
        &self,
        _path: &[u8],
        _file: &str,
        _epoch: u64,
        _guard: &GuardRef,
    ) -> VfsResult<Arc<dyn StagedUpload>> {
        Err(VfsError::Unsupported("resuming an upload"))
    }
    /// Removes a file or symlink by moving it into the hidden staging folder of `epoch`, where the caller measures it
    /// to free its quota. An error after the move is [`VfsError::Taken`]. Without room for the move, the file is unlinked
    /// directly ([`CapturedFile::needs_scan`]).
    ///
    /// With [`Durability::Close`] the parent folder is synced before this returns. Otherwise it is synced before the
    /// file is measured, because only a durable removal may free quota.
    async fn remove(
        &self,
        path: &[u8],
        epoch: u64,
        durability: Durability,
        guard: &GuardRef,
    ) -> VfsResult<Box<dyn CapturedFile>>;
    /// Renames an entry, or fails with [`VfsError::Exists`] if the target exists. The guard is called with
    /// [`NameUse::Move`]. On a share, the fence of `epoch` undoes a rename that was interrupted (protocol rule 8.9).
    async fn rename(&self, _from: &[u8], _to: &[u8], _epoch: u64, _: Durability, _guard: &GuardRef) -> VfsResult<()> {
        Err(VfsError::Unsupported("renaming in one step"))
    }
    /// Like [`Self::rename`], for a target that only the caller knows. It is one `rename(2)` on every file system.
    async fn rename_to_unused(
        &self,
        _from: &[u8],
        _to: &[u8],
        _durability: Durability,
        _guard: &GuardRef,
    ) -> VfsResult<()> {
        Err(VfsError::Unsupported("renaming in one step"))
    }
    /// Renames an entry, replacing any file at the target (posix-rename, protocol rule 8.3). Returns the replaced file,
    /// so that the caller can free its quota. An error after the replacement is [`VfsError::Taken`].
    async fn rename_over(
        &self,
        _from: &[u8],
        _to: &[u8],
        _epoch: u64,
        _durability: Durability,
        _guard: &GuardRef,
    ) -> VfsResult<Option<Box<dyn CapturedFile>>> {
        Err(VfsError::Unsupported("renaming in one step"))
    }
    async fn hard_link(&self, _from: &[u8], _to: &[u8], _durability: Durability, _guard: &GuardRef) -> VfsResult<()> {
        Err(VfsError::Unsupported("hard links"))
    }
    /// Looks for a file that was published after [`StagedUpload::hide_as`].
    async fn hidden_copy(&self, _name: &str, _guard: &GuardRef) -> VfsResult<HiddenCopy> {
        Err(NO_HIDDEN_COPIES)
    }
    /// Returns the names of at most 1,000 of the account's hidden copies.
    async fn hidden_copies(&self, _guard: &GuardRef) -> VfsResult<Vec<String>> {
        Ok(Vec::new())
    }
    /// Gives a hidden copy the free name `to`, durably and otherwise like [`Self::rename`].
    async fn publish_hidden_copy(&self, _name: &str, _to: &[u8], _epoch: u64, _guard: &GuardRef) -> VfsResult<()> {
        Err(NO_HIDDEN_COPIES)
    }
    /// Removes a hidden copy like [`Self::remove`].
    async fn remove_hidden_copy(&self, _name: &str, _epoch: u64, _: &GuardRef) -> VfsResult<Box<dyn CapturedFile>> {
        Err(NO_HIDDEN_COPIES)
    }
    /// Makes the entry at `path` durable, for a caller that cannot know whether its creator has.
    async fn sync_name(&self, _path: &[u8], _guard: &GuardRef) -> VfsResult<()> {
        Ok(())
    }
    async fn space(&self, guard: &GuardRef) -> VfsResult<Space>;
}

/// An open directory. It yields entries in batches, without `.`, `..` and `.flotilla`.
#[async_trait]
pub trait Dir: Send + Sync {
    /// Returns up to `max` entries, or none at the end.
    async fn next(&mut self, max: usize, guard: &GuardRef) -> VfsResult<Vec<DirEntry>>;
}

/// An open regular file.
#[async_trait]
pub trait File: Send + Sync + 'static {
    /// Returns the identity of the open file.
    fn inode(&self) -> InodeName;
    /// Returns the path at which [`Root::open`] found an existing file, with symlinks resolved, if the storage knows it.
    fn real_path(&self) -> Option<&[u8]> {
        None
    }
    /// Appends up to `len` cached bytes to `out` without blocking, and returns their number, or 0 at the end of the
    /// file. Returns `None` if the read might block. The caller must check its guard just before.
    fn read_now(&self, offset: u64, len: usize, out: &mut Vec<u8>) -> Option<VfsResult<usize>>;
    /// Reads `len` bytes. The result is short or empty only at the end of the file.
    async fn read(&self, offset: u64, len: usize, guard: &GuardRef) -> VfsResult<Bytes>;
    /// Writes all of `data`. On failure a prefix may have been written.
    async fn write(&self, offset: u64, data: Bytes, guard: &GuardRef) -> VfsResult<()>;
    /// Writes `data` at the end. A file that others can write must keep their appends from overlapping.
    async fn append(&self, data: Bytes, guard: &GuardRef) -> VfsResult<()> {
        self.write(self.stat(guard).await?.size, data, guard).await
    }
    /// Returns whether the file may have been removed or replaced. On a share the answer is as old as the last write.
    async fn has_lost_its_name(&self, _guard: &GuardRef) -> VfsResult<bool> {
        Ok(false)
    }
    /// Returns whether another handle on any node has the file open for writing in place.
    async fn has_other_writer(&self) -> bool {
        false
    }
    /// Declares that nothing more is written through this handle, so that other programs can lock the whole file.
    async fn unmark_writer(&self) {}
    async fn stat(&self, guard: &GuardRef) -> VfsResult<FileStat>;
    async fn set_stat(&self, wanted: SetStat, guard: &GuardRef) -> VfsResult<()>;
    async fn sync(&self, guard: &GuardRef) -> VfsResult<()>;
    /// Syncs the file at CLOSE if the durability requires it. A network share always syncs, because it reports write
    /// errors only then.
    async fn flush(&self, durability: Durability, guard: &GuardRef) -> VfsResult<()> {
        match durability {
            Durability::Close => self.sync(guard).await,
            Durability::None => Ok(()),
        }
    }
}

/// An upload that other sessions cannot see yet. Call [`Self::publish`] or [`Self::discard`]. If it is only dropped,
/// its temporary file stays until the cleanup after this node's lease ends.
#[async_trait]
pub trait StagedUpload: File {
    /// Returns the upload's destination: the inode of the parent folder, and the file's path below the root with
    /// symlinks resolved. A session looks up its own unfinished uploads by these.
    fn target(&self) -> (InodeName, Vec<u8>);
    /// Returns the name of the upload's temporary file. If the upload is interrupted, it has the same name in
    /// [`Parts`].
    fn name(&self) -> &str;
    /// Stats the entry that is currently at the upload's destination, if any.
    async fn stat_target(&self, guard: &GuardRef) -> VfsResult<Option<FileStat>>;
    /// Returns whether the upload can replace `old`, and keep its owner and group.
    async fn may_replace(&self, _old: &FileStat, _guard: &GuardRef) -> VfsResult<bool> {
        Ok(true)
    }
    /// Locks the file at the destination against other new versions, until the result is dropped. Fails with
    /// [`crate::VfsError::BeingWritten`] if another holds that lock. A store checks by conditional requests instead.
    async fn lock_target(&self, _guard: &GuardRef) -> VfsResult<Option<Arc<dyn File>>> {
        Ok(None)
    }
    /// Changes the destination of an unfinished upload to `path`. Called when the uploading session renames the file.
    async fn retarget(&self, path: &[u8], guard: &GuardRef) -> VfsResult<()>;
    /// Changes the destination to `name` in a hidden folder of the account, which no fence empties (protocol rule
    /// 23.14). An object store has none.
    async fn hide_as(&self, _name: &str, _guard: &GuardRef) -> VfsResult<()> {
        Err(NO_HIDDEN_COPIES)
    }
    /// Returns whether the directory of the upload's root has lost its path. [`Self::retarget`] then leads the upload
    /// into the directory that has the path now.
    async fn is_root_replaced(&self, _guard: &GuardRef) -> VfsResult<bool> {
        Ok(false)
    }
    /// Declares that a handle may go on after the upload is published. Call it before [`Self::publish`].
    fn keep_open(&self) {}
    /// Like [`Self::keep_open`], for a handle that may go on writing. [`Root::has_writer`] then sees it.
    async fn mark_writer(&self, _guard: &GuardRef) -> VfsResult<()> {
        Ok(())
    }
    /// Declares that a hook will inspect the upload before it is published. Call it before the first write, because an
    /// object store must send the data to a hidden key from the start. Fails if the file could not be read there.
    async fn plan_review(&self, _guard: &GuardRef) -> VfsResult<()> {
        Ok(())
    }
    /// Makes the finished file readable for a hook but not for clients (protocol rule 12.4). Returns its path below the
    /// storage.
    async fn begin_review(&self, _guard: &GuardRef) -> VfsResult<Vec<u8>> {
        Err(VfsError::Unsupported("judging an upload before it is published"))
    }
    /// Ends a hook's inspection of the upload, and returns the changes that the hook made. Call [`Self::publish`] or
    /// [`Self::discard`] next.
    async fn end_review(&self, _verdict: Verdict, _guard: &GuardRef) -> VfsResult<ReviewOutcome> {
        Ok(ReviewOutcome::default())
    }
    /// Moves the upload to its destination (protocol rules 8.3 and 8.6). Returns the replaced file, if any, so that the
    /// caller can free its quota. Later writes through this handle change the published file directly.
    async fn publish(&self, durability: Durability, guard: &GuardRef) -> VfsResult<Option<Box<dyn CapturedFile>>>;
    /// Returns whether the upload has reached its destination. If so, the caller must not refund its quota, even if
    /// [`Self::publish`] failed.
    ///
    /// For example, publishing fails if the folder cannot be synced after the move. The file is then still there, or
    /// another session has removed it and already freed its quota.
    fn is_published(&self) -> bool;
    /// Ends the use of a published upload, unless it is kept open. On NFS a new file has a second link
    /// until then. Dropping the upload does the same in the background.
    async fn close_published(&self) {}
    /// Removes the source of a published [`UploadStart::Move`].
    async fn remove_source(&self, _guard: &GuardRef) -> VfsResult<Option<Box<dyn CapturedFile>>> {
        Ok(None)
    }
    /// Returns the attributes that the client set too late to be stored with the upload. An object store accepts
    /// attributes only at the start of an upload.
    async fn unstored_attributes(&self) -> Option<SetStat> {
        None
    }
    /// Deletes the upload's temporary file. Succeeds if it is already gone. Takes no guard, because this is safe even
    /// after the session or the node's lease has ended.
    async fn discard(&self) -> VfsResult<()>;
}

/// How a hook's inspection of an upload has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Accepted,
    Refused,
    /// The hook has accepted the upload, but another has changed its stored file. What the hook made is dropped, unless
    /// it has moved the upload away.
    Overtaken,
}

/// The changes that a hook made while it inspected an unpublished upload.
#[derive(Clone, Copy, Debug, Default)]
pub struct ReviewOutcome {
    /// The hook has moved, removed or replaced the file, so nothing is left to publish.
    pub is_taken: bool,
    /// The hook has replaced the file, and its own is now at the destination.
    pub is_rewritten: bool,
    /// Whether the hook created extra files. They are now in the upload's destination folder.
    pub has_added: bool,
}

/// A removed or replaced file whose quota is not freed yet. It waits in a hidden staging folder until its final size is
/// measured.
#[async_trait]
pub trait CapturedFile: Send + Sync {
    /// Returns whether the removed file still exists in a hidden staging folder, where a quota scan would count it.
    /// Returns `false` for an object store, which deletes files at once.
    fn is_stored(&self) -> bool {
        true
    }
    /// Returns whether another program is known to have stored the file. If so, it may never have been charged to the
    /// quota.
    fn is_foreign(&self) -> bool {
        false
    }
    /// Returns whether the file was deleted unmeasured, so that only a scan can free its quota (protocol rule 6.5).
    fn needs_scan(&self) -> bool {
        false
    }
    /// Syncs the file's former folder, deletes the file and returns the quota that this frees (protocol rules 6.1 and
    /// 6.2).
    ///
    /// Returns `None` if another hard link remains, or if the storage could not retain the file to measure it. The
    /// account's recorded usage is then too high.
    async fn measure_and_unlink(self: Box<Self>, guard: &GuardRef) -> VfsResult<Option<CreditClaim>>;
}

impl std::fmt::Debug for dyn CapturedFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Caught")
    }
}

/// The quota that a removed file frees, with the file's identity. A symlink counts as one file of 0 bytes, as in a
/// quota scan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CreditClaim {
    pub bytes: u64,
    pub files: u64,
    pub inode: InodeName,
    /// On NFS, a digest of the server's file handle. It distinguishes files with the same inode number when the birth
    /// time is unknown.
    pub handle: Option<u64>,
}
