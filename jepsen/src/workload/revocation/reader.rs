//! A client that stalls a download, to detect data that the server sends after revoking the session.
//!
//! The client requests more data than the socket buffers hold, and reads nothing until the revocation is acknowledged.
//! Any byte that arrives later was sent by a revoked session.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use russh_sftp::protocol::{FileAttributes, OpenFlags};
use serde_json::json;

use super::{Credentials, World};
use crate::client::Sftp;
use crate::net::Network;
use crate::workload::ssh::{self, ChangeOutcome};

/// The size of each read.
const PART: u32 = 128 << 10;
/// The number of SFTP read requests in the stalled download. They total 16 MiB.
const PARTS: usize = 128;
const STEP: Duration = Duration::from_secs(5);
/// How long no data must arrive before a download counts as stalled. The socket buffers are then full, or the node is
/// down.
const STILL: Duration = Duration::from_millis(100);
/// How long the client reads from its socket after the revocation is acknowledged.
const READS: Duration = Duration::from_millis(500);

pub(super) struct Reader {
    pub process: u64,
    node: usize,
    from_ns: u64,
    sftp: Sftp,
}

impl Reader {
    /// Opens a session and stalls its download. Returns `None` if a step fails, as it may under faults.
    pub async fn stall(world: &World, credentials: &Credentials, node: usize) -> Option<Reader> {
        let (from_ns, process) = (world.recorder.now_ns(), world.recorder.process());
        let sftp = credentials.login(world.fleet.sftp(node)).await.ok()?;
        let made = ssh::upload(&sftp, "/read", &vec![7; PART as usize], None, STEP).await;
        if made != ChangeOutcome::Done {
            return None;
        }
        let opening = sftp.raw.open("/read", OpenFlags::READ, FileAttributes::empty());
        let handle = tokio::time::timeout(STEP, opening).await.ok()?.ok()?.handle;
        sftp.valve.close();
        for _ in 0..PARTS {
            let (raw, handle) = (Arc::clone(&sftp.raw), handle.clone());
            tokio::spawn(async move { raw.read(handle, 0, PART).await });
        }
        let reader = Reader { process, node, from_ns, sftp };
        tokio::time::timeout(STEP, reader.still()).await.ok()?;
        Some(reader)
    }

    pub fn address(&self) -> SocketAddr {
        self.sftp.valve.local_address()
    }

    fn arrived(&self) -> u64 {
        self.sftp.valve.arrived().unwrap_or(0)
    }

    async fn still(&self) {
        let mut before = self.arrived();
        loop {
            tokio::time::sleep(STILL).await;
            let now = self.arrived();
            if now == before && now > 0 {
                return;
            }
            before = now;
        }
    }

    /// Resumes reading and records the bytes that arrive. Call this as soon as the revocation is acknowledged.
    pub async fn go_on(self, world: &World, user: &str) {
        let at_reply = self.arrived();
        self.sftp.valve.open();
        tokio::time::sleep(READS).await;
        let later = self.arrived();
        // A relay still forwards data that it received earlier.
        let direct = matches!(world.fleet.network, Network::Bridge(_));
        let asked_for = u64::from(PART) * PARTS as u64;
        let value = json!({
            "user": user, "session": self.process, "node": self.node, "from_ns": self.from_ns, "direct": direct,
            "stalled": at_reply < asked_for, "at_reply": at_reply, "later": later,
        });
        world.recorder.observe("W3.received", value);
    }
}
