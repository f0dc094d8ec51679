//! A network share: sshfs on OpenSSH's `sftp-server`, with a delay for each request.

use std::io::{Read, Write};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use flotilla_jepsen::launch::until;
use tempfile::TempDir;

use crate::TMPFS;

const DELAY: Duration = Duration::from_millis(1);

/// A mounted share. Dropping it unmounts it.
pub struct Share {
    folder: TempDir,
    processes: [Child; 2],
    requests: Arc<AtomicU64>,
}

impl Share {
    pub async fn mount() -> Result<Share> {
        let folder = tempfile::tempdir_in(TMPFS)?;
        let [stored, mounted] = ["stored", "mounted"].map(|name| folder.path().join(name));
        [&stored.join("ready"), &mounted].into_iter().try_for_each(std::fs::create_dir_all)?;
        let mut server =
            Command::new("/usr/lib/openssh/sftp-server").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let mut client = Command::new("sshfs");
        client.args(["-f", "-o", "passive,dir_cache=no", &format!(":{}", stored.display())]).arg(&mounted);
        client.stdin(server.stdout.take().context("a pipe was asked for")?).stdout(Stdio::piped());
        let mut client = client.spawn().context("sshfs is needed: make test-needs installs it")?;
        let (from, to) = client.stdout.take().zip(server.stdin.take()).context("pipes were asked for")?;
        let share = Share { folder, processes: [client, server], requests: relay(from, to) };
        until(Duration::from_secs(10), "mounting the share", async || Ok(mounted.join("ready").exists())).await?;
        Ok(share)
    }

    pub fn path(&self) -> PathBuf {
        self.folder.path().join("mounted")
    }

    /// Returns where the server keeps the files. Checks there cause no requests.
    pub fn stored(&self) -> PathBuf {
        self.folder.path().join("stored")
    }

    pub fn requests(&self) -> u64 {
        self.requests.load(Ordering::Relaxed)
    }
}

/// Passes each SFTP packet on after the delay, and counts it. Threads sleep more exactly than tokio's timer.
fn relay(mut from: impl Read + Send + 'static, mut to: impl Write + Send + 'static) -> Arc<AtomicU64> {
    let (requests, (queue, queued)) = (Arc::new(AtomicU64::new(0)), mpsc::sync_channel(1_024));
    let counter = Arc::clone(&requests);
    std::thread::spawn(move || -> Result<()> {
        loop {
            let mut length = [0; 4];
            from.read_exact(&mut length)?;
            let mut packet = length.to_vec();
            from.by_ref().take(u32::from_be_bytes(length).into()).read_to_end(&mut packet)?;
            counter.fetch_add(1, Ordering::Relaxed);
            queue.send((Instant::now() + DELAY, packet))?;
        }
    });
    std::thread::spawn(move || {
        queued.into_iter().try_for_each(|(due, packet)| {
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
            to.write_all(&packet)
        })
    });
    requests
}

impl Drop for Share {
    fn drop(&mut self) {
        let _ = Command::new("fusermount3").arg("-uz").arg(self.path()).status();
        for process in &mut self.processes {
            let _ = process.kill().and_then(|()| process.wait());
        }
    }
}
