//! Looks at a storage while clients change it: what was certainly there at one instant.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::check::quota::Sample;

/// A file as one walk saw it. Two walks that saw the same inode with the same change time saw the same file all along.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seen {
    size: u64,
    changed: (i64, i64),
    /// Inode numbers are reused at once.
    born: Option<SystemTime>,
    only_grows: bool,
    is_staged: bool,
}

/// Files by inode.
pub type Walk = BTreeMap<u64, Seen>;

/// Where an account's files lie: the published ones and its staging folders.
pub struct Account {
    pub root: PathBuf,
    pub staging: PathBuf,
    /// What is staged only grows: nobody holds a file open in place that is replaced or removed, and makes it shorter there.
    pub staged_grow: bool,
}

impl Account {
    /// Finds the staging folder by a file of a size that nothing else has, while its upload is under way.
    pub fn find(storage: &Path, root: PathBuf, size: u64) -> Option<Account> {
        let accounts = std::fs::read_dir(storage.join(".flotilla")).ok()?;
        accounts.flatten().map(|entry| entry.path()).find_map(|staging| {
            let mut found = BTreeMap::new();
            walk(&staging, true, &mut found);
            let here = found.values().any(|seen| seen.size == size);
            here.then(|| Account { root: root.clone(), staging, staged_grow: true })
        })
    }

    /// A lower bound of what was stored at the instant between two walks: files that both saw. Where staged files only grow, their
    /// earlier size counts; one that may have shrunk and grown counts only if it did not change.
    pub fn sample(&self, now_ns: impl Fn() -> u64) -> Sample {
        let first = self.walk();
        self.since(&first, now_ns())
    }

    /// What was there at a walk and still is: a lower bound of what was stored at `at_ns`, an instant after that walk.
    pub fn since(&self, first: &Walk, at_ns: u64) -> Sample {
        Account::both(first, &self.walk(), at_ns)
    }

    /// What two walks both saw.
    pub fn both(first: &Walk, second: &Walk, at_ns: u64) -> Sample {
        let mut sample = Sample { at_ns, ..Sample::default() };
        for (inode, before) in first {
            if let Some(after) = second.get(inode).filter(|after| after.born == before.born) {
                let same = before.changed == after.changed;
                let bytes = if same || before.only_grows { before.size.min(after.size) } else { 0 };
                (sample.bytes, sample.files) = (sample.bytes + bytes, sample.files + 1);
                if before.is_staged || after.is_staged {
                    sample.staged = (sample.staged.0 + bytes, sample.staged.1 + 1);
                }
            }
        }
        sample
    }

    /// Bytes and files, when nothing changes.
    pub fn stored(&self) -> (u64, u64) {
        let files = self.walk();
        (files.values().map(|seen| seen.size).sum(), files.len() as u64)
    }

    pub fn walk(&self) -> Walk {
        let mut found = BTreeMap::new();
        // Staging first: what is published meanwhile is seen twice under one inode, not missed.
        walk(&self.staging, self.staged_grow, &mut found);
        found.values_mut().for_each(|seen| seen.is_staged = true);
        walk(&self.root, false, &mut found);
        found
    }
}

/// Files that vanish during the walk are not there.
fn walk(folder: &Path, only_grows: bool, found: &mut BTreeMap<u64, Seen>) {
    let Ok(entries) = std::fs::read_dir(folder) else { return };
    for entry in entries.flatten() {
        let Ok(meta) = entry.path().symlink_metadata() else { continue };
        if meta.is_dir() {
            walk(&entry.path(), only_grows, found);
        } else {
            let seen = Seen {
                size: meta.size(),
                changed: (meta.ctime(), meta.ctime_nsec()),
                born: meta.created().ok(),
                only_grows,
                is_staged: false,
            };
            found.entry(meta.ino()).or_insert(seen);
        }
    }
}
