//! A pool of Argon2 working memory.
//!
//! glibc retains the 19 MiB that a thread frees in that thread's arena. Without the pool, a node's blocking threads
//! hold a gigabyte after 600 logins.

use argon2::{Block, Params};
use parking_lot::Mutex;

/// The maximum number of Argon2 memory buffers retained for reuse. A small machine computes this many hashes
/// concurrently.
const MAX_POOLED: usize = 4;

static BLOCKS: Mutex<Vec<Vec<Block>>> = Mutex::new(Vec::new());

/// Runs `compute` with the memory that `params` require. An array larger than the default 19 MiB is not pooled.
pub(crate) fn with_blocks<R>(params: &Params, compute: impl FnOnce(&mut [Block]) -> R) -> R {
    let count = params.block_count();
    let mut blocks = lock().pop().unwrap_or_default();
    if blocks.len() < count {
        blocks.resize(count, Block::new());
    }
    let result = compute(&mut blocks[..count]);
    if blocks.len() <= Params::default().block_count() {
        let mut kept = lock();
        if kept.len() < MAX_POOLED {
            kept.push(blocks);
        }
    }
    result
}

fn lock() -> parking_lot::MutexGuard<'static, Vec<Vec<Block>>> {
    BLOCKS.lock()
}
