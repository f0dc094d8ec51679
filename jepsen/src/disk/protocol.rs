//! How Linux's NFS and SMB clients treat open files, and the links that a file server forbids.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};

use super::{Body, Disk, DiskResult, Error, Ino, ROOT};

/// The protocol that a mount imitates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Protocol {
    /// Open files behave as on a local disk.
    #[default]
    Posix,
    /// A name that is open on this mount becomes `.nfsXXXX` when it is removed or replaced. A file without a name is
    /// stale. Another user's file cannot be linked.
    Nfs,
    /// A rename over a name that is open on this mount unlinks that name, and then fails.
    Smb,
}

impl Protocol {
    pub(super) fn check_not_stale(self, disk: &Disk, ino: Ino) -> DiskResult<()> {
        if self == Protocol::Posix || ino == ROOT || disk.stat(ino)?.links > 0 {
            return Ok(());
        }

        match (self, disk.get(ino)?.body) {
            (Protocol::Nfs, _) => Err(Error::Stale),
            // SMB names a folder by its path in each request.
            (_, Body::Folder(_)) => Err(Error::Missing),
            _ => Ok(()),
        }
    }

    /// Imitates `fs.protected_hardlinks` on a server that squashes root.
    pub(super) fn check_link(self, disk: &Disk, ino: Ino, uid: u32) -> DiskResult<()> {
        self.check_not_stale(disk, ino)?;

        let is_forbidden = self == Protocol::Nfs && disk.stat(ino)?.owner.0 != uid;
        if is_forbidden { Err(Error::Forbidden) } else { Ok(()) }
    }
}

/// A folder and a name in it.
type Place<'a> = (Ino, &'a OsStr);

#[derive(Clone, PartialEq, Eq)]
struct Name {
    folder: Ino,
    name: OsString,
    ino: Ino,
    /// Whether the name goes with its last handle.
    is_temporary: bool,
}

/// The names through which one mount has files open.
#[derive(Default)]
pub(super) struct OpenNames {
    protocol: Protocol,
    /// FUSE opens an inode, so each thread's last lookup stands for the name.
    last_lookups: BTreeMap<u32, Name>,
    handles: BTreeMap<u64, Name>,
    last_number: u64,
}

impl OpenNames {
    pub fn new(protocol: Protocol) -> Self {
        OpenNames { protocol, ..OpenNames::default() }
    }

    pub fn note_lookup(&mut self, thread: u32, (folder, name): Place<'_>, ino: Ino) {
        if self.protocol != Protocol::Posix {
            self.last_lookups.insert(thread, Name { folder, name: name.to_owned(), ino, is_temporary: false });
        }
    }

    /// Returns a new handle.
    pub fn open(&mut self, thread: u32) -> u64 {
        self.last_number += 1;
        if let Some(name) = self.last_lookups.remove(&thread) {
            self.handles.insert(self.last_number, name);
        }
        self.last_number
    }

    pub fn close(&mut self, disk: &Disk, handle: u64) {
        let Some(closed) = self.handles.remove(&handle) else { return };
        if closed.is_temporary && !self.handles.values().any(|other| *other == closed) {
            let _ = disk.remove(closed.folder, &closed.name, false);
        }
    }

    pub fn unlink(&mut self, disk: &Disk, place: Place<'_>) -> DiskResult<()> {
        if self.protocol == Protocol::Nfs && self.find(disk, place).is_some() {
            return self.hide(disk, place);
        }
        disk.remove(place.0, place.1, false)
    }

    /// Does to an open target what the client does before it sends a rename.
    pub fn prepare_replacement(&mut self, disk: &Disk, target: Place<'_>) -> DiskResult<()> {
        if self.find(disk, target).is_none() {
            return Ok(());
        }

        self.unlink(disk, target)?;
        if self.protocol == Protocol::Smb { Err(Error::Denied) } else { Ok(()) }
    }

    pub fn note_rename(&mut self, from: Place<'_>, to: Place<'_>, is_temporary: bool) {
        for open in self.handles.values_mut() {
            if (open.folder, &*open.name) == from {
                *open = Name { folder: to.0, name: to.1.to_owned(), ino: open.ino, is_temporary };
            }
        }
    }

    fn find(&self, disk: &Disk, place: Place<'_>) -> Option<&Name> {
        let ino = disk.lookup(place.0, place.1).ok()?;
        self.handles.values().find(|open| (open.folder, &*open.name) == place && open.ino == ino)
    }

    fn hide(&mut self, disk: &Disk, place: Place<'_>) -> DiskResult<()> {
        self.last_number += 1;
        let open = self.find(disk, place).ok_or(Error::Missing)?;
        if open.is_temporary {
            return Err(Error::Busy);
        }

        let hidden = OsString::from(format!(".nfs{:016x}{:08x}", open.ino, self.last_number));
        disk.rename(place, (place.0, &hidden), false, false)?;
        self.note_rename(place, (place.0, &hidden), true);
        Ok(())
    }
}
