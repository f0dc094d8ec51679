//! Snapshot files, of which at most one is current. Each is written under a temporary name, synced and renamed. They
//! are streamed, never held in memory as bytes.

mod file;
mod state_bytes;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use flotilla_cluster::EventArchive;
use flotilla_model::State;
use openraft::storage::RaftSnapshotBuilder;

use crate::blocking;
use crate::folder::sync_dir;
use crate::types::{Snapshot, SnapshotMeta, TypeConfig};

const SUFFIX: &str = ".fls";

/// A snapshot file. Its content is checked when it is read.
#[derive(Clone, Debug)]
pub struct SnapshotFile {
    pub path: PathBuf,
    /// Deletes the temporary file of a snapshot received from a peer, complete or not, when the last clone is dropped.
    /// `None` for a local snapshot.
    _received: Option<Arc<TempFileGuard>>,
}

#[derive(Debug)]
struct TempFileGuard(PathBuf);

impl Drop for TempFileGuard {
    fn drop(&mut self) {
        // An installed snapshot has been renamed, so the file may be missing.
        match fs::remove_file(&self.0) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                tracing::warn!(path = %self.0.display(), %error, "a received snapshot stays in the folder until the next start");
            }
            _ => {}
        }
    }
}

impl SnapshotFile {
    fn stored(path: PathBuf) -> Self {
        SnapshotFile { path, _received: None }
    }

    /// Checks that the file is complete and matches `meta`. Installing a bad file would stop openraft.
    pub async fn check(&self, meta: &SnapshotMeta) -> io::Result<()> {
        let (path, meta) = (self.path.clone(), meta.clone());
        blocking::run(move || file::check(&path, &meta)).await
    }

    /// Returns the temporary file for an incoming snapshot.
    pub fn receiving(dir: &Path, number: u64) -> Self {
        let path = dir.join(format!("receiving-{number}"));
        SnapshotFile { path: path.clone(), _received: Some(Arc::new(TempFileGuard(path))) }
    }
}

type CurrentSnapshot = Arc<Mutex<Option<(SnapshotMeta, PathBuf)>>>;

/// The snapshot folder and its current snapshot.
pub struct Snapshots {
    dir: PathBuf,
    current: CurrentSnapshot,
}

pub struct SnapshotBuilder {
    dir: PathBuf,
    current: CurrentSnapshot,
    meta: SnapshotMeta,
    state: State,
    archive: Option<Arc<dyn EventArchive>>,
}

impl Snapshots {
    /// Finds the newest complete snapshot, and removes all other files.
    pub fn open(dir: &Path) -> io::Result<Self> {
        fs::create_dir_all(dir)?;
        let mut newest: Option<(u64, PathBuf)> = None;
        for found in fs::read_dir(dir)? {
            let path = found?.path();
            match index_of(&path) {
                Some(index) if newest.as_ref().is_none_or(|(best, _)| index > *best) => {
                    if let Some((_, old)) = newest.replace((index, path)) {
                        fs::remove_file(old)?;
                    }
                }
                _ => fs::remove_file(path)?,
            }
        }
        let current = match newest {
            Some((_, path)) => Some((file::read_meta(&path)?, path)),
            None => None,
        };
        Ok(Snapshots { dir: dir.to_owned(), current: Arc::new(Mutex::new(current)) })
    }

    pub fn builder(&self, meta: SnapshotMeta, state: State, archive: Option<Arc<dyn EventArchive>>) -> SnapshotBuilder {
        SnapshotBuilder { dir: self.dir.clone(), current: Arc::clone(&self.current), meta, state, archive }
    }

    /// Loads a received or current snapshot file, and makes it the current one.
    pub async fn install(&self, snapshot: SnapshotFile) -> io::Result<(SnapshotMeta, State)> {
        let (dir, current) = (self.dir.clone(), Arc::clone(&self.current));
        blocking::run(move || {
            let (meta, state) = file::read(&snapshot.path)?;
            publish(&dir, &current, &meta, &snapshot.path)?;
            Ok((meta, state))
        })
        .await
    }

    pub fn current(&self) -> io::Result<Option<Snapshot>> {
        let current = lock(&self.current).clone();
        Ok(current.map(|(meta, path)| Snapshot { meta, snapshot: SnapshotFile::stored(path) }))
    }
}

/// Writes a snapshot into a folder that has none.
pub fn write_first(dir: &Path, meta: &SnapshotMeta, state: &State) -> io::Result<()> {
    let index = meta.last_log_id.map_or(0, |id| id.index);
    let temporary = dir.join(format!("building-{index}"));
    file::write(&temporary, meta, state)?;
    publish(dir, &CurrentSnapshot::default(), meta, &temporary)
}

fn lock(current: &CurrentSnapshot) -> std::sync::MutexGuard<'_, Option<(SnapshotMeta, PathBuf)>> {
    current.lock().expect("no panic while the current snapshot is locked")
}

fn index_of(path: &Path) -> Option<u64> {
    path.file_name()?.to_str()?.strip_suffix(SUFFIX)?.parse().ok()
}

/// Gives a synced snapshot file its final name. Of this snapshot and the current one, the newer is kept and the older
/// is deleted.
///
/// No IO happens under the lock, because openraft reads the current snapshot on a thread that must not block.
fn publish(dir: &Path, current: &CurrentSnapshot, meta: &SnapshotMeta, from: &Path) -> io::Result<()> {
    let index = meta.last_log_id.map_or(0, |id| id.index);
    let path = dir.join(format!("{index:020}{SUFFIX}"));
    if from != path {
        fs::rename(from, &path)?;
        sync_dir(dir)?;
    }
    let left = choose(&mut lock(current), meta, &path);
    match left.map(fs::remove_file) {
        // `NotFound` means that a concurrent call has already removed the file.
        Some(Err(error)) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Makes `path` the current snapshot, unless the snapshot in `slot` is newer. Returns the path of the superseded
/// snapshot, which the caller must delete.
fn choose(slot: &mut Option<(SnapshotMeta, PathBuf)>, meta: &SnapshotMeta, path: &Path) -> Option<PathBuf> {
    if slot.as_ref().is_some_and(|(old, _)| old.last_log_id > meta.last_log_id) {
        return Some(path.to_owned());
    }
    slot.replace((meta.clone(), path.to_owned())).map(|(_, old)| old).filter(|old| old != path)
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        // A restart no longer replays the entries that a snapshot covers, so their events must be on disk first. If the
        // archive is failing, it fetches them from a peer later (protocol rule 12.7).
        if let Some(archive) = &self.archive {
            archive.sync().await;
        }
        let (dir, meta, state) = (self.dir.clone(), self.meta.clone(), self.state.clone());
        let current = Arc::clone(&self.current);
        blocking::run(move || {
            let index = meta.last_log_id.map_or(0, |id| id.index);
            let temporary = dir.join(format!("building-{index}"));
            let began = std::time::Instant::now();
            file::write(&temporary, &meta, &state)?;
            publish(&dir, &current, &meta, &temporary)?;
            let (ms, users) = (began.elapsed().as_millis() as u64, state.user_count());
            tracing::info!(event = "snapshot_written", index, users, ms, "a snapshot is written");
            metrics::counter!("flotilla_raft_snapshots_total").increment(1);
            let path = dir.join(format!("{index:020}{SUFFIX}"));
            Ok(Snapshot { meta, snapshot: SnapshotFile::stored(path) })
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;
    use std::time::Duration;

    use super::*;
    use crate::types::LogId;

    /// While a snapshot installation waits for a lock, other tasks on the same async thread must keep running.
    /// Consensus has only two such threads.
    #[tokio::test]
    async fn the_thread_that_installs_a_snapshot_goes_on_while_its_file_gets_its_place() {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let snapshots = Snapshots::open(dir.path()).expect("an empty folder");
        let received = dir.path().join("receiving-0");
        file::write(&received, &SnapshotMeta::default(), &State::default()).expect("a snapshot");
        let ((locks, locked), (release, released)) = (channel(), channel());
        let current = Arc::clone(&snapshots.current);
        let holder = std::thread::spawn(move || {
            let _slot = lock(&current);
            locks.send(()).expect("the test waits");
            released.recv_timeout(Duration::from_secs(5)).is_ok()
        });
        locked.recv().expect("it is locked");
        let goes_on = async {
            while received.exists() {
                tokio::task::yield_now().await;
            }
            let _ = release.send(());
        };
        let (installed, ()) = tokio::join!(snapshots.install(SnapshotFile::stored(received.clone())), goes_on);
        installed.expect("it is whole");
        assert!(holder.join().expect("no panic"), "nothing else went on meanwhile");
    }

    /// A received snapshot and a newer local one are published concurrently, and both may delete the same old file.
    /// Both must succeed, and one file must remain.
    #[test]
    fn snapshots_that_get_their_places_at_once_do_not_fail_over_each_others_files() {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let meta = |index| SnapshotMeta { last_log_id: Some(LogId::new_term_index(1, index)), ..Default::default() };
        let current = CurrentSnapshot::default();
        for round in 1..200 {
            let (older, newer) = (round * 2, round * 2 + 1);
            let put = |index: u64, from: &str| {
                let from = dir.path().join(from);
                fs::write(&from, b"a snapshot")?;
                publish(dir.path(), &current, &meta(index), &from)
            };
            put(older, "first").expect("it is alone");
            std::thread::scope(|scope| {
                let again = scope.spawn(|| put(older, "received"));
                put(newer, "built").expect("the newer one gets its place");
                again.join().expect("no panic").expect("the older one is left over");
            });
            assert_eq!(fs::read_dir(dir.path()).expect("it is there").count(), 1);
        }
    }
}
