//! A client that stalls a download, to detect data that the server sends after revoking the session.
//!
//! The client requests more data than the socket buffers hold, and reads nothing until the revocation is acknowledged.
//! Any byte that arrives later was sent by a revoked session.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use russh_sftp::protocol::{FileAttributes, OpenFlags};
use serde_json::json;
use tokio::fs::File;
use tokio::io::AsyncReadExt;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::{Credentials, Session, World};
use crate::client::ftps::{Ftps, Transfer};
use crate::client::https::{Https, Request};
use crate::client::{Sftp, Valve};
use crate::net::Network;
use crate::workload::ssh::ChangeOutcome;

/// The size of each read.
const PART: u32 = 128 << 10;
/// The number of SFTP read requests in the stalled download. They total 16 MiB.
const PARTS: usize = 128;
const DOWNLOAD_BYTES: u64 = PART as u64 * PARTS as u64;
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
    session: Session,
    /// The valve of the socket that carries the download.
    valve: Valve,
    _reads: JoinSet<()>,
}

impl Reader {
    /// Opens a session and stalls its download. Returns `None` if a step fails, as it may under faults.
    pub async fn stall(world: &World, credentials: &Credentials, node: usize) -> Option<Reader> {
        let (from_ns, process) = (world.recorder.now_ns(), world.recorder.process());
        let session = credentials.login(world, credentials.route(world, node, process).direct()).await.ok()?;
        let made = session.upload("/read", &vec![7; PART as usize], None, STEP).await;
        if made != ChangeOutcome::Done {
            return None;
        }
        let (home, mut reads) = (world.fleet.files().join(&credentials.user), JoinSet::new());
        let valve = match &session {
            Session::Sftp(sftp) => timeout(STEP, download_by_sftp(sftp, &mut reads)).await,
            Session::Ftps(ftps) => timeout(STEP, download_by_ftps(ftps, &home, &mut reads)).await,
            Session::Https(portal) => timeout(STEP, download_by_https(&portal.https, &home)).await,
        };
        let reader = Reader { process, node, from_ns, session, valve: valve.ok()?.ok()?, _reads: reads };
        timeout(STEP, reader.still()).await.ok()?;
        Some(reader)
    }

    pub fn address(&self) -> SocketAddr {
        self.session.local_address()
    }

    fn arrived(&self) -> u64 {
        self.valve.arrived().unwrap_or(0)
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
        self.valve.open();
        tokio::time::sleep(READS).await;
        let later = self.arrived();
        // A relay still forwards data that it received earlier.
        let direct = matches!(world.fleet.network, Network::Bridge(_));
        let value = json!({
            "user": user, "session": self.process, "node": self.node, "from_ns": self.from_ns, "direct": direct,
            "stalled": at_reply < DOWNLOAD_BYTES, "at_reply": at_reply, "later": later,
            "protocol": self.session.protocol(),
        });
        world.recorder.observe("W3.received", value);
    }
}

/// Requests the same part of the file many times, and returns the closed valve.
async fn download_by_sftp(sftp: &Sftp, reads: &mut JoinSet<()>) -> Result<Valve> {
    let handle = sftp.raw.open("/read", OpenFlags::READ, FileAttributes::empty()).await?.handle;
    sftp.valve.close();
    for _ in 0..PARTS {
        let (raw, handle) = (Arc::clone(&sftp.raw), handle.clone());
        reads.spawn(async move { _ = raw.read(handle, 0, PART).await });
    }
    Ok(sftp.valve.clone())
}

/// Requests the whole file, and returns the closed valve of the data connection.
async fn download_by_ftps(ftps: &Ftps, home: &Path, reads: &mut JoinSet<()>) -> Result<Valve> {
    let Transfer { mut stream, valve, .. } = with_long_file(home, ftps.transfer("RETR /read", 0)).await?;
    stream.read_u8().await?;
    valve.close();
    reads.spawn(async move { _ = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await });
    Ok(valve)
}

/// Requests the whole file, and returns the closed valve.
async fn download_by_https(https: &Https, home: &Path) -> Result<Valve> {
    let begun = async {
        https.valve.close();
        let before = https.valve.arrived()?;
        drop(https.send(Request { method: "GET", path: "/read", ..Request::default() }).await?);
        while https.valve.arrived()? <= before {
            tokio::time::sleep(STILL / 10).await;
        }
        Ok(https.valve.clone())
    };
    with_long_file(home, begun).await
}

/// Makes the file long while a download of it begins. A hole takes no room on a small disk.
async fn with_long_file<T>(home: &Path, begin: impl Future<Output = Result<T>>) -> Result<T> {
    let stored = home.join("read");
    File::options().write(true).open(&stored).await?.set_len(DOWNLOAD_BYTES).await?;
    let begun = begin.await;
    // A simulated disk holds the hole in memory, until the file's removal is durable.
    tokio::fs::remove_file(stored).await?;
    File::open(home).await?.sync_all().await?;
    begun
}
