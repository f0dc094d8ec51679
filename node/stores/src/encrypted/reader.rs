//! Reads encrypted files. They are never modified in place.

use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use flotilla_vfs::*;

use super::format::{BLOCK, DAMAGED, FileKey, HEADER, Passphrase, content_size, start_of, stored_size};
use super::sizes;

pub const IN_PLACE: VfsError = VfsError::Unsupported("writing in place");

pub struct Reader {
    inner: Arc<dyn File>,
    /// The file's decryption key, or `None` if the file is empty.
    key: Option<FileKey>,
    pub size: u64,
}

/// A plaintext range in a file of a known size, and the blocks that cover it.
pub struct BlockRange {
    content: Range<u64>,
    size: u64,
}

impl BlockRange {
    pub fn new(offset: u64, len: usize, size: u64) -> Option<Self> {
        let content = offset..offset.saturating_add(len as u64).min(size);
        (!content.is_empty()).then_some(BlockRange { content, size })
    }

    pub fn blocks(&self) -> Range<u64> {
        self.content.start / BLOCK..self.content.end.div_ceil(BLOCK)
    }

    /// Returns this plaintext byte range as offsets from the start of the first block that it overlaps.
    pub fn within_blocks(&self) -> Range<usize> {
        let start = self.blocks().start * BLOCK;
        (self.content.start - start) as usize..(self.content.end - start) as usize
    }

    /// Returns the offset and length, in the stored file, of the encrypted blocks that cover this plaintext range.
    fn stored(&self) -> (u64, usize) {
        let (start, end) = (start_of(self.blocks().start), start_of(self.blocks().end).min(stored_size(self.size)));
        (start, (end - start) as usize)
    }

    fn open(&self, key: &FileKey, mut sealed: Vec<u8>) -> VfsResult<Bytes> {
        if sealed.len() != self.stored().1 {
            return Err(DAMAGED);
        }
        Ok(Bytes::from(key.open_all(self.blocks().start, self.size, &mut sealed)?).slice(self.within_blocks()))
    }

    pub async fn read(&self, file: &dyn File, key: &FileKey, guard: &GuardRef) -> VfsResult<Bytes> {
        let (offset, len) = self.stored();
        self.open(key, file.read(offset, len, guard).await?.into())
    }
}

impl Reader {
    pub async fn open(inner: Arc<dyn File>, passphrase: &Passphrase, guard: &GuardRef) -> VfsResult<Self> {
        let stored = inner.stat(guard).await?.size;
        let key = match stored {
            0 => None,
            _ => Some(FileKey::of(passphrase, &inner.read(0, HEADER, guard).await?)?),
        };
        let size = Some(content_size(stored)).filter(|size| stored_size(*size) == stored).ok_or(DAMAGED)?;
        Ok(Reader { inner, key, size })
    }
}

#[async_trait]
impl File for Reader {
    fn inode(&self) -> InodeName {
        self.inner.inode()
    }

    fn real_path(&self) -> Option<&[u8]> {
        self.inner.real_path()
    }

    fn read_now(&self, offset: u64, len: usize, out: &mut Vec<u8>) -> Option<VfsResult<usize>> {
        let Some((wanted, key)) = BlockRange::new(offset, len, self.size).zip(self.key.as_ref()) else {
            return Some(Ok(0));
        };
        let ((offset, len), mut sealed) = (wanted.stored(), Vec::new());
        // The blocks may be only partly cached. `read` then waits for the rest and reports any error.
        self.inner.read_now(offset, len, &mut sealed)?.ok().filter(|count| *count == len)?;
        Some(wanted.open(key, sealed).inspect(|content| out.extend_from_slice(content)).map(|content| content.len()))
    }

    async fn read(&self, offset: u64, len: usize, guard: &GuardRef) -> VfsResult<Bytes> {
        match BlockRange::new(offset, len, self.size).zip(self.key.as_ref()) {
            // Copy the bytes, so that a queued reply does not retain whole blocks.
            Some((wanted, key)) => Ok(Bytes::copy_from_slice(&wanted.read(&*self.inner, key, guard).await?)),
            None => Ok(Bytes::new()),
        }
    }

    async fn write(&self, _offset: u64, _data: Bytes, _guard: &GuardRef) -> VfsResult<()> {
        Err(IN_PLACE)
    }

    async fn stat(&self, guard: &GuardRef) -> VfsResult<FileStat> {
        self.inner.stat(guard).await.map(sizes::stat)
    }

    async fn set_stat(&self, wanted: SetStat, guard: &GuardRef) -> VfsResult<()> {
        if wanted.size.is_some() { Err(IN_PLACE) } else { self.inner.set_stat(wanted, guard).await }
    }

    async fn sync(&self, guard: &GuardRef) -> VfsResult<()> {
        self.inner.sync(guard).await
    }
}
