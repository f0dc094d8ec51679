//! Samples a storage while clients change it, to find files that certainly existed at one instant.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::check::quota::Sample;

/// A file's metadata in one walk. If two walks find the same inode and change time, the file did not change in between.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SampledFile {
    size: u64,
    changed: (i64, i64),
    /// The creation time, which is needed because inode numbers are reused at once.
    born: Option<SystemTime>,
    only_grows: bool,
    is_staged: bool,
}

/// The files that one directory walk found, by inode number.
pub type Walk = BTreeMap<u64, SampledFile>;

/// The folders that count against one quota: the user's home, and the staging folder for temporary files.
pub struct Account {
    pub root: PathBuf,
    pub staging: PathBuf,
    /// Whether the temporary files in `staging` never shrink.
    ///
    /// The server also moves deleted and replaced files into that folder. So this is false if a client may truncate
    /// such a file through a handle that is still open.
    pub staged_grow: bool,
}

impl Account {
    /// Finds a user's folder for temporary files, by searching `storage` for an unfinished upload of exactly `size`
    /// bytes. That size must be unique. `root` is the user's home.
    pub fn find(storage: &Path, root: PathBuf, size: u64) -> Option<Account> {
        let accounts = std::fs::read_dir(storage.join(".flotilla")).ok()?;
        accounts.flatten().map(|entry| entry.path()).find_map(|staging| {
            let mut found = BTreeMap::new();
            walk(&staging, true, &mut found);
            let here = found.values().any(|seen| seen.size == size);
            here.then(|| Account { root: root.clone(), staging, staged_grow: true })
        })
    }

    /// Lists the user's files twice, and returns a lower bound on the data stored between the two listings.
    ///
    /// A file that only grows counts with its earlier size. Any other file's size counts only if the file did not
    /// change.
    pub fn sample(&self, now_ns: impl Fn() -> u64) -> Sample {
        let first = self.walk();
        self.since(&first, now_ns())
    }

    /// Lists the user's files, and compares them with the earlier listing `first`. Returns a lower bound on the data
    /// stored at the time `at_ns`, which must lie between the two listings.
    pub fn since(&self, first: &Walk, at_ns: u64) -> Sample {
        Account::both(first, &self.walk(), at_ns)
    }

    /// Returns the number and total size of the files that both directory walks found. These files certainly existed
    /// between the two walks.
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

    /// Returns the stored bytes and files. The account must be idle.
    pub fn stored(&self) -> (u64, u64) {
        let files = self.walk();
        (files.values().map(|seen| seen.size).sum(), files.len() as u64)
    }

    pub fn walk(&self) -> Walk {
        let mut found = BTreeMap::new();
        // Walk staging first, so that a file published meanwhile is seen twice under one inode instead of missed.
        walk(&self.staging, self.staged_grow, &mut found);
        found.values_mut().for_each(|seen| seen.is_staged = true);
        walk(&self.root, false, &mut found);
        found
    }
}

/// Adds the files under `folder` to `found`, skipping any that vanish meanwhile.
fn walk(folder: &Path, only_grows: bool, found: &mut BTreeMap<u64, SampledFile>) {
    let Ok(entries) = std::fs::read_dir(folder) else { return };
    for entry in entries.flatten() {
        let Ok(meta) = entry.path().symlink_metadata() else { continue };
        if meta.is_dir() {
            walk(&entry.path(), only_grows, found);
        } else {
            let seen = SampledFile {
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
