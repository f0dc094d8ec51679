//! An open regular file: reads, writes, attributes and sync on one descriptor.

use std::io::IoSliceMut;
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use bytes::Bytes;
use rustix::fs::{Advice, Mode, OFlags};
use rustix::io::{Errno, ReadWriteFlags};

use crate::{Durability, File, FileStat, GuardRef, InodeName, SetStat, VfsError, VfsResult};

use super::Shared;
use super::append::Appender;
use super::descriptor::Descriptor;
use super::fs_kind::{FsKind, fstat_fresh};
use super::place::EntryRef;
use super::set_stat::set_file;
use super::system::{file_stat, guarded, vfs_error};
use super::torn_reads::TornReads;
use super::writers::{has_lost_its_name, has_other_mark, unmark_writer};

/// The read-ahead to request from the kernel when a sequential reader misses the page cache.
const READ_AHEAD: u64 = 4 * 1024 * 1024;

/// How far a read reaches past a file's known size, to find out whether the file has grown.
const PAST_END: usize = 4096;

/// An open file that is read or written directly, without a temporary copy.
pub(super) struct LocalFile {
    shared: Arc<Shared>,
    descriptor: Arc<Descriptor>,
    inode: InodeName,
    real_path: Option<Vec<u8>>,
    reader: Reader,
    /// Whether all writes append.
    appends: bool,
    appender: Arc<Appender>,
    /// The parent folder, until the file's first sync has synced it too. If the file was created with EXCL, its
    /// directory entry may not be durable before that.
    named_in: Mutex<Option<Arc<OwnedFd>>>,
    /// Set for a download from NFS.
    torn_reads: Option<TornReads>,
}

impl LocalFile {
    /// Wraps an open file. Handles that write pass the parent folder as `named_in`.
    pub(super) fn new(shared: Arc<Shared>, file: OwnedFd, inode: InodeName, named_in: Option<Arc<OwnedFd>>) -> Self {
        let torn_reads = (shared.fs_kind.is_nfs() && named_in.is_none()).then(TornReads::default);
        let named_in = Mutex::new(named_in);
        let descriptor = Descriptor::new(file, &shared.io);
        if shared.fs_kind.is_remote() {
            shared.open_files.add(inode);
        }
        Self {
            shared,
            descriptor,
            inode,
            real_path: None,
            reader: Reader::default(),
            appends: false,
            appender: Arc::default(),
            named_in,
            torn_reads,
        }
    }

    pub(super) fn found_at(mut self, real_path: Option<Vec<u8>>) -> Self {
        self.real_path = real_path;
        self
    }

    /// Sets whether all writes append.
    pub(super) fn appending(mut self, appends: bool) -> Self {
        self.appends = appends;
        self
    }
}

impl Drop for LocalFile {
    fn drop(&mut self) {
        if self.shared.fs_kind.is_remote() {
            self.shared.open_files.remove(self.inode);
        }
    }
}

#[async_trait]
impl File for LocalFile {
    fn inode(&self) -> InodeName {
        self.inode
    }

    fn real_path(&self) -> Option<&[u8]> {
        self.real_path.as_deref()
    }

    fn read_now(&self, offset: u64, len: usize, out: &mut Vec<u8>) -> Option<VfsResult<usize>> {
        self.reader.read_now(self.shared.fs_kind, &self.descriptor, offset, len, out)
    }

    async fn read(&self, offset: u64, len: usize, guard: &GuardRef) -> VfsResult<Bytes> {
        let data = self.reader.read(&self.shared, self.descriptor.clone(), offset, len, guard).await?;

        if let Some(torn_reads) = self.torn_reads.as_ref().filter(|torn_reads| torn_reads.is_last(offset, len)) {
            torn_reads.check(&self.stat(guard).await?)?;
        }
        Ok(data)
    }

    async fn write(&self, offset: u64, data: Bytes, guard: &GuardRef) -> VfsResult<()> {
        if self.appends {
            return self.append(data, guard).await;
        }

        let (fs_kind, file, guard) = (self.shared.fs_kind, self.descriptor.clone(), guard.clone());
        let written = self.shared.io.run(move || write_in_place(fs_kind, &file, offset, &data, &guard)).await;
        written.map_err(VfsError::on_open_file)
    }

    async fn append(&self, data: Bytes, guard: &GuardRef) -> VfsResult<()> {
        let fs_kind = self.shared.fs_kind;
        let appender = self.appender.clone();
        let file = self.descriptor.clone();
        let guard = guard.clone();
        self.shared.io.run(move || appender.append(fs_kind, &file, &data, &guard)).await.map_err(VfsError::on_open_file)
    }

    async fn has_lost_its_name(&self, guard: &GuardRef) -> VfsResult<bool> {
        let fs_kind = self.shared.fs_kind;
        let file = self.descriptor.clone();
        let guard = guard.clone();
        self.shared.io.run(move || has_lost_its_name(fs_kind, &file, &guard)).await
    }

    async fn has_other_writer(&self) -> bool {
        let file = self.descriptor.clone();
        self.shared.io.run(move || has_other_mark(&file)).await
    }

    async fn unmark_writer(&self) {
        let file = self.descriptor.clone();
        self.shared.io.run(move || unmark_writer(&file)).await
    }

    async fn stat(&self, guard: &GuardRef) -> VfsResult<FileStat> {
        let (file, guard) = (self.descriptor.clone(), guard.clone());
        let stat =
            file_stat(&self.shared.io.run(move || fstat_fresh(&guard, &**file)).await.map_err(VfsError::on_open_file)?);
        self.reader.size.store(stat.size, Ordering::Relaxed);
        if let Some(torn_reads) = &self.torn_reads {
            torn_reads.note(&stat);
        }
        Ok(stat)
    }

    async fn set_stat(&self, wanted: SetStat, guard: &GuardRef) -> VfsResult<()> {
        let (file, guard) = (self.descriptor.clone(), guard.clone());
        let done = match wanted.size {
            None => self.shared.io.run(move || set_file(&file, wanted, &guard)).await,
            Some(_) => self.shared.io.run_blocking(move || set_file(&file, wanted, &guard)).await,
        };
        done.map_err(VfsError::on_open_file)
    }

    async fn sync(&self, guard: &GuardRef) -> VfsResult<()> {
        let named_in = self.named_in.lock().expect("no holder of this lock panics").take();
        let (shared, file, guard) = (self.shared.clone(), self.descriptor.clone(), guard.clone());
        let (named_in, synced) = self
            .shared
            .io
            .run_blocking(move || {
                let synced = sync(&shared, &file, named_in.as_deref(), &guard);
                (named_in, synced)
            })
            .await;
        if synced.is_err() {
            *self.named_in.lock().expect("no holder of this lock panics") = named_in;
        }
        synced.map_err(VfsError::on_open_file)
    }

    async fn flush(&self, durability: Durability, guard: &GuardRef) -> VfsResult<()> {
        if self.shared.fs_kind.needs_sync(durability) { self.sync(guard).await } else { Ok(()) }
    }
}

fn sync(shared: &Shared, file: &OwnedFd, named_in: Option<&OwnedFd>, guard: &GuardRef) -> VfsResult<()> {
    guarded(guard, || rustix::fs::fsync(file))?;
    match named_in {
        Some(folder) => shared.sync_folder(folder, guard),
        None => Ok(()),
    }
}

/// Creates a file that only this process's user may read, with the content `data`, and syncs it.
pub(super) fn write_new(guard: &GuardRef, (folder, name): EntryRef<'_>, data: &[u8]) -> VfsResult<()> {
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let file = guarded(guard, || rustix::fs::openat(folder, name, flags, Mode::RUSR | Mode::WUSR))?;

    write_all(&file, 0, data, guard)?;
    guarded(guard, || rustix::fs::fsync(&file))
}

/// Writes all of `data`, checking the guard before each system call.
pub(super) fn write_all(file: &OwnedFd, offset: u64, data: &[u8], guard: &GuardRef) -> VfsResult<()> {
    let mut done = 0;
    while done < data.len() {
        let at = offset.checked_add(done as u64).ok_or(VfsError::Invalid("an offset beyond any file"))?;
        match guarded(guard, || rustix::io::pwrite(file, &data[done..], at))? {
            0 => return Err(VfsError::Io(std::io::ErrorKind::WriteZero.into())),
            count => done += count,
        }
    }
    Ok(())
}

/// Writes to a file that other nodes can see. On a network share, then stats the file to flush the write. An NFS client
/// would otherwise cache it for up to 30 s, and other nodes would count too small a size.
pub(super) fn write_in_place(
    fs_kind: FsKind,
    file: &OwnedFd,
    offset: u64,
    data: &[u8],
    guard: &GuardRef,
) -> VfsResult<()> {
    write_all(file, offset, data, guard)?;
    if fs_kind.is_remote() { fstat_fresh(guard, file).map(drop) } else { Ok(()) }
}

/// The read state of one file handle. Data in the page cache is read on the calling thread. Other data is read on a
/// blocking thread, with read-ahead.
#[derive(Default)]
pub(super) struct Reader {
    /// The offset of the next sequential read.
    expected: AtomicU64,
    /// The file's size at its last `stat`, or 0. It only sizes reads, and never decides where the file ends.
    size: AtomicU64,
    /// The end of the read-ahead requested from the kernel.
    advised: Arc<AtomicU64>,
    /// Whether the file system lacks `RWF_NOWAIT`.
    without_nowait: AtomicBool,
}

impl Reader {
    pub(super) fn read_now(
        &self,
        fs_kind: FsKind,
        file: &OwnedFd,
        offset: u64,
        len: usize,
        out: &mut Vec<u8>,
    ) -> Option<VfsResult<usize>> {
        if fs_kind.is_remote() {
            return None;
        }
        // The room must be zeroed first, and clients ask for 255 KiB of any file. So a read ends soon after the known
        // size.
        let known = self.size.load(Ordering::Relaxed);
        let is_near_end = known > 0 && offset <= known && known - offset < len as u64;
        let len = if is_near_end { len.min((known - offset) as usize + PAST_END) } else { len };
        let before = out.len();
        out.resize(before + len, 0);
        let read = self.read_cached(fs_kind, file, offset, &mut out[before..]);
        out.truncate(before + read.unwrap_or(0));
        match read {
            Ok(count) => {
                self.expected.store(offset + count as u64, Ordering::Relaxed);
                Some(Ok(count))
            }
            Err(Errno::AGAIN | Errno::INTR) => None,
            Err(errno) => Some(Err(vfs_error(errno))),
        }
    }

    fn read_cached(
        &self,
        fs_kind: FsKind,
        file: &OwnedFd,
        offset: u64,
        buffer: &mut [u8],
    ) -> rustix::io::Result<usize> {
        if !self.without_nowait.load(Ordering::Relaxed) {
            let mut slices = [IoSliceMut::new(&mut *buffer)];
            match rustix::io::preadv2(file, &mut slices, offset, ReadWriteFlags::NOWAIT) {
                Err(Errno::OPNOTSUPP | Errno::NOSYS) => self.without_nowait.store(true, Ordering::Relaxed),
                other => return other,
            }
        }
        match fs_kind {
            FsKind::Memory => rustix::io::pread(file, buffer, offset),
            // Without `RWF_NOWAIT`, any read might block.
            _ => Err(Errno::AGAIN),
        }
    }

    pub(super) async fn read(
        &self,
        shared: &Shared,
        file: Arc<Descriptor>,
        offset: u64,
        len: usize,
        guard: &GuardRef,
    ) -> VfsResult<Bytes> {
        let end = offset.saturating_add(len as u64);
        let is_sequential = self.expected.swap(end, Ordering::Relaxed) == offset;
        let (advised, guard) = (self.advised.clone(), guard.clone());
        let read = move || {
            if is_sequential {
                read_ahead(&file, end, &advised, &guard)?;
            }
            read_all(&file, offset, len, &guard)
        };
        shared.io.run_blocking(read).await.map_err(VfsError::on_open_file)
    }
}

/// Advises the kernel to read ahead from the offset `from`. `advised` tracks the end of the last advised range. Errors
/// of `fadvise` are ignored.
fn read_ahead(file: &OwnedFd, from: u64, advised: &AtomicU64, guard: &GuardRef) -> VfsResult<()> {
    let until = from.saturating_add(READ_AHEAD);
    let known = advised.load(Ordering::Relaxed);
    // Renew the advice when half of it is consumed, or after a backward seek.
    if from < known && known - from > READ_AHEAD / 2 && known - from <= READ_AHEAD {
        return Ok(());
    }
    advised.store(until, Ordering::Relaxed);
    let length = std::num::NonZeroU64::new(READ_AHEAD);
    guard.check()?;
    let _ = rustix::fs::fadvise(file, from, length, Advice::WillNeed);
    Ok(())
}

pub(super) fn read_all(file: &OwnedFd, offset: u64, len: usize, guard: &GuardRef) -> VfsResult<Bytes> {
    let mut data = Vec::with_capacity(len);
    while data.len() < len {
        let at = offset.saturating_add(data.len() as u64);
        if i64::try_from(at).is_err() {
            break;
        }
        let count = guarded(guard, || rustix::io::pread(file, rustix::buffer::spare_capacity(&mut data), at))?;
        if count == 0 {
            break;
        }
    }
    data.truncate(len);
    Ok(Bytes::from(data))
}
