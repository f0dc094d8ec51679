//! The global allocator. mimalloc returns memory to the system after a burst of requests, which libc's does not.

use std::time::Duration;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The interval between the calls that make mimalloc return freed memory to the system.
///
/// mimalloc retains freed memory for four seconds, for reuse by running transfers. It releases the memory only during
/// later allocations, which an idle node may never make.
const PURGE_INTERVAL: Duration = Duration::from_secs(1);

/// Starts a thread that periodically releases the memory that has been free for long enough.
pub fn start_purge_thread() -> std::io::Result<()> {
    let ask = || {
        loop {
            std::thread::sleep(PURGE_INTERVAL);
            mimalloc::collect(false);
        }
    };
    std::thread::Builder::new().name("memory".to_owned()).spawn(ask).map(drop)
}
