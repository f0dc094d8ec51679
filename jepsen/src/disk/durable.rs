//! The durable state of a simulated disk: the journal of name changes, synced contents, and the effect of a power cut.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::time::{Duration, SystemTime};

use rand::RngExt;
use rand::rngs::StdRng;

use super::{Body, DataLoss, DiskResult, Entries, Error, Ino, Node, PAGE, ROOT};

/// A change of a folder.
#[derive(Clone, Debug)]
pub(super) enum Change {
    Put { folder: Ino, name: OsString, ino: Ino },
    Take { folder: Ino, name: OsString },
    Move { from: (Ino, OsString), to: (Ino, OsString), swap: bool },
}

#[derive(Default)]
pub(super) struct Inner {
    pub(super) nodes: BTreeMap<Ino, Node>,
    pub(super) last: Ino,
    /// The durable entries of each folder.
    pub(super) durable: BTreeMap<Ino, Entries>,
    /// The link count of each inode.
    pub(super) links: BTreeMap<Ino, u32>,
    pub(super) journal: Vec<Change>,
    /// The number of upcoming syncs that will fail.
    pub(super) failing: u32,
    /// The length of the only files whose syncs count for that.
    pub(super) failing_length: Option<usize>,
    /// The kernel's reference count of each inode.
    pub(super) held: BTreeMap<Ino, u64>,
    pub(super) slow: Duration,
    pub(super) full: bool,
    pub(super) syncs: u64,
}

impl Change {
    /// Returns whether this change creates a directory entry for `ino`. The inode must then not be freed, because a
    /// power cut may bring that entry back.
    pub(super) fn names(&self, ino: Ino) -> bool {
        matches!(self, Change::Put { ino: put, .. } if *put == ino)
    }

    /// Returns the directory entries that this change adds or removes, as pairs of folder inode and file name.
    fn places(&self) -> Vec<(Ino, &OsStr)> {
        match self {
            Change::Put { folder, name, .. } | Change::Take { folder, name } => vec![(*folder, name)],
            Change::Move { from, to, .. } => vec![(from.0, &from.1), (to.0, &to.1)],
        }
    }

    fn apply(&self, folders: &mut impl Folders) {
        match self {
            Change::Put { folder, name, ino } => {
                if let Some(entries) = folders.entries(*folder) {
                    entries.insert(name.clone(), *ino);
                }
            }
            Change::Take { folder, name } => {
                if let Some(entries) = folders.entries(*folder) {
                    entries.remove(name);
                }
            }
            Change::Move { from, to, swap } => {
                let Some(moved) = folders.entries(from.0).and_then(|entries| entries.remove(&from.1)) else { return };
                let replaced = folders.entries(to.0).and_then(|entries| entries.insert(to.1.clone(), moved));
                if let (true, Some(other), Some(entries)) = (*swap, replaced, folders.entries(from.0)) {
                    entries.insert(from.1.clone(), other);
                }
            }
        }
    }
}

/// A set of folders to which a [`Change`] can be applied. The disk has two such sets: the folders that readers see now,
/// and the folders that would survive a power cut.
trait Folders {
    fn entries(&mut self, folder: Ino) -> Option<&mut Entries>;
}

impl Folders for BTreeMap<Ino, Entries> {
    fn entries(&mut self, folder: Ino) -> Option<&mut Entries> {
        self.get_mut(&folder)
    }
}

impl Folders for BTreeMap<Ino, Node> {
    fn entries(&mut self, folder: Ino) -> Option<&mut Entries> {
        let node = self.get_mut(&folder)?;
        node.changed = SystemTime::now();
        match &mut node.body {
            Body::Folder(entries) => Some(entries),
            _ => None,
        }
    }
}

impl Inner {
    /// Simulates a power cut and restart.
    pub(super) fn cut(&mut self, random: &mut StdRng) -> DataLoss {
        let mut lost = DataLoss::default();
        let kept = random.random_range(0..=self.journal.len());
        lost.names = (self.journal.len() - kept) as u64;
        self.commit(kept);
        self.journal.clear();
        for node in self.nodes.values_mut() {
            if let Body::File { bytes, synced, dirty } = &mut node.body {
                lost.pages += forget(bytes, synced, std::mem::take(dirty), random);
            }
        }
        self.read_folders_anew();
        self.failing = 0;
        lost
    }

    pub(super) fn node(&self, ino: Ino) -> DiskResult<&Node> {
        self.nodes.get(&ino).ok_or(Error::Missing)
    }
    pub(super) fn node_mut(&mut self, ino: Ino) -> DiskResult<&mut Node> {
        self.nodes.get_mut(&ino).ok_or(Error::Missing)
    }
    pub(super) fn folder(&self, ino: Ino) -> DiskResult<&Entries> {
        match &self.node(ino)?.body {
            Body::Folder(entries) => Ok(entries),
            _ => Err(Error::NotFolder),
        }
    }

    /// Applies a change to the folder entries that readers see, and appends it to the journal of unsynced changes.
    pub(super) fn change(&mut self, change: Change) -> DiskResult<()> {
        match &change {
            Change::Put { ino, .. } => *self.links.entry(*ino).or_default() += 1,
            Change::Take { folder, name } => self.unlinked(*folder, name),
            Change::Move { to, swap: false, .. } => self.unlinked(to.0, &to.1),
            Change::Move { .. } => {}
        }
        change.apply(&mut self.nodes);
        self.journal.push(change);
        Ok(())
    }

    /// Decrements the link count of an entry that is about to be removed or replaced.
    fn unlinked(&mut self, folder: Ino, name: &OsStr) {
        let ino = self.folder(folder).ok().and_then(|entries| entries.get(name)).copied();
        if let Some(links) = ino.and_then(|ino| self.links.get_mut(&ino)) {
            *links -= 1;
        }
    }

    /// Makes a folder's changes durable with their dependencies: earlier changes to the same names, and the creation of
    /// the folders involved.
    pub(super) fn commit_folder(&mut self, synced: Ino) {
        let (mut folders, mut places) = (BTreeSet::from([synced]), BTreeSet::new());
        let mut needed = vec![false; self.journal.len()];
        for (needed, change) in needed.iter_mut().zip(&self.journal).rev() {
            let own = change.places();
            *needed = own.iter().any(|place| place.0 == synced || places.contains(place))
                || folders.iter().any(|folder| change.names(*folder));
            if *needed {
                folders.extend(own.iter().map(|place| place.0));
                places.extend(own);
            }
        }
        let mut needed = needed.into_iter();
        let (durable, rest) = std::mem::take(&mut self.journal).into_iter().partition(|_| needed.next() == Some(true));
        self.journal = durable;
        self.commit(self.journal.len());
        self.journal = rest;
    }

    /// Makes the first `changes` entries of the journal durable.
    pub(super) fn commit(&mut self, changes: usize) {
        for change in self.journal.drain(..changes) {
            change.apply(&mut self.durable);
        }
    }

    pub(super) fn sync_file(&mut self, ino: Ino) {
        let Some(Node { body: Body::File { bytes, synced, dirty }, .. }) = self.nodes.get_mut(&ino) else { return };
        synced.resize(bytes.len(), 0);
        for page in std::mem::take(dirty) {
            let (from, to) = (page * PAGE, ((page + 1) * PAGE).min(bytes.len()));
            if from < to {
                synced[from..to].copy_from_slice(&bytes[from..to]);
            }
        }
    }

    /// Resets all folders to their durable state, and drops unreachable inodes.
    fn read_folders_anew(&mut self) {
        let (mut named, mut next) = (BTreeSet::from([ROOT]), vec![ROOT]);
        while let Some(folder) = next.pop() {
            for ino in self.durable.get(&folder).into_iter().flat_map(BTreeMap::values) {
                if named.insert(*ino) && self.durable.contains_key(ino) {
                    next.push(*ino);
                }
            }
        }
        self.nodes.retain(|ino, _| named.contains(ino));
        self.durable.retain(|ino, _| named.contains(ino));
        self.links.clear();
        for ino in self.durable.values().flat_map(BTreeMap::values) {
            *self.links.entry(*ino).or_default() += 1;
        }
        for (ino, entries) in &self.durable {
            if let Some(node) = self.nodes.get_mut(ino) {
                node.body = Body::Folder(entries.clone());
            }
        }
    }
}

/// Applies a power cut to a file. The new size and each dirty page survive at random. Returns the number of lost pages.
fn forget(bytes: &mut Vec<u8>, synced: &mut Vec<u8>, dirty: BTreeSet<usize>, random: &mut StdRng) -> u64 {
    let mut left = synced.clone();
    if left.len() != bytes.len() && random.random_bool(0.5) {
        left.resize(bytes.len(), 0);
    }
    let mut lost = 0;
    for page in dirty {
        let (from, to) = (page * PAGE, ((page + 1) * PAGE).min(left.len()).min(bytes.len()));
        if from < to && random.random_bool(0.5) {
            left[from..to].copy_from_slice(&bytes[from..to]);
        } else {
            lost += 1;
        }
    }
    synced.clone_from(&left);
    *bytes = left;
    lost
}
