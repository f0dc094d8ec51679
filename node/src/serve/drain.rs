//! Shuts a node down gracefully: first its file transfer servers, then its sessions, then Raft.
//!
//! Raft leadership is handed over last. The node remains a voter while its transfers finish, so it could be elected
//! again if it handed over earlier.

use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::Result;
use flotilla_cluster::{Cluster, EventArchive};
use flotilla_session::EndReason;
use tokio::time::{sleep, timeout};

use super::RunningNode;
use super::signals::{StopSignals, second_signal};
use crate::config::Config;
use crate::notify;

/// The timeout of each shutdown step that follows the file transfers: closing sessions, handing over leadership, and
/// sending the last API replies.
const STEP_TIMEOUT: Duration = Duration::from_secs(4);
/// How long already connected clients may still log in after shutdown has begun. This is shorter than [`STEP_TIMEOUT`].
const LOGIN_GRACE: Duration = Duration::from_secs(2);
/// How long a balancer takes to notice that a node is not ready: two checks a second apart, plus a margin.
const BALANCER_DELAY: Duration = Duration::from_secs(3);
/// The maximum time that a shutdown takes in addition to its wait for running transfers.
const SHUTDOWN_MARGIN: Duration = Duration::from_secs(30);

impl RunningNode {
    /// Lets running transfers finish and stops the node. `signals` is the number of stop signals received so far. A
    /// second stop signal aborts the transfers.
    pub(super) async fn drain(mut self, config: &Config, stop: &mut StopSignals, signals: u32) -> Result<()> {
        let node = self.services.identity.member.node;
        tracing::info!(sender = "node", node, "draining");
        let transfer_time = config.sftp.limits()?.drain;
        self.status_updates.abort();
        notify::stopping(transfer_time + SHUTDOWN_MARGIN);
        self.services.readiness.draining.store(true, Ordering::Release);
        tokio::select! {
            () = self.drain_front_ends(config, transfer_time) => {}
            () = second_signal(signals, async || stop.recv().await) => {
                tracing::warn!(sender = "node", "asked again to stop: transfers are cut");
                self.front_ends.begin_drain();
            }
        }
        self.services.core.end_sessions(EndReason::Drained, STEP_TIMEOUT).await;
        self.background.iter().for_each(|task| task.abort());
        // With a handover, logins on other nodes wait for no election.
        let handle = &self.services.handle;
        if !handle.transfer_leadership(STEP_TIMEOUT).await && handle.status().voters.len() > 1 {
            tracing::warn!(sender = "node", "leadership could not be handed over: the others elect a leader");
        }
        self.stop_api.cancel();
        let _ = timeout(STEP_TIMEOUT, self.api).await;
        self.raft.shutdown().await;
        self.jobs.abort();
        let _ = timeout(STEP_TIMEOUT, self.services.archive.sync()).await;
        tracing::info!(sender = "node", node, "drained");
        Ok(())
    }

    async fn drain_front_ends(&mut self, config: &Config, transfer_time: Duration) {
        if has_balancer(config) {
            // Clients that arrive meanwhile are served, because not every balancer retries on another node.
            sleep(BALANCER_DELAY).await;
        }
        self.front_ends.begin_drain();
        if timeout(LOGIN_GRACE, self.front_ends.drained()).await.is_err() {
            self.services.core.drain();
            let _ = timeout(transfer_time + STEP_TIMEOUT - LOGIN_GRACE, self.front_ends.drained()).await;
        }
    }
}

/// Returns whether any listener requires the PROXY protocol, which indicates a load balancer. The balancer is
/// assumed to poll `/readyz`.
fn has_balancer(config: &Config) -> bool {
    crate::addresses::first_behind_proxy(config).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_stops_a_node_gives_it_the_time_that_its_drain_takes() {
        let stop = crate::config::SftpSection::default().drain_seconds + SHUTDOWN_MARGIN.as_secs() as u32;
        // Kubernetes also counts the time before the signal.
        let files = [
            ("systemd/flotilla.service", "TimeoutStopSec=", "", stop),
            ("docker/compose.yaml", "stop_grace_period: ", "s", stop),
            ("helm/flotilla/values.yaml", "terminationGracePeriodSeconds: ", "", stop + 5),
        ];
        for (file, key, unit, within) in files {
            let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy").join(file);
            let text = std::fs::read_to_string(&path).expect(file);
            let line = format!("{key}{within}{unit}");
            assert!(text.lines().any(|found| found.trim() == line), "{file}: {line}");
        }
    }
}
