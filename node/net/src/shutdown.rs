//! The graceful shutdown of one server's connections.

use std::time::Duration;

use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// The tasks of a server's connections, and the signals that end them.
#[derive(Clone, Default)]
pub struct Shutdown {
    pub tasks: TaskTracker,
    /// Cancelled when a drain begins. Connections then end as soon as they have no transfer.
    pub drain: CancellationToken,
    /// Cancelled when the drain is over. All remaining connections are then closed by force.
    pub stop: CancellationToken,
}

impl Shutdown {
    /// Gives the connections `time` to finish, stops the rest, and waits until all have ended.
    pub async fn run(&self, time: Duration) {
        self.drain.cancel();
        self.tasks.close();
        if tokio::time::timeout(time, self.tasks.wait()).await.is_err() {
            tracing::info!(connections = self.tasks.len(), "drain time is over, cutting what is left");
        }
        self.stop.cancel();
        self.tasks.wait().await;
    }
}
