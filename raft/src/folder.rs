//! The data folder. A lock restricts it to one process, and a file binds it to one cluster and node. It also holds a
//! start counter that never repeats.

mod lineage;

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use flotilla_model::NodeId;
pub use lineage::{Lineage, appended};
use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};

use crate::roster::Roster;

/// The file that holds the folder's [`Lineage`].
pub const START_FILE: &str = "START";
const ROSTER_FILE: &str = "ROSTER";
/// The layout this program writes. A folder with a higher number is refused.
const DATA_VERSION: u32 = 1;
/// The `statfs` magic of NFS, whose locks and renames are too weak for leases.
const NFS_MAGIC: i64 = 0x6969;

/// Why a data folder cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum FolderError {
    #[error("data folder {0} is in use by another process")]
    Locked(PathBuf),
    #[error("data folder {0} is not empty: it holds {1:?}. Give an empty folder")]
    NotEmpty(PathBuf, std::ffi::OsString),
    #[error("data folder {0} is on NFS: put it on a local file system")]
    OnNfs(PathBuf),
    #[error(
        "data folder belongs to node {found_node} of cluster {found_cluster}, not to node {node} of cluster {cluster}"
    )]
    OtherCluster { found_cluster: String, found_node: u64, cluster: String, node: u64 },
    #[error("data folder has version {0}, newer than this program knows ({DATA_VERSION}): start a newer program on it")]
    NewerVersion(u32),
    #[error("data folder file {0} is damaged: {1}")]
    Damaged(PathBuf, String),
    #[error("data folder {0}: {1}")]
    Io(PathBuf, #[source] io::Error),
}

/// Identifies a data folder and one process start on it, so that peers can detect a wiped or rolled-back folder. The
/// value is synced to disk before the node contacts a peer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreStart {
    /// A random id, generated with the folder.
    pub identity: u128,
    /// Counts the starts of processes on this folder.
    pub counter: u64,
    /// A random value for each start. It distinguishes two starts with the same counter.
    pub nonce: u128,
}

#[derive(Serialize, Deserialize, PartialEq, Eq, Debug)]
struct Owner {
    cluster: String,
    node: u64,
}

/// A locked data folder. The lock is released on drop, or when the process exits.
pub struct DataFolder {
    path: PathBuf,
    lineage: Lineage,
    _lock: File,
}

impl DataFolder {
    /// Locks the data folder, checks that it belongs to `cluster` and `node`, and increments its start counter.
    pub fn open(path: &Path, cluster: &str, node: NodeId) -> Result<Self, FolderError> {
        let io = |error| FolderError::Io(path.to_owned(), error);
        fs::create_dir_all(path).map_err(io)?;
        refuse_nfs(path)?;
        let lock = lock(path)?;
        check_version(path)?;
        check_owner(path, &Owner { cluster: cluster.to_owned(), node: node.0 })?;
        let lineage = next_start(path, node)?;
        Ok(DataFolder { path: path.to_owned(), lineage, _lock: lock })
    }

    pub fn start(&self) -> &StoreStart {
        &self.lineage.start
    }

    pub fn lineage(&self) -> &Lineage {
        &self.lineage
    }

    /// Removes the record that a peer has refused this folder for good.
    pub fn clear_refusal(&self) -> Result<(), FolderError> {
        write_value(&self.path.join(START_FILE), &Lineage { refusal: None, ..self.lineage.clone() })
    }

    /// Returns the folder of the log store.
    pub fn log_dir(&self) -> PathBuf {
        self.path.join("log")
    }

    pub fn snapshot_dir(&self) -> PathBuf {
        self.path.join("snapshots")
    }

    /// Returns the file that lists the cluster's members and their keys.
    pub fn roster_file(&self) -> PathBuf {
        self.path.join(ROSTER_FILE)
    }
}

fn refuse_nfs(path: &Path) -> Result<(), FolderError> {
    let stat = rustix::fs::statfs(path).map_err(|error| FolderError::Io(path.to_owned(), error.into()))?;
    if stat.f_type == NFS_MAGIC { Err(FolderError::OnNfs(path.to_owned())) } else { Ok(()) }
}

fn lock(path: &Path) -> Result<File, FolderError> {
    let file = OpenOptions::new()
        .create(true)
        .truncate(false)
        .write(true)
        .open(path.join("LOCK"))
        .map_err(|error| FolderError::Io(path.join("LOCK"), error))?;
    match flock(&file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => Ok(file),
        Err(rustix::io::Errno::WOULDBLOCK) => Err(FolderError::Locked(path.to_owned())),
        Err(error) => Err(FolderError::Io(path.join("LOCK"), error.into())),
    }
}

fn check_version(path: &Path) -> Result<(), FolderError> {
    match read_value::<u32>(&path.join("VERSION"))? {
        Some(version) if version > DATA_VERSION => Err(FolderError::NewerVersion(version)),
        Some(_) => Ok(()),
        None => write_value(&path.join("VERSION"), &DATA_VERSION),
    }
}

fn check_owner(path: &Path, owner: &Owner) -> Result<(), FolderError> {
    match read_value::<Owner>(&path.join("CLUSTER"))? {
        Some(found) if found == *owner => Ok(()),
        Some(found) => Err(FolderError::OtherCluster {
            found_cluster: found.cluster,
            found_node: found.node,
            cluster: owner.cluster.clone(),
            node: owner.node,
        }),
        None => write_value(&path.join("CLUSTER"), owner),
    }
}

fn next_start(path: &Path, node: NodeId) -> Result<Lineage, FolderError> {
    let file = path.join(START_FILE);
    let lineage = match read_value::<Lineage>(&file)? {
        Some(mut lineage) => {
            let roster: Roster = read_value(&path.join(ROSTER_FILE))?.unwrap_or_default();
            lineage.restart(random(), roster.registered_start(node));
            lineage
        }
        None if path.join("log").exists() => {
            return Err(FolderError::Damaged(file, "it is missing, but there is a log".to_owned()));
        }
        None => Lineage::first(random(), random()),
    };
    write_value(&file, &lineage)?;
    Ok(lineage)
}

/// A random number from the kernel.
pub fn random() -> u128 {
    let mut bytes = [0u8; 16];
    let mut filled = 0;
    while filled < bytes.len() {
        match rustix::rand::getrandom(&mut bytes[filled..], rustix::rand::GetRandomFlags::empty()) {
            Ok(count) => filled += count,
            Err(rustix::io::Errno::INTR) => {}
            Err(error) => unreachable!("getrandom of 16 bytes cannot fail otherwise: {error}"),
        }
    }
    u128::from_le_bytes(bytes)
}

/// Reads a small value, stored as a CRC32 followed by postcard. Returns `None` if the file does not exist.
pub fn read_value<T: serde::de::DeserializeOwned>(file: &Path) -> Result<Option<T>, FolderError> {
    let damaged = |why: &str| FolderError::Damaged(file.to_owned(), why.to_owned());
    let bytes = match fs::read(file) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(FolderError::Io(file.to_owned(), error)),
    };
    let (sum, body) = bytes.split_first_chunk::<4>().ok_or_else(|| damaged("it is too short"))?;
    if u32::from_le_bytes(*sum) != crc32fast::hash(body) {
        return Err(damaged("its checksum is wrong"));
    }
    postcard::from_bytes(body).map(Some).map_err(|error| damaged(&error.to_string()))
}

/// Replaces a small value atomically and durably. A power cut leaves either the old or the new value.
pub fn write_value<T: Serialize>(file: &Path, value: &T) -> Result<(), FolderError> {
    let body = postcard::to_vec(value).expect("records hold no type that postcard cannot encode");
    let mut bytes = crc32fast::hash(&body).to_le_bytes().to_vec();
    bytes.extend_from_slice(&body);
    replace_file(file, &bytes).map_err(|error| FolderError::Io(file.to_owned(), error))
}

fn replace_file(file: &Path, bytes: &[u8]) -> io::Result<()> {
    let temporary = file.with_extension("new");
    let mut handle = File::create(&temporary)?;
    handle.write_all(bytes)?;
    handle.sync_all()?;
    fs::rename(&temporary, file)?;
    sync_dir(file.parent().unwrap_or(Path::new("/")))
}

pub fn sync_dir(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}
