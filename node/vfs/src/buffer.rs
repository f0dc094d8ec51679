//! A pool that reuses large buffers while transfers run.
//!
//! The allocator gives each thread its own arena, and retains freed memory there for a second. Without reuse, a
//! transfer would take its memory again on each thread that it runs on.

use std::collections::VecDeque;
use std::ops::{Deref, DerefMut};

use parking_lot::{Mutex, MutexGuard};

/// The capacity above which buffers are pooled.
const LARGE: usize = 128 << 10;
/// The most bytes of buffers that a node retains for reuse while transfers run.
const SPARE_BYTES: usize = 32 << 20;

static POOL: Mutex<Pool> = Mutex::new(Pool::new());

/// A byte vector. A large one comes from the pool and returns to it on drop.
#[derive(Default)]
pub struct Buffer {
    data: Vec<u8>,
    is_lent: bool,
}

impl Buffer {
    pub fn with_capacity(capacity: usize) -> Self {
        let is_lent = capacity > LARGE;
        Buffer { data: if is_lent { pool().lend(capacity) } else { Vec::with_capacity(capacity) }, is_lent }
    }

    /// Grows the buffer to at least `capacity`, preserving its content.
    pub fn grow_to(&mut self, capacity: usize) {
        if self.capacity() < capacity {
            let begun = std::mem::replace(self, Buffer::with_capacity(capacity));
            self.extend_from_slice(&begun);
        }
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        if self.is_lent {
            pool().take_back(std::mem::take(&mut self.data));
        }
    }
}

impl Deref for Buffer {
    type Target = Vec<u8>;

    fn deref(&self) -> &Vec<u8> {
        &self.data
    }
}

impl DerefMut for Buffer {
    fn deref_mut(&mut self) -> &mut Vec<u8> {
        &mut self.data
    }
}

impl AsRef<[u8]> for Buffer {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}

fn pool() -> MutexGuard<'static, Pool> {
    POOL.lock()
}

struct Pool {
    lent: usize,
    /// The unused buffers, oldest first.
    spare: VecDeque<Vec<u8>>,
    spare_bytes: usize,
}

impl Pool {
    const fn new() -> Self {
        Pool { lent: 0, spare: VecDeque::new(), spare_bytes: 0 }
    }

    fn lend(&mut self, capacity: usize) -> Vec<u8> {
        self.lent += 1;
        let fitting = self.spare.iter().rposition(|spare| spare.capacity() == capacity);
        let Some(data) = fitting.and_then(|at| self.spare.remove(at)) else { return Vec::with_capacity(capacity) };
        self.spare_bytes -= capacity;
        data
    }

    fn take_back(&mut self, mut data: Vec<u8>) {
        self.lent -= 1;
        data.clear();
        self.spare_bytes += data.capacity();
        self.spare.push_back(data);
        let max = if self.lent == 0 { 0 } else { SPARE_BYTES };
        while let Some(oldest) = self.spare.pop_front_if(|_| self.spare_bytes > max) {
            self.spare_bytes -= oldest.capacity();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PART: usize = 8 << 20;

    #[test]
    fn a_buffer_is_lent_again_without_its_content() {
        let mut pool = Pool::new();
        let (_running, mut first) = (pool.lend(PART), pool.lend(PART));
        first.extend_from_slice(b"another user's");
        let address = first.as_ptr();
        pool.take_back(first);
        assert_eq!((pool.lend(PART / 2).capacity(), pool.spare_bytes), (PART / 2, PART));
        let again = pool.lend(PART);
        assert_eq!((again.as_ptr(), again.len(), pool.spare_bytes), (address, 0, 0));
    }

    #[test]
    fn spare_buffers_are_bounded_and_go_with_the_last_transfer() {
        let mut pool = Pool::new();
        let (last, others) = (pool.lend(PART), [PART; 10].map(|capacity| pool.lend(capacity)));
        others.into_iter().for_each(|data| pool.take_back(data));
        assert_eq!(pool.spare_bytes, SPARE_BYTES);
        pool.take_back(last);
        assert_eq!(pool.spare_bytes, 0);
    }
}
