//! Tests network shares whose clients cache names and sizes, hang, and lose replies.
//!
//! By default the share is the FUSE file system in `jepsen/src/disk/share.rs`. `FLOTILLA_SHARE_CLIENTS` can name three
//! real mounts of one folder instead, separated by colons (`jepsen/shares/test_rust.py`).

mod cluster;
mod faults;
mod frozen;
mod outages;
mod probe;
mod remembered;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use flotilla_jepsen::disk::Disk;
use flotilla_jepsen::disk::share::{Client, ShareMount};
use flotilla_vfs::{LocalOptions, LocalStorage, Marker, NoGuard, Root, Storage};

/// A cache lifetime that is longer than any test, so that cached entries never expire.
const FOR_LONG: Duration = Duration::from_secs(600);
const MIB: u64 = 1 << 20;

/// A network share that is mounted once per client. If it cannot be mounted, the test fails instead of being skipped.
struct Share {
    /// Each client's path to the share.
    paths: Vec<PathBuf>,
    /// The FUSE mounts. Empty if real mounts are used.
    lines: Vec<ShareMount>,
    _folder: tempfile::TempDir,
}

impl Share {
    fn new(clients: Vec<Client>) -> Share {
        if let Ok(mounts) = std::env::var("FLOTILLA_SHARE_CLIENTS") {
            return Share::on(mounts.split(':').take(clients.len()).map(Path::new).collect());
        }
        let folder = tempfile::tempdir().unwrap();
        let disk = Arc::new(Disk::new());
        let mounted = clients.into_iter().enumerate().map(|(number, client)| {
            let path = folder.path().join(format!("client{}", number + 1));
            ShareMount::at(&path, &disk, client).expect("mounting FUSE file systems (run the tests as root)")
        });
        let lines: Vec<_> = mounted.collect();
        Share { paths: lines.iter().map(|line| line.path().to_owned()).collect(), lines, _folder: folder }
    }

    /// Creates a temporary folder on existing mounts.
    fn on(mounts: Vec<&Path>) -> Share {
        let folder = tempfile::tempdir_in(mounts[0]).unwrap();
        let name = folder.path().file_name().unwrap();
        Share { paths: mounts.iter().map(|mount| mount.join(name)).collect(), lines: Vec::new(), _folder: folder }
    }

    /// Returns the path at which a node has mounted the share. Nodes are numbered from 1.
    fn path(&self, node: usize) -> PathBuf {
        self.paths[node - 1].clone()
    }

    async fn storage(&self, node: usize) -> Arc<dyn Storage> {
        LocalStorage::open("files", self.path(node), LocalOptions::default()).await.unwrap()
    }

    /// Opens the share as a storage through each mount, and writes the marker file that identifies the storage.
    async fn storages(&self) -> Vec<Arc<dyn Storage>> {
        let mut storages = Vec::new();
        for node in 1..=self.paths.len() {
            storages.push(self.storage(node).await);
        }
        let marker = Marker { storage_id: "storage".into(), cluster_id: "cluster".into() };
        storages[0].write_marker(&marker).await.unwrap();
        storages
    }
}

/// Returns the settings of a mount that caches names and attributes for the whole test. With `plain`, the mount rejects
/// `RENAME_EXCHANGE` and `RENAME_NOREPLACE`, as NFS does.
fn remembering(plain: bool) -> Client {
    Client { believes: FOR_LONG, plain, ..Client::default() }
}

/// Stores a file of `size` bytes with the same storage calls as an SFTP upload. If this replaces an older file and
/// frees that file's quota, returns the freed bytes.
async fn upload(root: &Arc<dyn Root>, path: &str, size: usize, epoch: u64) -> Option<u64> {
    let guard = NoGuard::shared();
    let staged = root.stage(path.as_bytes(), 0o644, epoch, &guard).await.unwrap();
    staged.write(0, vec![7; size].into(), &guard).await.unwrap();
    match staged.publish(flotilla_vfs::Durability::Close, &guard).await.unwrap() {
        Some(caught) => caught.measure_and_unlink(&guard).await.unwrap().map(|claim| claim.bytes),
        None => None,
    }
}
