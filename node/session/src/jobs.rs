//! The work that no client waits for. It builds on the core, and nothing else in this crate depends on it.
//!
//! The log records which node does each piece of work. When that node dies, the runner of another takes it over.

pub mod automations;
mod hooks;
mod moves;
mod no_links;
mod rechecks;
pub mod retention;
mod runner;
mod slotless;

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;

use crate::Core;

/// Runs all jobs until the future is dropped. Retention looks for expired files once per `retention_interval`, unless
/// that is zero.
///
/// The future is boxed, so that it is compiled here and not in the program's crate.
pub fn run(core: Arc<Core>, retention_interval: Duration) -> BoxFuture<'static, ()> {
    Box::pin(run_all(core, retention_interval))
}

async fn run_all(core: Arc<Core>, retention_interval: Duration) {
    tokio::join!(
        hooks::run(&core),
        rechecks::run(&core),
        runner::run::<moves::Moves>(&core),
        retention::run_all(&core, retention_interval),
        runner::run::<automations::Queues>(&core)
    );
}
