//! The global allocator. mimalloc returns memory to the system after a burst of requests, which libc's does not.

use std::time::Duration;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The interval between the dummy allocations that make mimalloc return freed memory to the system.
///
/// mimalloc retains freed memory for a second, for reuse by running transfers. It releases the memory only during a
/// later allocation, which an idle node may never make.
const PURGE_INTERVAL: Duration = Duration::from_secs(1);
/// The size of the dummy allocation that makes mimalloc release freed memory. It is too large to be served from a
/// thread's cache.
const DUMMY_ALLOCATION_BYTES: usize = 1 << 20;

/// Starts a thread that allocates periodically, so that freed memory is released.
pub fn start_purge_thread() -> std::io::Result<()> {
    let ask = || {
        loop {
            std::thread::sleep(PURGE_INTERVAL);
            drop(std::hint::black_box(Vec::<u8>::with_capacity(DUMMY_ALLOCATION_BYTES)));
        }
    };
    std::thread::Builder::new().name("memory".to_owned()).spawn(ask).map(drop)
}
