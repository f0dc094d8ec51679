//! Cleans up the unfinished uploads and the quota of an ending session. The task in `login/owner.rs` then closes the
//! session in the Raft log (protocol rule 2.2).

use std::sync::atomic::Ordering;

use super::Session;
use crate::session::mount::Mount;

impl Session {
    /// Ends the session. Call it once the connection is gone. Later calls do nothing.
    ///
    /// A background task waits for running operations, ends unfinished uploads, reports the quota usage, and then
    /// closes the session in the Raft log.
    pub fn finish(&self, reason: &str) {
        self.lifecycle.end(reason);
    }

    /// Waits until the session is closed in the Raft log, or the node's lease has ended.
    pub async fn closed(&self) {
        self.lifecycle.closed().await;
    }

    /// Ends the handles that the client left open, and releases the quota accounts. Call it after all operations have
    /// returned and no new one can begin.
    ///
    /// The "session ended" log line is written before the release, which may wait for a quorum.
    pub(crate) async fn clean_up(&self, reason: &str) {
        let open: Vec<_> = {
            let mut files = self.open_files.lock();
            files.drain().map(|(_, file)| file).collect()
        };
        for file in open {
            file.abandon().await;
        }
        let mounts = self.open_mounts();
        for mount in &mounts {
            for upload in mount.all_uploads() {
                upload.abandon(mount).await;
            }
        }
        // Wait for captured files that are still being measured. Their credits belong to this session.
        self.connection.jobs_done().await;
        self.log_end(reason);
        // The session is closed only after its events, so the history knows whose events a crash may have lost.
        self.return_shares().await;
        let leaving = futures::future::join_all(mounts.iter().map(Mount::leave_account));
        let _ = tokio::join!(self.flush_events(), leaving, self.forgetting.write());
        metrics::gauge!("flotilla_sessions").decrement(1.0);
    }

    /// Waits until the session's file events are in the Raft log, or the cluster has ended the node's epoch.
    async fn flush_events(&self) {
        let mut applied = self.services.cluster.applied();
        tokio::select! {
            () = self.services.journal.logged(self.last_event.load(Ordering::Relaxed)) => {}
            _ = applied.wait_for(|_| !self.state().epoch_alive(self.id.node, self.id.epoch)) => {}
        }
    }

    /// Returns the bytes uploaded and the bytes downloaded.
    pub(crate) fn bytes_moved(&self) -> (u64, u64) {
        (self.bytes_uploaded.load(Ordering::Relaxed), self.bytes_downloaded.load(Ordering::Relaxed))
    }

    fn log_end(&self, reason: &str) {
        let (bytes_uploaded, bytes_downloaded) = self.bytes_moved();
        tracing::info!(
            sender = "session_end",
            username = %self.username,
            connection_id = %self.id,
            protocol = self.connection.protocol().name(),
            remote_addr = %self.connection.remote(),
            elapsed_ms = u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX),
            bytes_uploaded,
            bytes_downloaded,
            reason,
            "session ended"
        );
    }
}
