//! The record of a move's copied files. It is stored in the new home, so that any node can resume the move (protocol
//! rule 15.3).

use std::collections::HashMap;
use std::time::UNIX_EPOCH;

use flotilla_model::Move;
use flotilla_vfs::{FileStat, GuardRef, OpenHow, VfsResult};
use parking_lot::Mutex;
use sha2::{Digest, Sha256};

use super::copy::CHUNK;
use super::home::{Home, MAX_FILES, TOO_MANY, unless_gone};
use crate::files::path::VPath;

/// The time for which a file must be unchanged before its copy is recorded as up to date. A second change within one
/// tick of the storage's clock would not show in its stat.
pub(super) const FRESH_SECONDS: u64 = 2;

/// A journal entry: the digest of a file's path and of the stats of its original and its copy. It no longer matches
/// once those stats change.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Entry([u8; 16]);

impl Entry {
    /// Returns a journal entry that marks a file as safe to remove as long as it is unchanged. The file is either a
    /// copy that the move created, or an original whose copy was verified.
    pub fn removable(path: &VPath, file: &FileStat) -> Entry {
        Entry::of(path, file, file)
    }
    pub fn of(path: &VPath, original: &FileStat, copy: &FileStat) -> Entry {
        let names =
            [original, copy].into_iter().flat_map(|stat| [stat.inode.inode, stat.inode.birth_ns as u64, stat.size]);
        let times =
            [original.mtime, original.ctime].into_iter().flat_map(|(seconds, nanos)| [seconds as u64, nanos.into()]);
        let digest = names.chain(times).fold(Sha256::new(), |digest, number| digest.chain_update(number.to_le_bytes()));
        Entry(*digest.chain_update(path.as_bytes()).finalize().first_chunk().expect("32 bytes"))
    }
}

/// Returns whether any later change to the file will show in its stat. That is never so for Tahoe's mutable files,
/// which report two links.
pub(super) fn shows_changes(original: &FileStat, home: &Home) -> bool {
    if home.root.objects().is_some() {
        return original.links == 1;
    }
    let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs().cast_signed();
    now.abs_diff(original.ctime.0) > FRESH_SECONDS
}

pub(super) struct Journal {
    pub path: VPath,
    entries: Mutex<Entries>,
}

#[derive(Default)]
struct Entries {
    /// All journal entries. The value is `true` if the current round of copying has used the entry.
    all: HashMap<Entry, bool>,
    is_unsaved: bool,
}

impl Journal {
    /// Returns the journal's path at the top of the new home. That home therefore cannot be the top of a Swift account,
    /// which holds only containers.
    pub fn path_of(row: &Move) -> VPath {
        VPath::root().join(format!(".flotilla-move-{}", row.number).as_bytes())
    }

    /// Returns the path of a second journal, in the old home. It lists the originals that the final round of copying
    /// verified, which may be removed later.
    pub fn originals_path(row: &Move) -> VPath {
        VPath::root().join(format!(".flotilla-moved-{}", row.number).as_bytes())
    }

    pub fn new(path: VPath) -> Journal {
        Journal { path, entries: Mutex::default() }
    }

    /// Saves the journal again after its file was removed.
    pub async fn restore(&self, home: &Home, guard: &GuardRef) -> VfsResult<()> {
        self.entries.lock().is_unsaved = true;
        self.save(home, guard).await
    }

    pub async fn load(path: VPath, home: &Home) -> VfsResult<Journal> {
        let mut all = HashMap::new();
        let how = OpenHow { read: true, ..OpenHow::default() };
        if let Some(file) = unless_gone(home.root.open(path.as_bytes(), how, &home.guard).await)? {
            for offset in (0..file.stat(&home.guard).await?.size).step_by(CHUNK).take(4 * MAX_FILES * 16 / CHUNK) {
                let chunk = file.read(offset, CHUNK, &home.guard).await?;
                all.extend(chunk.as_chunks().0.iter().map(|entry| (Entry(*entry), false)));
            }
        }
        Ok(Journal { path, entries: Mutex::new(Entries { all, is_unsaved: false }) })
    }

    pub fn visit(&self, entry: Entry) -> bool {
        self.entries.lock().all.get_mut(&entry).map(|is_met| *is_met = true).is_some()
    }

    pub fn add(&self, entry: Entry) -> VfsResult<()> {
        let mut entries = self.entries.lock();
        entries.all.insert(entry, true);
        entries.is_unsaved = true;
        if entries.all.len() > 4 * MAX_FILES { Err(TOO_MANY) } else { Ok(()) }
    }

    /// Ends a walk over the home, and drops the entries that the walk did not use.
    pub fn end_pass(&self) {
        self.entries.lock().all.retain(|_, is_met| std::mem::take(is_met));
    }

    pub async fn save(&self, home: &Home, guard: &GuardRef) -> VfsResult<()> {
        let bytes: bytes::Bytes = {
            let mut entries = self.entries.lock();
            if !std::mem::take(&mut entries.is_unsaved) {
                return Ok(());
            }
            entries.all.keys().flat_map(|entry| entry.0).collect()
        };
        home.store(&self.path, guard, |staged| async move {
            for offset in (0..bytes.len()).step_by(CHUNK) {
                staged.write(offset as u64, bytes.slice(offset..bytes.len().min(offset + CHUNK)), guard).await?;
            }
            Ok(())
        })
        .await
        .map(drop)
        .inspect_err(|_| self.entries.lock().is_unsaved = true)
    }
}
