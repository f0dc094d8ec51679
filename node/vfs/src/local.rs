//! Storage in a folder of a local or shared POSIX file system. All access goes through descriptors and `openat2`.

use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use parking_lot::Mutex;
use rustix::fs::{AtFlags, Mode, OFlags, StatVfsMountFlags};
use rustix::io::Errno;
use tokio::sync::Semaphore;

use crate::{
    Capability, CountedSize, EpochEndedFn, GuardRef, IsNeededFn, Marker, NoGuard, Owner, Root, Storage, Usage,
    UsageInUse, VfsError, VfsResult,
};

mod append;
mod aside;
mod attributes;
mod blocking_pool;
mod capture;
mod current_root;
mod deliveries;
mod descriptor;
mod destination;
mod durable;
mod exchange;
mod fence;
mod file;
mod fs_kind;
mod hard_link;
mod hidden;
mod inherit;
mod inline_io;
mod internal_dir;
mod listing;
mod make_dir;
mod marker;
mod mount_options;
mod open;
mod open_files;
mod open_root;
mod opening;
mod owner;
mod parts;
mod place;
mod probe;
mod publish;
mod real_path;
mod remove;
mod remove_dir;
mod removed_folder;
mod rename;
mod rename_into;
mod rename_over;
mod replace;
mod resolve;
mod retransmit;
mod review;
mod root;
mod scan;
mod set_stat;
mod space;
mod stage;
mod staged;
mod staging;
mod stat;
mod symlink;
mod system;
mod temporary_names;
mod torn_reads;
mod uncaptured;
mod walk;
mod writable;
mod writers;

pub(crate) use destination::Destination;
pub use mount_options::{AcceptedOptions, NeededOption, missing_mount_options};
pub use rename_into::RenameTarget;
pub use root::LocalRoot;
use system::{Identity, blocking, identity, stat_of, vfs_error};

/// Options for opening a [`LocalStorage`].
#[derive(Clone, Copy, Debug, Default)]
pub struct LocalOptions {
    /// File system features to disable, for testing the fallbacks.
    pub without: DisabledFeatures,
    /// The umask for new files and folders. `None` means 022, combined for folders with the process's umask.
    pub umask: Option<u32>,
    pub counted: CountedSize,
    pub accepted: AcceptedOptions,
}

/// File system features that the storage must not use even if they are available, for testing the fallbacks.
#[derive(Clone, Copy, Debug, Default)]
pub struct DisabledFeatures {
    pub exchange: bool,
    pub no_replace: bool,
    pub hard_links: bool,
}

/// Enables `credit-before-sync`, a deliberate bug that tests must detect. A removal is then acknowledged, and its quota
/// freed, before its folder is synced.
#[cfg(feature = "planted-bugs")]
pub static CREDITS_BEFORE_SYNC: std::sync::atomic::AtomicBool = std::sync::atomic::AtomicBool::new(false);

/// The maximum number of concurrent reads of the storage's marker file. It limits the threads that these health checks
/// block if the storage hangs.
const MAX_MARKER_READS: usize = 8;

/// A [`Storage`] in a folder.
pub struct LocalStorage {
    name: String,
    path: PathBuf,
    options: LocalOptions,
    opening: opening::OpenTask,
}

/// The state shared by a storage, its roots and their files.
struct Shared {
    name: String,
    path: PathBuf,
    /// The storage's own folder.
    folder: Arc<OwnedFd>,
    folder_identity: Identity,
    mount: u64,
    features: probe::KnownFeatures,
    umask: Option<u32>,
    counted: CountedSize,
    /// The open `.flotilla` folder, cached once the storage's marker file has been found in it.
    internal_dir: Mutex<Option<Arc<OwnedFd>>>,
    staging: staging::Registry,
    stranded: aside::Stranded,
    open_files: open_files::OpenFiles,
    unsynced: durable::UnsyncedFolders,
    fs_kind: fs_kind::FsKind,
    io: Arc<inline_io::InlineIo>,
    /// Permits for reading the marker file as a health check. These reads bypass the storage's work queue, so that a
    /// busy storage does not appear hung.
    marker_reads: Arc<Semaphore>,
    marker_renewal: marker::Renewal,
    /// Whether another folder or mount was found at the storage's path.
    is_replaced: AtomicBool,
}

impl LocalStorage {
    /// Opens and probes the storage. Fails with a message for the operator if the path is not a folder or `openat2` is
    /// unavailable.
    pub async fn open(name: &str, path: impl AsRef<Path>, options: LocalOptions) -> VfsResult<Arc<dyn Storage>> {
        let storage = LocalStorage::begin(name, path, options);
        storage.opening.wait_briefly(name).await?;
        Ok(storage)
    }

    /// Starts opening the storage in the background. Requires a tokio runtime.
    ///
    /// Operations wait for the result, and fail as [`Self::open`] would. [`Storage::reopen`] then tries again.
    pub fn begin(name: &str, path: impl AsRef<Path>, options: LocalOptions) -> Arc<LocalStorage> {
        let path = path.as_ref().to_owned();
        let opening = opening::OpenTask::begin(name, path.clone(), options);
        Arc::new(LocalStorage { name: name.to_owned(), path, options, opening })
    }

    /// Waits until the storage is open, then runs blocking work on it.
    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Arc<Shared>) -> VfsResult<T> + Send + 'static,
    ) -> VfsResult<T> {
        let shared = self.opening.wait().await?;
        let io = shared.io.clone();
        io.run_blocking(move || work(&shared)).await
    }
}

impl Shared {
    fn open(name: String, path: PathBuf, options: LocalOptions) -> VfsResult<Self> {
        let folder = open_storage_folder(&path)?;
        probe::require_openat2(&folder)?;
        require_proc()?;
        let stat = stat_of(&NoGuard::shared(), &folder)?;
        let fs_kind = fs_kind::FsKind::of(&folder, stat.stx_mnt_id);
        mount_options::require(&name, stat.stx_mnt_id, options.accepted).map_err(|why| refused(&path, &why))?;
        let features = probe::KnownFeatures::find(&name, &path, fs_kind, &folder, options.without).map_err(
            |error| match error {
                VfsError::Denied => refused(&path, &why_denied(&folder)),
                error if error.is_read_only() => refused(&path, why_read_only(&folder)),
                error => refused(&path, &format!("it cannot be probed: {error}")),
            },
        )?;
        Ok(Self {
            name,
            path,
            io: Arc::new(inline_io::InlineIo::of(fs_kind)),
            fs_kind,
            marker_reads: Arc::new(Semaphore::new(MAX_MARKER_READS)),
            folder: Arc::new(folder),
            folder_identity: identity(&stat),
            mount: stat.stx_mnt_id,
            features,
            umask: options.umask,
            counted: options.counted,
            marker_renewal: marker::Renewal::default(),
            stranded: aside::Stranded::default(),
            open_files: open_files::OpenFiles::default(),
            internal_dir: Mutex::new(None),
            staging: staging::Registry::default(),
            unsynced: durable::UnsyncedFolders::default(),
            is_replaced: AtomicBool::new(false),
        })
    }
}

fn open_storage_folder(path: &Path) -> VfsResult<OwnedFd> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    rustix::fs::open(path, flags, Mode::empty()).map_err(|errno| match errno {
        Errno::NOENT | Errno::STALE => refused(path, "there is no such folder"),
        Errno::NOTDIR => refused(path, "it is not a folder"),
        Errno::ACCESS | Errno::PERM => refused(path, "this process may not open it"),
        Errno::MFILE | Errno::NFILE => vfs_error(errno),
        // A share that fails is not known to be the wrong one.
        other => VfsError::Io(std::io::Error::other(format!("{}: {other}", path.display()))),
    })
}

/// Explains to the operator why this process cannot write to the folder, for example because another node with a
/// different uid created `.flotilla`.
fn why_denied(folder: &OwnedFd) -> String {
    let own = rustix::process::geteuid().as_raw();
    // The first node to use the storage created this folder, with access for its own uid only.
    let internal_dir =
        rustix::fs::statat(folder, internal_dir::INTERNAL_DIR, AtFlags::SYMLINK_NOFOLLOW).map(|stat| stat.st_uid);
    let whole = rustix::fs::fstat(folder).map(|stat| stat.st_uid);
    let closed = format!("this node runs as uid {own} and cannot write there");
    match (internal_dir, whole) {
        (Ok(uid), _) if uid != own => {
            format!(
                "{closed}: its {} belongs to uid {uid}. The service's user needs the same uid on all machines",
                internal_dir::INTERNAL_DIR
            )
        }
        (Err(Errno::NOENT), Ok(0)) => {
            format!("{closed}: it belongs to root. Is the share mounted? Its folder must belong to uid {own}")
        }
        (_, Ok(uid)) if uid != own => {
            format!("{closed}: it belongs to uid {uid}, and must belong to the service's user")
        }
        _ => format!("{closed}, although it owns it: look at its mode"),
    }
}

fn why_read_only(folder: &OwnedFd) -> &'static str {
    if rustix::fs::fstatvfs(folder).is_ok_and(|fs| fs.f_flag.contains(StatVfsMountFlags::RDONLY)) {
        return "it is mounted read-only here; under systemd, ReadWritePaths= of the unit must hold it";
    }
    "it is read-only: look at the kernel's log for a disk error, and at the file server's export"
}

/// Checks that `/proc/self/fd` exists. It is needed for the modes, times and ACLs of files that cannot be opened for
/// reading.
fn require_proc() -> VfsResult<()> {
    match rustix::fs::access("/proc/self/fd", rustix::fs::Access::EXISTS) {
        Ok(()) => Ok(()),
        Err(_) => Err(VfsError::StorageRefused("/proc is not mounted".into())),
    }
}

fn refused(path: &Path, why: &str) -> VfsError {
    VfsError::StorageRefused(format!("{}: {why}", path.display()))
}

#[async_trait]
impl Storage for LocalStorage {
    fn name(&self) -> &str {
        &self.name
    }

    fn capability(&self) -> &Capability {
        self.opening.opened().map_or(&Capability::NONE, |shared| &shared.features.current().capability)
    }

    fn reopen(&self) -> Option<Arc<dyn Storage>> {
        let is_elsewhere = |shared: &Arc<Shared>| shared.is_replaced.load(Ordering::Acquire);
        let is_over = self.opening.has_failed() || self.opening.opened().is_some_and(is_elsewhere);
        is_over.then(|| LocalStorage::begin(&self.name, &self.path, self.options) as Arc<dyn Storage>)
    }

    async fn location_of(&self, path: &str) -> PathBuf {
        let place = self.path.join(path);
        tokio::fs::canonicalize(&place).await.unwrap_or(place)
    }

    async fn read_marker(&self) -> VfsResult<Option<Marker>> {
        let shared = self.opening.wait().await?;
        let place = shared.marker_reads.clone().acquire_owned().await;
        blocking(move || {
            let _place = place;
            let marker = marker::read(&shared)?;
            aside::Stranded::retry(&shared);
            Ok(marker)
        })
        .await
    }

    async fn copy_id(&self) -> VfsResult<Option<u64>> {
        self.run(|shared| marker::copy_id(shared)).await.map(Some)
    }

    async fn write_marker(&self, marker: &Marker) -> VfsResult<()> {
        let marker = marker.clone();
        self.run(move |shared| marker::write(shared, &marker)).await
    }

    async fn check_uploads(&self, is_suspect: bool) -> VfsResult<()> {
        let shared = self.opening.wait().await?;
        blocking(move || writable::check(&shared, is_suspect)).await
    }

    async fn open_root_as(&self, path: &str, account: u64, owner: Owner) -> VfsResult<Arc<dyn Root>> {
        let path = path.to_owned();
        let opened = self.run(move |shared| open_root::open_root(shared, &path, account, owner)).await?;
        Ok(Arc::new(LocalRoot::new(opened)))
    }

    /// The staging folders depend only on the account, so a subpath is a root like any other.
    async fn open_subpath(&self, _top: &str, path: &str, account: u64, owner: Owner) -> VfsResult<Arc<dyn Root>> {
        self.open_root_as(path, account, owner).await
    }

    async fn is_root_used(&self, path: &str) -> VfsResult<bool> {
        let path = path.to_owned();
        self.run(move |shared| open_root::is_root_used(shared, &path)).await
    }

    fn parts(&self, account: u64) -> Option<Box<dyn crate::Parts>> {
        Some(Box::new(parts::LocalParts { shared: self.opening.opened()?.clone(), account }))
    }

    async fn fence(&self, _path: &str, account: u64, epoch: u64, guard: &GuardRef) -> VfsResult<()> {
        let guard = guard.clone();
        self.run(move |shared| fence::fence(shared, account, epoch, &guard)).await
    }

    async fn sweep(&self, _path: &str, account: u64, is_over: EpochEndedFn, guard: &GuardRef) -> VfsResult<Vec<u64>> {
        let guard = guard.clone();
        self.run(move |shared| fence::sweep(shared, account, &is_over, &guard)).await
    }

    async fn sweep_hidden_copies(&self, account: u64, is_needed: IsNeededFn, guard: &GuardRef) -> VfsResult<()> {
        let guard = guard.clone();
        self.run(move |shared| deliveries::sweep(shared, account, &is_needed, &guard)).await
    }

    async fn forget(&self, account: u64, guard: &GuardRef) -> VfsResult<()> {
        let guard = guard.clone();
        self.run(move |shared| fence::forget(shared, account, &guard)).await
    }

    async fn scan(&self, path: &str, account: u64, guard: &GuardRef) -> VfsResult<Usage> {
        let (path, guard) = (path.to_owned(), guard.clone());
        self.run(move |shared| scan::scan(shared, &path, account, &guard)).await
    }

    async fn scan_in_use(&self, path: &str, account: u64, guard: &GuardRef) -> VfsResult<UsageInUse> {
        let (path, guard) = (path.to_owned(), guard.clone());
        self.run(move |shared| scan::scan_in_use(shared, &path, account, &guard)).await
    }
}
