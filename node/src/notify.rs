//! Notifications to systemd: readiness, status, reloading, stopping and watchdog pings.
//!
//! Without `NOTIFY_SOCKET`, readiness changes are only logged.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use sd_notify::NotifyState;
use tokio::time::Instant;

use crate::readiness::NodeReadiness;

/// The interval for polling the node's readiness.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long a change in the node's readiness must last before it is logged.
const LOG_DELAY: Duration = Duration::from_secs(3);

/// Whether the `READY` notification has been sent to systemd. The flag is global because a process has only one
/// notification socket.
static READY_SENT: AtomicBool = AtomicBool::new(false);

/// Reports the node's readiness to systemd and the log, until the task is aborted.
pub async fn report_readiness(readiness: Arc<NodeReadiness>) {
    let mut ticks = tokio::time::interval(POLL_INTERVAL);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let (mut reported, mut since, mut logged) = (String::new(), Instant::now(), None);
    loop {
        ticks.tick().await;
        let waits_for = readiness.waits_for();
        if waits_for.is_none() && !READY_SENT.swap(true, Ordering::AcqRel) {
            send(&[NotifyState::Ready]);
        }
        let status = waits_for.as_deref().unwrap_or("serving");
        if reported != status {
            send(&[NotifyState::Status(status)]);
            status.clone_into(&mut reported);
            since = Instant::now();
        }
        if logged != waits_for && since.elapsed() > LOG_DELAY {
            match &waits_for {
                Some(why) => tracing::warn!(sender = "node", why, "not ready"),
                None => tracing::info!(sender = "node", "ready"),
            }
            logged = waits_for;
        }
    }
}

/// Notifies systemd that a configuration reload has begun. The caller must call [`reloaded`] when the reload ends.
pub fn reloading() {
    // During startup, systemd would take the READY that ends a reload as the end of the startup.
    if !READY_SENT.load(Ordering::Acquire) {
        return;
    }
    match NotifyState::monotonic_usec_now() {
        Ok(now) => send(&[NotifyState::Reloading, now]),
        Err(error) => tracing::warn!(%error, "no monotonic clock for systemd"),
    }
}

pub fn reloaded() {
    if READY_SENT.load(Ordering::Acquire) {
        send(&[NotifyState::Ready]);
    }
}

/// Notifies systemd that the node is shutting down, and extends the service's stop timeout to `within`.
pub fn stopping(within: Duration) {
    let within = u32::try_from(within.as_micros()).unwrap_or(u32::MAX);
    let status = NotifyState::Status("draining: transfers that run may end");
    send(&[NotifyState::Stopping, NotifyState::ExtendTimeoutUsec(within), status]);
}

pub fn ping_watchdog() {
    send(&[NotifyState::Watchdog]);
}

/// Sends a notification. A failure is only logged, because the node can serve without systemd.
fn send(states: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(states) {
        tracing::warn!(%error, "systemd could not be told");
    }
}
