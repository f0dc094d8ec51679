//! Reads one version of an object in blocks, with read-ahead for sequential clients.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use flotilla_vfs::sample::{CIPHERTEXT, ENCRYPTED_MAGIC};
use flotilla_vfs::{File, FileStat, GuardRef, InodeName, SetStat, VfsError, VfsResult};
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use super::home::ObjectRoot;
use crate::memory::MemoryReservation;
use crate::store::Object;

/// The size of the first block. It is small because OPEN fetches it, and many clients read only the start of a file.
///
/// A series of downloads reads this much of the next file in advance. `scp` reads this much of an encrypted file that
/// it replaces.
const FIRST_BLOCK: u64 = 256 << 10;
/// The size of the other blocks. Azurite reads a range of up to 4 MiB twice and hashes it, at a third of the speed.
const BLOCK: u64 = (4 << 20) + FIRST_BLOCK;
const READ_AHEAD_BLOCKS: u64 = 3;
/// The number of cached blocks. It includes the previous block, because a client's requests can be reordered.
const MAX_CACHED_BLOCKS: usize = READ_AHEAD_BLOCKS as usize + 2;

pub struct Reader {
    source: Arc<(ObjectRoot, Object)>,
    blocks: Mutex<BTreeMap<u64, Arc<Block>>>,
}

struct Block {
    source: Arc<(ObjectRoot, Object)>,
    range: Range<u64>,
    data: OnceCell<Bytes>,
    _held: MemoryReservation,
}

impl Block {
    async fn fetch(&self, guard: &GuardRef) -> VfsResult<&Bytes> {
        let (home, object) = &*self.source;
        self.data
            .get_or_try_init(|| async {
                check_plain(home, self.range.start, home.store.read(object, self.range.clone(), guard).await?)
            })
            .await
    }

    fn within(&self, wanted: &Range<u64>) -> Range<usize> {
        (wanted.start - self.range.start) as usize..(wanted.end.min(self.range.end) - self.range.start) as usize
    }
}

/// Fails if `data` is the start of an encrypted file, unless the storage is configured to decrypt files or to serve
/// ciphertext.
fn check_plain(home: &ObjectRoot, offset: u64, data: Bytes) -> VfsResult<Bytes> {
    let is_served = home.options.is_encrypted || home.options.serves_ciphertext;
    if offset == 0 && data.starts_with(ENCRYPTED_MAGIC) && !is_served { Err(CIPHERTEXT) } else { Ok(data) }
}

fn number_at(offset: u64) -> u64 {
    offset.saturating_add(BLOCK - FIRST_BLOCK) / BLOCK
}

impl Reader {
    pub fn new(home: &ObjectRoot, object: Object) -> Self {
        Reader { source: Arc::new((home.clone(), object)), blocks: Mutex::default() }
    }

    /// Opens an object. Where possible the same request fetches the first block, so a small file costs one request.
    pub async fn open(home: &ObjectRoot, key: &str, guard: &GuardRef) -> VfsResult<Self> {
        let reads_ahead = !home.path(key).is_empty() && !home.memory.is_full();
        let found = if reads_ahead { home.store.head_with(key, FIRST_BLOCK, guard).await? } else { None };
        let Some((object, data)) = found.filter(|(object, _)| !object.is_folder) else {
            let object = home.file(key, guard).await?;
            object.check_readable()?;
            return Ok(Reader::new(home, object));
        };
        let (source, _held) = (Arc::new((home.clone(), object)), home.memory.reserve(data.len()));
        let first = Block {
            source: Arc::clone(&source),
            range: 0..data.len() as u64,
            data: check_plain(home, 0, data)?.into(),
            _held,
        };
        Ok(Reader { source, blocks: Mutex::new([(0, Arc::new(first))].into()) })
    }

    fn clamp_range(&self, offset: u64, len: usize) -> Range<u64> {
        offset..offset.saturating_add(len as u64).min(self.source.1.size)
    }

    /// Returns a block, and starts the read-ahead for a sequential client. Returns `None` if the block is not cached
    /// and the memory budget is full.
    fn block(&self, number: u64, guard: &GuardRef) -> Option<Arc<Block>> {
        let ((home, object), mut blocks) = (&*self.source, self.blocks.lock());
        let ahead = if number > 0 && blocks.contains_key(&(number - 1)) { READ_AHEAD_BLOCKS } else { 0 };
        if home.memory.is_full() {
            blocks.retain(|kept, _| *kept >= number);
        }
        for next in number..=number + ahead {
            let end = FIRST_BLOCK + next * BLOCK;
            let range = end.saturating_sub(BLOCK)..end.min(object.size);
            if !range.is_empty() && !blocks.contains_key(&next) && !home.memory.is_full() {
                let _held = home.memory.reserve((range.end - range.start) as usize);
                let block = Arc::new(Block { source: Arc::clone(&self.source), range, data: OnceCell::new(), _held });
                blocks.insert(next, Arc::clone(&block));
                if next > number {
                    let guard = Arc::clone(guard);
                    tokio::spawn(async move { block.fetch(&guard).await.map(drop) });
                }
            }
        }
        let middle = number + READ_AHEAD_BLOCKS / 2;
        while blocks.len() > MAX_CACHED_BLOCKS {
            let farthest = *blocks.keys().max_by_key(|kept| kept.abs_diff(middle))?;
            blocks.remove(&farthest);
        }
        blocks.get(&number).cloned()
    }
}

#[async_trait]
impl File for Reader {
    fn inode(&self) -> InodeName {
        self.source.1.name()
    }

    /// Reads from cached blocks without waiting. Returns `None` at the start of every block but the first, so that the
    /// caller falls back to `read`, which starts the read-ahead.
    fn read_now(&self, offset: u64, len: usize, out: &mut Vec<u8>) -> Option<VfsResult<usize>> {
        let wanted = self.clamp_range(offset, len);
        if wanted.is_empty() {
            return Some(Ok(0));
        }
        let block = self.blocks.lock().get(&number_at(offset)).cloned()?;
        let data = block
            .data
            .get()
            .filter(|_| (offset == 0 || block.range.start < offset) && wanted.end <= block.range.end)?;
        out.extend_from_slice(&data[block.within(&wanted)]);
        Some(Ok(block.within(&wanted).len()))
    }

    async fn read(&self, offset: u64, len: usize, guard: &GuardRef) -> VfsResult<Bytes> {
        let ((home, object), mut wanted, mut pieces) = (&*self.source, self.clamp_range(offset, len), Vec::new());
        while !wanted.is_empty() {
            let piece = match self.block(number_at(wanted.start), guard) {
                Some(block) => block.fetch(guard).await?.slice(block.within(&wanted)),
                None => check_plain(home, wanted.start, home.store.read(object, wanted.clone(), guard).await?)?,
            };
            wanted.start += piece.len() as u64;
            pieces.push(piece);
        }
        Ok(if pieces.len() == 1 { pieces.remove(0) } else { pieces.concat().into() })
    }

    async fn write(&self, _offset: u64, _data: Bytes, _guard: &GuardRef) -> VfsResult<()> {
        Err(VfsError::Unsupported("writing in place"))
    }

    async fn stat(&self, _guard: &GuardRef) -> VfsResult<FileStat> {
        Ok(self.source.0.stat_of(&self.source.1))
    }

    async fn set_stat(&self, _wanted: SetStat, _guard: &GuardRef) -> VfsResult<()> {
        Ok(())
    }

    async fn sync(&self, _guard: &GuardRef) -> VfsResult<()> {
        Ok(())
    }
}
