//! Runs blocking disk work off the async threads.

use std::io;

/// Runs `work` on the blocking pool. The seeded simulation has only one thread, so there it runs in place.
pub async fn run<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> io::Result<T> {
    if cfg!(feature = "simulation") {
        return work();
    }
    tokio::task::spawn_blocking(work).await.map_err(io::Error::other)?
}
