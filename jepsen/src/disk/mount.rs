//! Mounts a simulated disk with FUSE.
//!
//! Kernel caching is off, so a power cut needs no unmount. Only the clients of a share (`share.rs`) may cache.

use std::ffi::OsStr;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use fuser::{
    AccessFlags, BackgroundSession, Config, Errno, FallocateFlags, FileAttr, FileHandle, FileType, Filesystem,
    FopenFlags, Generation, INodeNo, LockOwner, Mode, MountOption, OpenFlags, Owner, RenameFlags, ReplyAttr,
    ReplyCreate, ReplyData, ReplyDirectory, ReplyEmpty, ReplyEntry, ReplyOpen, ReplyStatfs, ReplyWrite, Request,
    SecurityContext, SessionACL, SetAttr, TimeOrNow, WriteFlags,
};
use parking_lot::Mutex;

use super::protocol::{OpenNames, Protocol};
use super::share::{Client, ShareLink};
use super::{Body, Disk, Error, Ino, Stat, empty_file};

/// The number of FUSE threads. With several, one slow sync does not block all other files.
const THREADS: usize = 4;
const MAX_NAME: usize = 255;

/// Mounts the disk until the returned session is dropped.
pub fn mount(disk: Arc<Disk>, at: &Path) -> io::Result<BackgroundSession> {
    mount_as(disk, at, Client::default(), Arc::default())
}

pub(super) fn mount_as(
    disk: Arc<Disk>,
    at: &Path,
    client: Client,
    line: Arc<ShareLink>,
) -> io::Result<BackgroundSession> {
    let mut config = Config::default();
    config.mount_options = vec![MountOption::FSName("flotilla-jepsen".into()), MountOption::DefaultPermissions];
    config.n_threads = Some(if client.keeps_order { 1 } else { THREADS });
    if client.admits_all_users {
        config.acl = SessionACL::All;
    }
    let open = Mutex::new(OpenNames::new(client.protocol));
    fuser::spawn_mount(FuseDisk { disk, client, line, open }, at, &config)
}

struct FuseDisk {
    disk: Arc<Disk>,
    client: Client,
    line: Arc<ShareLink>,
    open: Mutex<OpenNames>,
}

impl From<Error> for Errno {
    fn from(error: Error) -> Errno {
        match error {
            Error::Missing => Errno::ENOENT,
            Error::Exists => Errno::EEXIST,
            Error::NotFolder => Errno::ENOTDIR,
            Error::IsFolder => Errno::EISDIR,
            Error::NotEmpty => Errno::ENOTEMPTY,
            Error::Invalid => Errno::EINVAL,
            Error::Full => Errno::ENOSPC,
            Error::Failed => Errno::EIO,
            Error::Stale => Errno::ESTALE,
            Error::Busy => Errno::EBUSY,
            Error::Denied => Errno::EACCES,
            Error::Forbidden => Errno::EPERM,
        }
    }
}

fn kind(stat: &Stat) -> FileType {
    match stat.mode & 0o170_000 {
        0o040_000 => FileType::Directory,
        0o100_000 => FileType::RegularFile,
        0o120_000 => FileType::Symlink,
        _ => FileType::Socket,
    }
}

impl FuseDisk {
    /// Returns the simulated disk. Blocks while a test has frozen this mount.
    fn disk(&self) -> &Disk {
        self.line.pass();
        &self.disk
    }

    /// Like [`Self::disk`], for a request on the file or folder `ino`.
    fn disk_with(&self, ino: Ino) -> Result<&Disk, Error> {
        self.client.protocol.check_not_stale(self.disk(), ino)?;
        Ok(&self.disk)
    }

    fn disk_to_change(&self, ino: Ino) -> Result<&Disk, Error> {
        self.line.begin_change()?;
        self.disk_with(ino)
    }

    fn move_name(&self, from: (Ino, &OsStr), to: (Ino, &OsStr), keep: bool, swap: bool) -> Result<(), Error> {
        let disk = self.disk_with(to.0)?;
        let mut open = self.open.lock();
        if !keep && !swap {
            open.prepare_replacement(disk, to)?;
        }

        self.line.begin_change()?;
        disk.rename(from, to, keep, swap)?;
        open.note_rename(from, to, false);
        Ok(())
    }

    /// Returns the FUSE flags for an opened file. The kernel may cache file contents only if this mount also caches
    /// attributes.
    fn opened(&self) -> FopenFlags {
        if self.client.believes.is_zero() { FopenFlags::FOPEN_DIRECT_IO } else { FopenFlags::empty() }
    }

    fn attributes(&self, ino: Ino) -> Result<FileAttr, Error> {
        let stat = self.disk_with(ino)?.stat(ino)?;
        Ok(FileAttr {
            ino: INodeNo(ino),
            size: stat.size,
            blocks: stat.size.div_ceil(512),
            atime: stat.accessed,
            mtime: stat.changed,
            ctime: stat.changed,
            crtime: stat.changed,
            kind: kind(&stat),
            perm: (stat.mode & 0o7_777) as u16,
            nlink: if self.client.hides_links { 1 } else { stat.links },
            uid: stat.owner.0,
            gid: stat.owner.1,
            rdev: 0,
            blksize: 4096,
            flags: 0,
        })
    }

    fn entry(&self, found: Result<Ino, Error>, reply: ReplyEntry) {
        match found.and_then(|ino| self.attributes(ino)) {
            Ok(attributes) => {
                self.disk().looked_up(attributes.ino.0);
                reply.entry(&self.client.believes, &attributes, Generation(0));
            }
            // Missing names are cached too.
            Err(Error::Missing) if !self.client.believes.is_zero() => {
                reply.entry(&self.client.believes, &nothing(), Generation(0));
            }
            Err(error) => reply.error(error.into()),
        }
    }
}

/// Returns dummy attributes with inode 0. In a FUSE lookup reply, they let the kernel cache that a name does not exist.
fn nothing() -> FileAttr {
    let never = SystemTime::UNIX_EPOCH;
    FileAttr {
        ino: INodeNo(0),
        size: 0,
        blocks: 0,
        atime: never,
        mtime: never,
        ctime: never,
        crtime: never,
        kind: FileType::RegularFile,
        perm: 0,
        nlink: 0,
        uid: 0,
        gid: 0,
        rdev: 0,
        blksize: 4096,
        flags: 0,
    }
}

fn time_of(time: TimeOrNow) -> SystemTime {
    match time {
        TimeOrNow::SpecificTime(time) => time,
        TimeOrNow::Now => SystemTime::now(),
    }
}

fn answer(done: Result<(), Error>, reply: ReplyEmpty) {
    match done {
        Ok(()) => reply.ok(),
        Err(error) => reply.error(error.into()),
    }
}

impl Filesystem for FuseDisk {
    fn lookup(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        if name.len() > MAX_NAME {
            return reply.error(Errno::ENAMETOOLONG);
        }

        let found = self.disk().lookup(parent.0, name);
        if let Ok(ino) = found {
            self.open.lock().note_lookup(request.pid(), (parent.0, name), ino);
        }
        self.entry(found, reply);
    }

    fn forget(&self, _: &Request, ino: INodeNo, times: u64) {
        self.disk().forget(ino.0, times);
    }

    fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        match self.attributes(ino.0) {
            Ok(attributes) => reply.attr(&self.client.believes, &attributes),
            Err(error) => reply.error(error.into()),
        }
    }

    fn setattr(&self, _: &Request, ino: INodeNo, changes: SetAttr, _: Option<FileHandle>, _: bool, reply: ReplyAttr) {
        self.line.await_delegation(ino.0, true);
        let done = self.disk_to_change(ino.0).and_then(|disk| {
            disk.set(ino.0, changes.mode.map(|mode| mode.bits().into()), (changes.uid, changes.gid), changes.size)?;
            disk.set_times(ino.0, changes.atime.map(time_of), changes.mtime.map(time_of))
        });
        match done.and_then(|()| self.attributes(ino.0)) {
            Ok(attributes) => reply.attr(&self.client.believes, &attributes),
            Err(error) => reply.error(error.into()),
        }
    }

    fn readlink(&self, _: &Request, ino: INodeNo, reply: ReplyData) {
        match self.disk().get(ino.0).map(|node| node.body) {
            Ok(Body::Link(target)) => reply.data(target.as_encoded_bytes()),
            Ok(_) => reply.error(Errno::EINVAL),
            Err(error) => reply.error(error.into()),
        }
    }

    fn mknod(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        kind: FileType,
        mode: Mode,
        umask: Mode,
        _: u32,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let (body, kind) = match kind {
            FileType::RegularFile => (empty_file(), 0o100_000),
            FileType::Socket => (Body::Other, 0o140_000),
            FileType::NamedPipe => (Body::Other, 0o010_000),
            _ => return reply.error(Errno::EPERM),
        };
        let owner = (owner.uid, owner.gid);
        self.entry(self.disk().make(parent.0, name, body, kind | u32::from((mode & !umask).bits()), owner), reply);
    }

    fn mkdir(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        umask: Mode,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let (body, owner) = (Body::Folder(Default::default()), (owner.uid, owner.gid));
        self.entry(self.disk().make(parent.0, name, body, 0o040_000 | u32::from((mode & !umask).bits()), owner), reply);
    }

    fn unlink(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        answer(self.disk_to_change(parent.0).and_then(|disk| self.open.lock().unlink(disk, (parent.0, name))), reply);
    }

    fn rmdir(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        answer(self.disk().remove(parent.0, name, true), reply);
    }

    fn symlink(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        target: &Path,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let (body, owner) = (Body::Link(target.as_os_str().to_owned()), (owner.uid, owner.gid));
        self.entry(self.disk().make(parent.0, name, body, 0o120_777, owner), reply);
    }

    fn rename(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        new_parent: INodeNo,
        new_name: &OsStr,
        flags: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        let (keep, swap) =
            (flags.contains(RenameFlags::RENAME_NOREPLACE), flags.contains(RenameFlags::RENAME_EXCHANGE));
        if self.client.plain && (keep || swap) || self.client.protocol == Protocol::Smb && swap {
            return reply.error(Errno::EINVAL);
        }
        match self.move_name((parent.0, name), (new_parent.0, new_name), keep, swap) {
            Ok(()) if self.line.loses_answer() => reply.error(Errno::ENOENT),
            done => answer(done, reply),
        }
    }

    fn link(&self, request: &Request, ino: INodeNo, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let linked = self.disk_to_change(parent.0).and_then(|disk| {
            self.client.protocol.check_link(disk, ino.0, request.uid().expect("the mount maps no ids"))?;
            disk.link(ino.0, parent.0, name)
        });
        match linked {
            Ok(()) if self.line.loses_answer() => reply.error(Errno::EEXIST),
            done => self.entry(done.map(|()| ino.0), reply),
        }
    }

    fn open(&self, request: &Request, _: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        self.line.pass();
        let handle = self.open.lock().open(request.pid());
        reply.opened(FileHandle(handle), self.opened());
    }

    fn read(
        &self,
        _: &Request,
        ino: INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        self.line.await_delegation(ino.0, false);
        match self.disk_with(ino.0).and_then(|disk| disk.read(ino.0, offset, size as usize)) {
            Ok(bytes) => reply.data(&bytes),
            Err(error) => reply.error(error.into()),
        }
    }

    fn write(
        &self,
        _: &Request,
        ino: INodeNo,
        _: FileHandle,
        offset: u64,
        data: &[u8],
        _: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        match self.disk_to_change(ino.0).and_then(|disk| disk.write(ino.0, offset, data)) {
            Ok(()) => reply.written(data.len() as u32),
            Err(error) => reply.error(error.into()),
        }
    }

    fn flush(&self, _: &Request, _: INodeNo, _: FileHandle, _: LockOwner, reply: ReplyEmpty) {
        self.line.pass();
        reply.ok();
    }

    fn release(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _: bool,
        reply: ReplyEmpty,
    ) {
        self.open.lock().close(&self.disk, handle.0);
        reply.ok();
    }

    fn fsync(&self, _: &Request, ino: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        answer(self.disk().sync(ino.0), reply);
    }

    fn fsyncdir(&self, _: &Request, ino: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        answer(self.disk().sync_folder(ino.0), reply);
    }

    fn readdir(&self, _: &Request, ino: INodeNo, _: FileHandle, offset: u64, mut reply: ReplyDirectory) {
        let entries = match self.disk().get(ino.0).map(|node| node.body) {
            Ok(Body::Folder(entries)) => entries,
            Ok(_) => return reply.error(Errno::ENOTDIR),
            Err(error) => return reply.error(error.into()),
        };
        let dots = [(".", ino.0), ("..", ino.0)].map(|(name, ino)| (name.into(), ino));
        for (at, (name, ino)) in dots.into_iter().chain(entries).enumerate().skip(offset as usize) {
            let Ok(stat) = self.disk().stat(ino) else { continue };
            if reply.add(INodeNo(ino), at as u64 + 1, kind(&stat), &name) {
                break;
            }
        }
        reply.ok();
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        const BLOCKS: u64 = 1 << 20;
        let free = if self.disk().is_full() { 0 } else { BLOCKS / 2 };
        reply.statfs(BLOCKS, free, free, 1 << 20, 1 << 19, 4096, 255, 4096);
    }

    fn access(&self, _: &Request, _: INodeNo, _: AccessFlags, reply: ReplyEmpty) {
        reply.ok();
    }

    fn create(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        umask: Mode,
        _: OpenFlags,
        _: bool,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let owner = (owner.uid, owner.gid);
        let made = self.disk_to_change(parent.0).and_then(|disk| {
            disk.make(parent.0, name, empty_file(), 0o100_000 | u32::from((mode & !umask).bits()), owner)
        });
        match made.and_then(|ino| self.attributes(ino)) {
            Ok(attributes) => {
                self.disk().looked_up(attributes.ino.0);
                let mut open = self.open.lock();
                open.note_lookup(request.pid(), (parent.0, name), attributes.ino.0);
                let handle = FileHandle(open.open(request.pid()));
                reply.created(&self.client.believes, &attributes, Generation(0), handle, self.opened());
            }
            Err(error) => reply.error(error.into()),
        }
    }

    fn fallocate(
        &self,
        _: &Request,
        ino: INodeNo,
        _: FileHandle,
        offset: u64,
        length: u64,
        mode: FallocateFlags,
        reply: ReplyEmpty,
    ) {
        // Only extending is supported. For other modes, callers fall back to writing zeros.
        if !mode.is_empty() {
            return reply.error(Errno::EOPNOTSUPP);
        }
        let stat = self.disk().stat(ino.0);
        let grown = stat.and_then(|stat| match stat.size < offset + length {
            true => self.disk().set(ino.0, None, (None, None), Some(offset + length)),
            false => Ok(()),
        });
        answer(grown, reply);
    }
}
