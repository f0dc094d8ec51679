//! Receives the signals that stop a node.

use anyhow::Result;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Listens for SIGTERM and SIGINT. A signal that arrives while no task is waiting is kept for the next call of `recv`.
pub(super) struct StopSignals {
    terminate: Signal,
    interrupt: Signal,
}

/// A stop signal arrived during startup.
#[derive(Debug, thiserror::Error)]
#[error("stopped before the node served")]
pub(super) struct StartInterrupted;

impl StopSignals {
    pub fn new() -> std::io::Result<Self> {
        Ok(StopSignals { terminate: signal(SignalKind::terminate())?, interrupt: signal(SignalKind::interrupt())? })
    }

    pub async fn recv(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
        }
    }

    /// Runs one step of the node's startup. If a stop signal arrives first, cancels the step and fails with
    /// [`StartInterrupted`].
    pub async fn interruptible<T>(&mut self, step: impl Future<Output = Result<T>>) -> Result<T> {
        tokio::select! {
            done = step => done,
            () = self.recv() => Err(StartInterrupted.into()),
        }
    }
}

/// Waits until two stop signals have arrived in total, counting the `received` earlier ones. Only a second signal
/// aborts transfers, even if an administrator's command began the shutdown.
pub(super) async fn second_signal(received: u32, mut recv: impl AsyncFnMut()) {
    for before in received..2 {
        recv().await;
        if before == 0 {
            tracing::info!(sender = "node", "asked to stop: it drains already, and another signal cuts its transfers");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::serve::log_exit;

    #[tokio::test]
    async fn a_first_signal_after_an_administrators_drain_cuts_nothing() {
        for (before, needed) in [(0, 2), (1, 1)] {
            let mut seen = 0;
            second_signal(before, async || seen += 1).await;
            assert_eq!(seen, needed, "{before} signals had come");
        }
    }

    #[tokio::test]
    async fn a_stop_between_two_waits_is_met_by_the_next() {
        let mut stop = StopSignals::new().expect("signals");
        stop.interruptible(async { Ok(()) }).await.expect("nobody has asked yet");
        rustix::process::kill_process(rustix::process::getpid(), rustix::process::Signal::TERM).expect("sent");
        let waited = stop.interruptible(std::future::pending::<Result<()>>()).await;
        let stopped = waited.expect_err("stopped");
        assert!(stopped.to_string().contains("stopped before"));
        log_exit(Err(stopped)).expect("who was asked to end and did has not failed");
        log_exit(Err(anyhow::anyhow!("no disk"))).expect_err("any other reason is a failure");
    }
}
