//! A simulated folder with names, inodes and hard links. Inode numbers are reused immediately.

use std::collections::BTreeMap;

/// The way in which the file system replaces a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Storage {
    /// The new file and the old file swap names atomically.
    Exchanges,
    /// The old file gets a second hard link in the staging folder. The new file is then renamed over the old one.
    Links,
    /// Like `Links`, but attribute caching hides the links that the other node has created.
    LinksSeenLate,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct File {
    pub size: i64,
    /// The inode number. It identifies the file only together with `birth`.
    pub inode: u64,
    pub birth: i64,
    /// The number of links that clients can see.
    pub names: u8,
    /// The number of links to this file in each node's staging folder.
    pub staged: [u8; 2],
    /// For each node, the number of this file's links in its staging folder that were created by `link` rather than by
    /// `rename`.
    pub linked: [u8; 2],
}

/// The simulated folder. Files are keyed by an id that is never reused.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Disk {
    pub files: BTreeMap<u64, File>,
    pub names: BTreeMap<u8, u64>,
    next: u64,
}

impl Disk {
    pub fn stored(&self) -> i64 {
        self.files.values().map(|file| file.size).sum()
    }

    /// Creates a file in a node's staging folder, with the smallest free inode number.
    pub fn stage(&mut self, node: usize, size: i64) -> u64 {
        self.next += 1;
        let inode = (1..).find(|inode| self.files.values().all(|file| file.inode != *inode)).expect("a free number");
        let mut staged = [0; 2];
        staged[node] = 1;
        self.files.insert(self.next, File { size, inode, birth: self.next as i64, names: 0, staged, linked: [0; 2] });
        self.next
    }

    pub fn link_name(&mut self, name: u8, file: u64) {
        self.names.insert(name, file);
        self.change(file, |file| file.names += 1);
    }

    pub fn at(&self, name: u8) -> Option<u64> {
        self.names.get(&name).copied()
    }

    /// Moves the file at `name` into staging.
    pub fn capture(&mut self, node: usize, name: u8) -> Option<u64> {
        let file = self.names.remove(&name)?;
        self.change(file, |file| {
            file.names -= 1;
            file.staged[node] += 1;
        });
        Some(file)
    }

    /// Exchanges a staged file with the file at `name`, or moves it there if the name is free.
    pub fn exchange(&mut self, node: usize, name: u8, file: u64) -> Option<u64> {
        let captured = self.capture(node, name);
        self.names.insert(name, file);
        self.change(file, |file| {
            file.names += 1;
            file.staged[node] -= 1;
        });
        captured
    }

    pub fn link_into_staging(&mut self, node: usize, name: u8) -> Option<u64> {
        let file = self.at(name)?;
        self.change(file, |file| {
            file.staged[node] += 1;
            file.linked[node] += 1;
        });
        Some(file)
    }

    /// Renames a staged file over `name`. Any previous file loses that link.
    pub fn rename_over(&mut self, node: usize, name: u8, file: u64) {
        if let Some(old) = self.names.insert(name, file) {
            self.change(old, |old| old.names -= 1);
        }
        self.change(file, |file| {
            file.names += 1;
            file.staged[node] -= 1;
        });
    }

    pub fn unlink_staged(&mut self, node: usize, file: u64) {
        self.change(file, |file| {
            file.staged[node] -= 1;
            file.linked[node] = file.linked[node].min(file.staged[node]);
        });
    }

    /// Returns the link count that `node` sees.
    pub fn links(&self, storage: Storage, node: usize, file: u64) -> u8 {
        let Some(file) = self.files.get(&file) else { return 0 };
        let unseen = if storage == Storage::LinksSeenLate { file.linked[1 - node] } else { 0 };
        let others = file.staged[1 - node] - unseen;
        file.names + file.staged[node] + others
    }

    fn change(&mut self, file: u64, change: impl FnOnce(&mut File)) {
        let Some(row) = self.files.get_mut(&file) else { return };
        change(row);
        if row.names == 0 && row.staged == [0; 2] {
            self.files.remove(&file);
        }
    }
}
