//! W5's files that grow in place.
//!
//! Each is created with EXCL and written in parts, with a sync after each. When a session is lost, the next one resumes
//! at the last synced byte. Data with an acknowledged sync or close must survive every fault.

use std::time::Duration;

use anyhow::{Context, Result};
use parking_lot::{Mutex, MutexGuard};
use rand::RngExt;
use rand::rngs::StdRng;
use russh_sftp::client::error::Error;
use russh_sftp::protocol::{FileAttributes, OpenFlags, SftpHandle, StatusCode};
use serde_json::json;
use tokio::time::timeout;

use super::{STEP, World};
use crate::client::Sftp;
use crate::content::{GrowthProgress, content};
use crate::workload::ssh;

/// The maximum number of unfinished files.
const MAX_UNFINISHED: usize = 4;
const PART: usize = 48_000;

/// A file that grows to `size` bytes.
#[derive(Clone, Debug)]
struct File {
    id: u64,
    size: usize,
    synced: usize,
    /// Whether a session created the file and abandoned it unsynced.
    left: bool,
}

impl File {
    /// Returns the folder that holds only this file. If files shared a folder, syncing another upload would also make
    /// this file's directory entry durable.
    fn folder(&self) -> String {
        format!("/grown-{}", self.id)
    }
    fn path(&self) -> String {
        format!("{}/file", self.folder())
    }
}

/// The unfinished files that the clients share. One client at a time works on each.
#[derive(Default)]
pub(super) struct Files {
    unfinished: Mutex<Vec<File>>,
}

impl Files {
    fn lock(&self) -> MutexGuard<'_, Vec<File>> {
        self.unfinished.lock()
    }

    fn take(&self, random: &mut StdRng, id: u64) -> File {
        let mut unfinished = self.lock();
        if unfinished.len() < MAX_UNFINISHED && random.random_ratio(1, 3) || unfinished.is_empty() {
            return File { id, size: random.random_range(1..400_000), synced: 0, left: false };
        }
        let at = random.random_range(0..unfinished.len());
        unfinished.swap_remove(at)
    }
}

/// A client that writes files over one SFTP session. `process` and `node` label its operations in the history.
pub(super) struct Writer<'a> {
    pub world: &'a World,
    pub process: u64,
    pub session: &'a Sftp,
    pub node: usize,
}

impl Writer<'_> {
    /// Extends or starts a file. Returns whether the session should continue.
    pub async fn grow(&self, files: &Files, random: &mut StdRng, id: u64) -> bool {
        let mut file = files.take(random, id);
        let parts = random.random_range(1..5);
        // Sometimes abandon a new file unsynced, so that the next session is the first to sync it.
        let leaves = file.synced == 0 && !file.left && random.random_ratio(1, 3);
        let grown = timeout(STEP, async {
            if leaves {
                self.leave_behind(&file).await.map(|()| false)
            } else {
                self.write(&mut file, parts).await.map(|()| true)
            }
        });
        let grown = grown.await;
        if file.left && file.synced > 0 {
            // Give a power cut time to strike before anything else syncs a folder.
            self.world.pause(Duration::from_millis(random.random_range(0..600))).await;
        }
        file.left = leaves;
        if file.synced < file.size {
            files.lock().push(file);
        }
        matches!(grown, Ok(Ok(true)))
    }

    /// Writes the first chunk of `file`, and abandons the file without syncing or closing it.
    async fn leave_behind(&self, file: &File) -> Result<(), Error> {
        let handle = self.open(file).await?;
        let whole = content(file.id, file.size);
        self.session.raw.write(&handle, 0, whole[..PART.min(file.size)].to_vec()).await.map(drop)
    }

    async fn write(&self, file: &mut File, parts: usize) -> Result<(), Error> {
        let handle = self.open(file).await?;
        let whole = content(file.id, file.size);
        let mut written = file.synced;
        for part in whole[file.synced..].chunks(PART).take(parts) {
            self.session.raw.write(&handle, written as u64, part.to_vec()).await?;
            written += part.len();
            if written < file.size {
                let open = self.begin("fsync", file, written);
                let synced = self.session.raw.fsync(&handle).await;
                ended(open, &synced);
                synced?;
                file.synced = written;
            }
        }
        let open = self.begin("close", file, written);
        let closed = self.session.raw.close(handle).await;
        ended(open, &closed);
        closed?;
        file.synced = written;
        Ok(())
    }

    /// Opens the file for writing. If it is missing and was never synced, creates it. Such a file may or may not exist,
    /// because an earlier session may have created it and a power cut may have removed it.
    async fn open(&self, file: &File) -> Result<SftpHandle, Error> {
        let open = async |flags| self.session.raw.open(file.path(), flags, FileAttributes::empty()).await;
        match open(OpenFlags::WRITE).await {
            Err(Error::Status(status)) if status.status_code == StatusCode::NoSuchFile && file.synced == 0 => {
                // The folder may already exist.
                let _ = self.session.raw.mkdir(file.folder(), FileAttributes::empty()).await;
                Ok(open(OpenFlags::WRITE | OpenFlags::CREATE | OpenFlags::EXCLUDE).await?.handle)
            }
            opened => Ok(opened?.handle),
        }
    }

    fn begin(&self, how: &str, file: &File, upto: usize) -> crate::history::OpenOperation {
        let (path, node) = (file.path(), self.node);
        let asked =
            json!({"path": path, "content": file.id, "size": file.size, "upto": upto, "how": how, "node": node});
        self.world.recorder.invoke(self.process, "W5.sync", asked)
    }

    /// Reads a file and records how much of it is intact.
    pub async fn look(&self, path: &str, id: u64, size: usize) -> Result<()> {
        let asked = json!({"path": path, "content": id, "size": size, "node": self.node});
        let open = self.world.recorder.invoke(self.process, "W5.look", asked);
        match ssh::read(self.session, path, STEP).await {
            Ok(seen) => _ = open.ok(json!(GrowthProgress::of(seen.as_deref(), id, size))),
            Err(text) => {
                open.fail(text.clone());
                anyhow::bail!(text)
            }
        }
        Ok(())
    }
}

fn ended<A>(open: crate::history::OpenOperation, answer: &Result<A, Error>) {
    match answer {
        Ok(_) => open.ok(json!(null)),
        Err(error) => open.info(error.to_string()),
    };
}

/// Reads back the files that clients synced during the run, and records how much of each is intact.
///
/// One call reads only a share of the files, selected by `writer.node`. Call it once per node to cover them all.
pub(super) async fn read_all(writer: &Writer<'_>) -> Result<()> {
    let records = writer.world.recorder.records();
    let mut files = std::collections::BTreeMap::new();
    for record in records.iter().filter(|record| record.f == "W5.sync" && record.process != 0) {
        if let (Some(id), Some(size)) = (record.value["content"].as_u64(), record.value["size"].as_u64()) {
            files.insert(id, size as usize);
        }
    }
    for (id, size) in files.into_iter().skip(writer.node - 1).step_by(writer.world.fleet.size()) {
        let path = File { id, size, synced: 0, left: false }.path();
        writer.look(&path, id, size).await.with_context(|| format!("{path} through node {}", writer.node))?;
    }
    Ok(())
}
