//! The traits of a storage, a root on it, its files, uploads and caught files (`docs/protocol.md` 6 and 8).
//!
//! Paths are bytes, relative to the root, components joined by `/`, canonical (no empty, `.` or `..` component, no NUL); empty = the root.
//! Every method that changes or reads something takes a [`Guard`] and checks it directly before **each** system call or request.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use rustix::io::Errno;

/// The lease and cut check of whoever asks, and where they may work. A refusal ends the operation without a further system call.
pub trait Guard: Send + Sync + 'static {
    fn check(&self) -> Result<(), Stopped>;

    /// Asked instead where a change would stay half done: a cut does not stop that, the end of the lease does.
    fn check_lease(&self) -> Result<(), Stopped> {
        self.check()
    }

    /// Asked by a store of the very object that it is about to remove.
    fn may_remove(&self, _found: &FileStat) -> VfsResult<()> {
        Ok(())
    }
    /// Charges an upload a second time, before a request is repeated that may have stored it (13.4). `false`: no room.
    fn charge_again(&self) -> bool {
        false
    }
    /// Asked before this file gets another name, or a further one.
    fn may_move(&self, _file: InodeName) -> VfsResult<()> {
        Ok(())
    }

    /// Asked of each folder that a path led to, open already, before a name in it is used: no link that is changed meanwhile steps
    /// around the answer. `real` gives the folder's path below the root, symlinks resolved.
    fn may_use(&self, _name: &[u8], _how: Use, _real: RealPath<'_>) -> VfsResult<()> {
        Ok(())
    }
}

/// The path of an open folder, found out when it is asked for.
pub type RealPath<'a> = &'a mut dyn FnMut() -> VfsResult<Vec<u8>>;

/// What happens to a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Use {
    /// What the operation is about.
    Operate,
    /// It is moved away, or to here: asked of both folders, with the kind that was found at the old name.
    Move(FileKind),
    /// What is there goes, because something else takes its name.
    Replace(FileKind),
}

/// The asker's session was cut or its node lost its lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("stopped: the session was cut or its lease is over")]
pub struct Stopped;

/// A guard as it travels with the work: blocking work takes a clone to its thread and checks it there, directly before each system call.
pub type GuardRef = Arc<dyn Guard>;

/// For work on behalf of no session.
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

/// Why a storage operation failed. Facts; front ends map them to their codes.
#[derive(Debug, thiserror::Error)]
pub enum VfsError {
    #[error("no such file or directory")]
    NotFound,
    #[error("already exists")]
    Exists,
    #[error("permission denied by the storage")]
    Denied,
    /// The guard refused a folder; the right that is missing, by its name.
    #[error("permission denied: {0} is not allowed there")]
    NotAllowed(&'static str),
    #[error("is a directory")]
    IsDirectory,
    #[error("is not a directory")]
    NotDirectory,
    #[error("directory is not empty")]
    NotEmpty,
    #[error("is neither a regular file nor a directory")]
    SpecialFile,
    #[error("name is too long")]
    NameTooLong,
    #[error("too many symbolic links")]
    LinkLoop,
    #[error("crosses into another file system")]
    CrossDevice,
    #[error("storage is full")]
    NoSpace,
    #[error("invalid: {0}")]
    Invalid(&'static str),
    /// The passphrase is wrong or missing, or the file is damaged.
    #[error("{0}")]
    Undecryptable(&'static str),
    #[error("not supported by this storage: {0}")]
    Unsupported(&'static str),
    /// The name was made and stands; what came after it failed.
    #[error("made, and then: {0}")]
    Made(Box<VfsError>),
    /// A file was taken from its name; what came after that failed. It is measured all the same: nobody else credits
    /// it.
    #[error("taken away, and then: {after}")]
    Taken { caught: Box<dyn Caught>, after: Box<VfsError> },
    /// The staging folder of the epoch was fenced: the upload cannot be published any more.
    #[error("upload was fenced: its node's lease ended")]
    Fenced,
    /// The storage is not the cluster's, or not there; the text says why.
    #[error("storage is not usable: {0}")]
    StorageRefused(String),
    #[error(transparent)]
    Stopped(#[from] Stopped),
    #[error("{0}")]
    Io(#[from] std::io::Error),
}

pub type VfsResult<T> = Result<T, VfsError>;

impl VfsError {
    /// Of a step after a name was made.
    pub(crate) fn made(self) -> Self {
        VfsError::Made(Box::new(self))
    }

    /// The process or the machine has no file descriptor left. That says nothing of the storage.
    pub fn lacks_descriptors(&self) -> bool {
        matches!(self, VfsError::Io(error) if matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE)))
    }
}

/// What a storage can do, probed once when it is opened.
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
    /// Of an object store, and of a storage of which nothing is known yet.
    pub const NONE: Capability = Capability {
        exchange: false,
        no_replace: false,
        hard_links: false,
        birth_time: false,
        case_folding: false,
        symlinks: false,
    };
}

/// `close`: synced before CLOSE is answered. `none`: as OpenSSH, except that an upload which replaces a file is synced first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Durability {
    Close,
    None,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    File,
    Directory,
    Symlink,
    Other,
}

/// What `stat` says. Times are whole seconds since the epoch with nanoseconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileStat {
    pub kind: FileKind,
    pub size: u64,
    /// Permission bits with the file type bits, as `st_mode`.
    pub mode: u32,
    pub uid: u32,
    pub gid: u32,
    pub atime: (i64, u32),
    pub mtime: (i64, u32),
    /// Of the last change of any kind. No client can set it.
    pub ctime: (i64, u32),
    pub links: u64,
    pub inode: InodeName,
}

/// Names an inode for ever: inode numbers are reused at once, so the birth time (ns) belongs to it. `dev` is local to the node and not part of the name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct InodeName {
    pub inode: u64,
    pub birth_ns: i64,
}

/// Wanted attributes; absent ones stay. setuid, setgid and sticky bits are masked by the backend.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SetStat {
    pub size: Option<u64>,
    pub mode: Option<u32>,
    pub owner: Option<(u32, u32)>,
    /// atime, mtime in seconds.
    pub times: Option<(i64, i64)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DirEntry {
    pub name: Vec<u8>,
    /// `lstat` of the entry.
    pub stat: FileStat,
}

/// Free space of the file system behind a root, in bytes and inodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Space {
    pub block_size: u64,
    pub total_bytes: u64,
    pub free_bytes: u64,
    pub available_bytes: u64,
    pub total_files: u64,
    pub free_files: u64,
    pub name_max: u64,
}

/// How to open an existing file in place (no TRUNC), or make a new one with EXCL.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OpenHow {
    pub read: bool,
    pub write: bool,
    pub append: bool,
    /// Make the file at its name; fails with `Exists`. It is written in place (8.4).
    pub exclusive: bool,
    /// Permission bits of a new file before the umask.
    pub mode: u32,
}

/// How an upload begins, other than anew. It fails if the file that it names has changed.
#[derive(Clone, Copy)]
pub enum Begin<'a> {
    /// Empty. It replaces nothing.
    Exclusive,
    /// With the content of the file at its name. It replaces only that.
    Version(&'a FileStat),
    /// With the content of another file, which `Staged::remove_source` removes.
    Move { from: &'a [u8], of: &'a FileStat, replaces: bool },
}

/// The marker that tells whose storage it is.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Marker {
    pub storage_id: String,
    pub cluster_id: String,
}

impl Marker {
    /// Stands behind the `storage_id` of an encrypted storage, before a proof of its passphrase. So no version takes it for a plain one.
    pub const ENCRYPTED: &str = "+encrypted:";
}

/// What a scan counts for a file of a stored size. Under a layer that encrypts, it is the size of the content.
#[derive(Clone, Copy, Debug)]
pub struct Counted(pub fn(u64) -> u64);

impl Default for Counted {
    fn default() -> Self {
        Counted(|stored| stored)
    }
}

/// Who owns what is made under a root. What is absent stays the process's own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Owner {
    pub uid: Option<u32>,
    pub gid: Option<u32>,
}

/// What a scan counted: each inode once, regular files and symlinks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    pub bytes: u64,
    pub files: u64,
}

/// What was counted while the account was in use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UsageInUse {
    /// Each inode once, with the largest size that was seen.
    pub all: Usage,
    /// Of it in staging folders.
    pub staged: Usage,
}

/// One configured storage on this node.
#[async_trait]
pub trait Storage: Send + Sync + 'static {
    fn name(&self) -> &str;
    fn capability(&self) -> &Capability;
    /// The same storage opened anew, where this could not be opened or another folder or mount has its place by now: asked after a refusal.
    /// What was opened through this one keeps what it has.
    fn anew(&self) -> Option<Arc<dyn Storage>> {
        None
    }
    /// How long a request that got no answer may still arrive, or a listing lag. A scan waits so long before its walk.
    fn late(&self) -> std::time::Duration {
        std::time::Duration::ZERO
    }
    /// Names a root's place without the server's address, which has many spellings. Roots that may be one place get
    /// the same name. It may hold a secret.
    async fn place_of(&self, path: &str) -> std::path::PathBuf {
        std::path::Path::new(self.name()).join(path)
    }
    /// An account's interrupted uploads. `None`: this storage keeps none.
    fn parts(&self, _account: u64) -> Option<Box<dyn Parts>> {
        None
    }
    /// Reads the marker; `Ok(None)` when there is none (a new folder, or an unmounted share: the caller knows which).
    async fn read_marker(&self) -> VfsResult<Option<Marker>>;
    /// Makes the marker, once and durably; fails with `Exists`.
    async fn write_marker(&self, marker: &Marker) -> VfsResult<()>;
    /// Whether another file system can appear at its path. Then a missing marker may mean a share that is not mounted.
    fn is_mounted(&self) -> bool {
        true
    }
    /// Fails if the storage's keys are known not to allow uploads below this root. It stores nothing.
    async fn check_writable(&self, _path: &str) -> VfsResult<()> {
        Ok(())
    }

    /// Opens an account's root, making the folder (0700, durable) if it is not there. Checks that it is on the same mount.
    async fn open_root(&self, path: &str, account: u64) -> VfsResult<Arc<dyn Root>> {
        self.open_root_as(path, account, Owner::default()).await
    }
    /// As `open_root`; what is made through the root, itself included, is given to `owner` as far as the process may.
    async fn open_root_as(&self, path: &str, account: u64, owner: Owner) -> VfsResult<Arc<dyn Root>>;
    /// Whether anything lies in the root; `false` too if it does not exist.
    async fn is_root_used(&self, path: &str) -> VfsResult<bool>;
    /// Ends an epoch's staging folder for good (8.5): unlink files, remove the folder, sync the parent, repeat until done.
    /// What is no file of ours there is kept aside under `.flotilla/kept/` and logged as an error. Idempotent.
    async fn fence(&self, path: &str, account: u64, epoch: u64, guard: &GuardRef) -> VfsResult<()>;
    /// Removes the account's empty staging folders of epochs that are over. Not synced: what comes back is swept again.
    /// Returns the epochs in whose folders something lies: a power cut may have brought back what was unlinked there.
    /// The caller fences them.
    async fn sweep(&self, path: &str, account: u64, is_over: IsOver, guard: &GuardRef) -> VfsResult<Vec<u64>>;
    /// Removes all staging folders of an account that is gone for good.
    async fn forget(&self, account: u64, guard: &GuardRef) -> VfsResult<()>;
    /// Counts what a root stores, staging folders of the account included: `syncfs`, then a walk. Bounded memory.
    async fn scan(&self, path: &str, account: u64, guard: &GuardRef) -> VfsResult<Usage>;
    /// The same while files are published, caught and removed: staging, the tree, staging again. What is published or caught meanwhile is
    /// counted, once; what is renamed may be missed.
    async fn scan_in_use(&self, path: &str, account: u64, guard: &GuardRef) -> VfsResult<UsageInUse>;
}

/// Interrupted uploads of one account, by the names that they had in staging (11). No client's path leads to them.
#[async_trait]
pub trait Parts: Send + Sync {
    /// Moves a file out of an epoch's staging folder, durably.
    async fn set_aside(&self, file: &str, epoch: u64, guard: &GuardRef) -> VfsResult<()>;
    /// Opens one for reading.
    async fn open(&self, file: &str, guard: &GuardRef) -> VfsResult<Arc<dyn File>>;
    /// As `Root::remove`.
    async fn remove(&self, file: &str, epoch: u64, guard: &GuardRef) -> VfsResult<Box<dyn Caught>>;
    async fn list(&self, guard: &GuardRef) -> VfsResult<Vec<String>>;
    /// Removes one without a credit. `NotFound` is success.
    async fn unlink(&self, file: &str, guard: &GuardRef) -> VfsResult<()>;
}

/// Whether an epoch is over: nobody stages anything in it any more.
pub type IsOver = Box<dyn Fn(u64) -> bool + Send>;

/// One root, opened once per session or shared by sessions; every resolution stays under its descriptor.
#[async_trait]
pub trait Root: Send + Sync + 'static {
    /// `None`: files are renamed in one step.
    fn objects(&self) -> Option<&dyn crate::Objects> {
        None
    }
    /// A stored file is changed by a `Begin::Version` of it, never in place (13.6).
    fn has_versions(&self) -> bool {
        self.objects().is_some()
    }
    async fn stat(&self, path: &[u8], follow: bool, guard: &GuardRef) -> VfsResult<FileStat>;
    async fn set_stat(&self, path: &[u8], wanted: SetStat, guard: &GuardRef) -> VfsResult<()>;
    /// As `set_stat`, but a symlink is changed itself. A size is refused.
    async fn set_link_stat(&self, _path: &[u8], _wanted: SetStat, _guard: &GuardRef) -> VfsResult<()> {
        Err(VfsError::Unsupported("attributes of symlinks"))
    }
    async fn open_dir(&self, path: &[u8], guard: &GuardRef) -> VfsResult<Box<dyn Dir>>;
    async fn make_dir(&self, path: &[u8], mode: u32, durability: Durability, guard: &GuardRef) -> VfsResult<()>;
    async fn remove_dir(&self, path: &[u8], durability: Durability, guard: &GuardRef) -> VfsResult<()>;
    /// An error after the link was made is [`VfsError::Made`].
    async fn symlink(&self, _path: &[u8], _target: &[u8], _durability: Durability, _guard: &GuardRef) -> VfsResult<()> {
        Err(VfsError::Unsupported("symlinks"))
    }
    async fn read_link(&self, _path: &[u8], _guard: &GuardRef) -> VfsResult<Vec<u8>> {
        Err(VfsError::Unsupported("symlinks"))
    }
    /// Follows symlinks as far as the path exists; the result is canonical and relative to the root.
    async fn real_path(&self, path: &[u8], guard: &GuardRef) -> VfsResult<Vec<u8>>;
    /// Opens a regular file in place. An error after one was made (EXCL) is [`VfsError::Made`].
    async fn open(&self, path: &[u8], how: OpenHow, guard: &GuardRef) -> VfsResult<Arc<dyn File>>;
    /// Begins an upload (8.2): a file in `.flotilla/<account>/<epoch>/`, to be published at `path`. Follows a symlink at `path`
    /// (at most 8 hops). Fails early if a directory is there or the parent is missing. Copies mode, owner and ACL of what it will replace at publish.
    async fn stage(&self, path: &[u8], mode: u32, epoch: u64, guard: &GuardRef) -> VfsResult<Arc<dyn Staged>>;
    /// As `stage`, on a root that has versions. The other beginnings need `objects`.
    async fn stage_as(&self, _path: &[u8], _: Begin<'_>, _epoch: u64, _: &GuardRef) -> VfsResult<Arc<dyn Staged>> {
        Err(VfsError::Unsupported("versions of a file"))
    }
    /// As `stage`, with one of the account's `Parts` as the file.
    async fn resume(&self, _path: &[u8], _file: &str, _epoch: u64, _guard: &GuardRef) -> VfsResult<Arc<dyn Staged>> {
        Err(VfsError::Unsupported("resuming an upload"))
    }
    /// Moves a file or symlink out of its name into the epoch's staging folder. With `Close` the folder is synced
    /// before this returns, with `None` by the caught file before it measures (credits always sync). An error after the
    /// move is [`VfsError::Taken`].
    async fn remove(
        &self,
        path: &[u8],
        epoch: u64,
        durability: Durability,
        guard: &GuardRef,
    ) -> VfsResult<Box<dyn Caught>>;
    /// Fails with `Exists` if the target exists. The guard is asked with [`Use::Move`].
    async fn rename(&self, _from: &[u8], _to: &[u8], _durability: Durability, _guard: &GuardRef) -> VfsResult<()> {
        Err(VfsError::Unsupported("renaming in one step"))
    }
    /// posix-rename (8.3): replaces a file at the target; what it replaced is caught. An error after that is
    /// [`VfsError::Taken`].
    async fn rename_over(
        &self,
        _from: &[u8],
        _to: &[u8],
        _epoch: u64,
        _durability: Durability,
        _guard: &GuardRef,
    ) -> VfsResult<Option<Box<dyn Caught>>> {
        Err(VfsError::Unsupported("renaming in one step"))
    }
    async fn hard_link(&self, _from: &[u8], _to: &[u8], _durability: Durability, _guard: &GuardRef) -> VfsResult<()> {
        Err(VfsError::Unsupported("hard links"))
    }
    async fn space(&self, guard: &GuardRef) -> VfsResult<Space>;
}

/// An open directory; yields entries in batches, without `.` and `..` and what is hidden.
#[async_trait]
pub trait Dir: Send + Sync {
    /// At most `max` entries; empty at the end.
    async fn next(&mut self, max: usize, guard: &GuardRef) -> VfsResult<Vec<DirEntry>>;
}

/// An open regular file.
#[async_trait]
pub trait File: Send + Sync + 'static {
    /// The inode that was opened.
    fn inode(&self) -> InodeName;
    /// Reads without blocking what is in the page cache: `None` when it would block or the storage cannot tell.
    /// Appends at most `len` bytes to `out`; 0 at the end of the file. The caller checked its guard just before.
    fn read_now(&self, offset: u64, len: usize, out: &mut Vec<u8>) -> Option<VfsResult<usize>>;
    /// Reads up to `len` bytes; empty at the end of the file, short only there.
    async fn read(&self, offset: u64, len: usize, guard: &GuardRef) -> VfsResult<Bytes>;
    /// Writes all of `data`. On failure a prefix may have been written.
    async fn write(&self, offset: u64, data: Bytes, guard: &GuardRef) -> VfsResult<()>;
    async fn stat(&self, guard: &GuardRef) -> VfsResult<FileStat>;
    async fn set_stat(&self, wanted: SetStat, guard: &GuardRef) -> VfsResult<()>;
    async fn sync(&self, guard: &GuardRef) -> VfsResult<()>;
    /// For a CLOSE: a sync, if the durability asks for it. On a share always: only then does it say that it could not store what was
    /// written.
    async fn flush(&self, durability: Durability, guard: &GuardRef) -> VfsResult<()> {
        match durability {
            Durability::Close => self.sync(guard).await,
            Durability::None => Ok(()),
        }
    }
}

/// An upload that is not visible yet. Dropping it without publish or discard leaves the staged file for the fence; call `discard`.
#[async_trait]
pub trait Staged: File {
    /// The final path (after symlinks), relative to the root: what a session finds its own uploads by, with the parent's inode.
    fn target(&self) -> (InodeName, Vec<u8>);
    /// Its name in staging, which it keeps as one of the `Parts`.
    fn name(&self) -> &str;
    /// What is at its target now.
    async fn in_the_way(&self, guard: &GuardRef) -> VfsResult<Option<FileStat>>;
    /// Changes the target of an unpublished upload (rename of it by its own session).
    async fn retarget(&self, path: &[u8], guard: &GuardRef) -> VfsResult<()>;
    /// Announces a review before the first write. A store must know the key of an upload from its first part on.
    async fn plan_review(&self) {}
    /// Makes the finished file readable for a hook, and for no client (12.4). Returns its path below the storage.
    async fn begin_review(&self, _guard: &GuardRef) -> VfsResult<Vec<u8>> {
        Err(VfsError::Unsupported("judging an upload before it is published"))
    }
    /// Finds out what the hook did to the file. `publish` or `discard` follows.
    async fn end_review(&self, _is_accepted: bool, _guard: &GuardRef) -> VfsResult<Reviewed> {
        Ok(Reviewed::default())
    }
    /// Publishes (8.3, 8.6). Returns what it replaced, caught in staging. Afterwards the same handle goes on in place.
    async fn publish(&self, durability: Durability, guard: &GuardRef) -> VfsResult<Option<Box<dyn Caught>>>;
    /// Whether the file stands (or stood) at its name. After a failed `publish` this tells whether its charge stays: it does when
    /// `true` (for example the folder could not be synced: CLOSE fails, but the file is there or another session caught and credited it).
    fn is_published(&self) -> bool;
    /// Ends a `Begin::Move` that is published.
    async fn remove_source(&self, _guard: &GuardRef) -> VfsResult<Option<Box<dyn Caught>>> {
        Ok(None)
    }
    /// Attributes that were set too late to be published with it.
    async fn unstored(&self) -> Option<SetStat> {
        None
    }
    /// Unlinks the staged file. Idempotent, no guard: cleaning up is always right. `NotFound` is success.
    async fn discard(&self) -> VfsResult<()>;
}

/// A hook's effect on the upload that it has reviewed.
#[derive(Clone, Copy, Debug, Default)]
pub struct Reviewed {
    /// The hook has moved, removed or replaced the file, so nothing is left to publish.
    pub is_taken: bool,
    /// The hook has made files, which now lie beside the target.
    pub has_added: bool,
}

/// A file that a remove or replace took from its name, lying in staging.
#[async_trait]
pub trait Caught: Send + Sync {
    /// Whether a scan can still find it. An object is gone at once.
    fn is_stored(&self) -> bool {
        true
    }
    /// Whether another program is known to have stored it. Then it may never have been counted.
    fn is_foreign(&self) -> bool {
        false
    }
    /// Measures after the folder is synced, then unlinks (6.1, 6.2). `None`: no credit, because another link of it is left or it could not
    /// be captured on this storage (the account is then over-counted).
    async fn measure_and_unlink(self: Box<Self>, guard: &GuardRef) -> VfsResult<Option<CreditClaim>>;
}

impl std::fmt::Debug for dyn Caught {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Caught")
    }
}

/// What may be credited: exact size when measured, named by inode. A symlink counts as one file of 0 bytes, here and in a scan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CreditClaim {
    pub bytes: u64,
    pub files: u64,
    pub inode: InodeName,
    /// On NFS, a digest of the server's handle of the file. It tells files of one inode number apart where no birth time is known.
    pub handle: Option<u64>,
}
