//! Turns SFTP WRITEs into encrypted blocks, and encrypts ("seals") each block only once. If the upload modifies an
//! existing file (its "base"), unwritten ranges are copied from that file.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flotilla_vfs::{File, GuardRef, ObjectOps, SetStat, StagedUpload, UploadGuard, VfsError, VfsResult};

use super::format::{BLOCK, FileKey, Passphrase, is_last, start_of};
use super::reader::{BlockRange, Reader};
use super::runs::Runs;
use crate::memory::MemoryBudget;
use crate::part::{Part, TOO_MANY_GAPS};

/// Programs that rewrite a header meet this error through fsspec, smart_open or sshfs. Examples are Python's `zipfile`,
/// pandas' `to_excel` and SQLite.
const ALREADY_SEALED: VfsError = VfsError::Unsupported("going back to what an upload has encrypted");
/// The maximum number of partly written blocks that one upload buffers (16 MiB). While the node's memory budget is
/// full, the limit is [`MAX_OPEN_BLOCKS_LOW_MEMORY`] (1 MiB).
const MAX_OPEN_BLOCKS: usize = 256;
const MAX_OPEN_BLOCKS_LOW_MEMORY: usize = 16;
const MAX_RUNS: usize = 1024;
/// The tolerance for out-of-order WRITEs when an upload modifies an existing file, in blocks (8 MiB).
///
/// A skipped block is encrypted with its old content once the client has written further than this past it. The value
/// is within the object store layer's own tolerance.
const BASE_WINDOW: u64 = 128;
/// The tolerance for out-of-order WRITEs in an upload to an object store, in blocks.
///
/// A skipped block is encrypted as zeros once the client has written further than this past it. With a larger value,
/// the object store layer would first fill the gap with unencrypted zeros.
const STORE_WINDOW: u64 = 255;
/// The number of encrypted bytes to collect for one write to the storage.
const BATCH: usize = 1 << 20;

pub struct Writer {
    inner: Arc<dyn StagedUpload>,
    passphrase: Passphrase,
    memory: Arc<MemoryBudget>,
    key: FileKey,
    pub size: u64,
    pub base: Option<Reader>,
    /// If the upload modifies an existing file, how many of that file's leading bytes have not been truncated away.
    inherited: u64,
    /// Whether there is new content to store. It is `false` only while an existing file is open and unmodified.
    pub is_changed: bool,
    is_in_store: bool,
    /// How long a store's failing read of the base is repeated.
    retry_time: Duration,
    /// The numbers of the blocks that are already encrypted. The file's last block is encrypted in [`Self::finish`],
    /// because only then is it known to be the last.
    sealed: Runs,
    open: BTreeMap<u64, Part>,
    /// The offset and bytes of encrypted blocks that are not written to the storage yet.
    batch: (u64, Vec<u8>),
}

impl Writer {
    pub fn new(
        inner: Arc<dyn StagedUpload>,
        passphrase: Passphrase,
        memory: Arc<MemoryBudget>,
        base: Option<Reader>,
        store: Option<&dyn ObjectOps>,
    ) -> Self {
        let (key, size, is_changed) =
            (FileKey::new(&passphrase), base.as_ref().map_or(0, |base| base.size), base.is_none());
        let (sealed, open, batch) = Default::default();
        Writer {
            inner,
            passphrase,
            memory,
            key,
            size,
            base,
            inherited: size,
            is_changed,
            is_in_store: store.is_some(),
            retry_time: store.map_or(Duration::ZERO, ObjectOps::retry_time),
            sealed,
            open,
            batch,
        }
    }

    pub async fn write(&mut self, mut offset: u64, mut data: &[u8], guard: &GuardRef) -> VfsResult<()> {
        if !self.is_changed {
            self.restart(guard).await?;
        }
        while !data.is_empty() {
            let (number, at) = (offset / BLOCK, (offset % BLOCK) as usize);
            let (here, rest) = data.split_at(data.len().min(BLOCK as usize - at));
            if self.sealed.contains(number) {
                return Err(ALREADY_SEALED);
            }
            self.open
                .entry(number)
                .or_insert_with(|| Part::new(BLOCK as usize, self.memory.reserve(0)))
                .write(at, here)?;
            (offset, data) = (offset + here.len() as u64, rest);
            self.size = self.size.max(offset);
        }
        self.seal_whole_blocks(guard).await?;
        let most_open = if self.memory.is_full() { MAX_OPEN_BLOCKS_LOW_MEMORY } else { MAX_OPEN_BLOCKS };
        if self.open.len() > most_open || self.sealed.count() > MAX_RUNS { Err(TOO_MANY_GAPS) } else { Ok(()) }
    }

    /// Sets the file's size. If the file grows, the new bytes are zeros.
    pub async fn resize(&mut self, size: u64, guard: &GuardRef) -> VfsResult<()> {
        if size == 0 || !self.is_changed {
            self.restart(guard).await?;
        } else if size <= self.sealed.end() * BLOCK {
            return Err(ALREADY_SEALED);
        }
        self.open.retain(|number, part| {
            part.truncate(size.saturating_sub(number * BLOCK) as usize);
            number * BLOCK < size
        });
        (self.size, self.inherited) = (size, self.inherited.min(size));
        Ok(())
    }

    /// Empties the underlying upload and generates a new key. Emptying is needed in an object store, where an upload
    /// that modifies a file starts with that file's bytes, encrypted under the old key.
    async fn restart(&mut self, guard: &GuardRef) -> VfsResult<()> {
        self.inner.set_stat(SetStat { size: Some(0), ..SetStat::default() }, guard).await?;
        (self.key, self.sealed, self.is_changed) = (FileKey::new(&self.passphrase), Runs::default(), true);
        Ok(())
    }

    /// Encrypts and writes the remaining blocks, so that the file can be published.
    pub async fn finish(&mut self, guard: &GuardRef) -> VfsResult<()> {
        self.seal_below(self.size.div_ceil(BLOCK), guard).await?;
        self.write_batch(guard).await
    }

    /// Frees the buffers.
    pub fn stop(&mut self) {
        (self.open, self.batch) = Default::default();
    }

    async fn seal_whole_blocks(&mut self, guard: &GuardRef) -> VfsResult<()> {
        // The highest written block may become the last one, because `scp` sets the size only at the end.
        let highest = self.open.keys().next_back().copied().unwrap_or_default();
        let whole = self.open.range(..highest).filter(|(_, part)| part.is_whole(BLOCK));
        let ready: Vec<u64> = whole.map(|(number, _)| *number).collect();

        for number in ready {
            self.seal_below(number.saturating_sub(BASE_WINDOW).min(self.inherited.div_ceil(BLOCK)), guard).await?;
            if self.is_in_store {
                self.seal_below(number.saturating_sub(STORE_WINDOW), guard).await?;
            }
            self.seal(number, guard).await?;
        }
        self.write_batch(guard).await
    }

    async fn seal_below(&mut self, end: u64, guard: &GuardRef) -> VfsResult<()> {
        while self.sealed.first_missing() < end {
            self.seal(self.sealed.first_missing(), guard).await?;
        }
        Ok(())
    }

    async fn seal(&mut self, number: u64, guard: &GuardRef) -> VfsResult<()> {
        let block = match self.open.get(&number) {
            Some(part) if part.is_whole(bytes_in_block(self.size, number) as u64) => None,
            _ => Some(self.unsealed(number, guard).await?),
        };
        let at = if number == 0 { 0 } else { start_of(number) };
        if self.batch.0 + self.batch.1.len() as u64 != at || self.batch.1.len() >= BATCH {
            self.write_batch(guard).await?;
            self.batch.0 = at;
        }
        if number == 0 {
            self.batch.1.extend_from_slice(&self.key.header);
        }
        let part = self.open.remove(&number);
        let block = block.as_deref().or(part.as_ref().map(Part::as_ref)).unwrap_or_default();
        self.key.seal(number, is_last(number, self.size), block, &mut self.batch.1);
        self.sealed.insert(number);
        Ok(())
    }

    async fn write_batch(&mut self, guard: &GuardRef) -> VfsResult<()> {
        let (at, data) = std::mem::take(&mut self.batch);
        if data.is_empty() { Ok(()) } else { self.inner.write(at, data.into(), guard).await }
    }

    /// Returns the plaintext of a block that is not encrypted yet. Bytes that the client has not written come from the
    /// file being modified, or else are zero.
    async fn unsealed(&self, number: u64, guard: &GuardRef) -> VfsResult<Vec<u8>> {
        let guard = &UploadGuard::around(guard, self.retry_time);
        let mut block = match &self.base {
            Some(base) => base.read(number * BLOCK, bytes_in_block(self.inherited, number), guard).await?.into(),
            None => Vec::new(),
        };
        block.resize(bytes_in_block(self.size, number), 0);
        if let Some(part) = self.open.get(&number) {
            part.lay_over(&mut block);
        }
        Ok(block)
    }

    pub async fn read(&self, offset: u64, len: usize, guard: &GuardRef) -> VfsResult<Bytes> {
        let Some(wanted) = BlockRange::new(offset, len, self.size) else { return Ok(Bytes::new()) };
        let mut content = Vec::new();
        for number in wanted.blocks() {
            match BlockRange::new(number * BLOCK, BLOCK as usize, self.size).filter(|_| self.sealed.contains(number)) {
                Some(block) => content.extend_from_slice(&block.read(&*self.inner, &self.key, guard).await?),
                None => content.extend(self.unsealed(number, guard).await?),
            }
        }
        Ok(Bytes::copy_from_slice(&content[wanted.within_blocks()]))
    }
}

/// Returns how many of a file's first `bytes` fall in block `number`.
fn bytes_in_block(bytes: u64, number: u64) -> usize {
    bytes.saturating_sub(number * BLOCK).min(BLOCK) as usize
}
