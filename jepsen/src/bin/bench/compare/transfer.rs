//! Measures transfers by OpenSSH's `sftp`, without their logins, and compares the copies with their source.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use super::delay::Relays;
use super::server::Server;
use super::table::Sample;
use crate::TMPFS;
use crate::files::{ensure_same, random_files};
use crate::load::new_name;

const TIMEOUT: Duration = Duration::from_secs(300);
const SSH_OPTIONS: [&str; 4] =
    ["-oIdentitiesOnly=yes", "-oStrictHostKeyChecking=no", "-oUserKnownHostsFile=/dev/null", "-oLogLevel=ERROR"];

#[derive(Clone, Copy)]
pub struct Transfer {
    pub verb: Verb,
    /// The number of uploads at once.
    pub sessions: usize,
    /// The number of files in each session.
    pub count: usize,
    pub bytes: u64,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Verb {
    Put,
    /// Asks a peer to sync each file, which Flotilla does unasked.
    PutAndSync,
    /// Uploads over stored files of the same names.
    Replace,
    Get,
}

/// The client's files, and the name of the folder from which it downloads them.
pub struct Source {
    local: TempDir,
    remote: String,
}

impl Transfer {
    pub fn is_large(self) -> bool {
        self.count == 1
    }

    /// Returns the MiB of a large file, or the number of small files.
    fn units(self) -> u64 {
        if self.is_large() { self.bytes >> 20 } else { (self.sessions * self.count) as u64 }
    }

    pub fn title(self) -> String {
        let unit = if self.is_large() { "MiB" } else { "files of 1 KiB" };
        let verb = match self.verb {
            Verb::Put => "up",
            Verb::PutAndSync => "up, OpenSSH with `put -f`",
            Verb::Replace => "up, over stored ones",
            Verb::Get => "down",
        };
        let sessions = if self.sessions > 1 { format!(", {} sessions", self.sessions) } else { String::new() };
        format!("{} {unit} {verb}{sessions}", self.units())
    }

    pub fn source(self) -> Result<Source> {
        Ok(Source { local: random_files(Path::new(TMPFS), self.count, self.bytes)?, remote: new_name() })
    }

    /// Uploads the files that are then downloaded or replaced, and checks that they come back unchanged.
    pub async fn prepare(self, server: &Server, source: &Source) -> Result<()> {
        if !matches!(self.verb, Verb::Get | Verb::Replace) {
            return Ok(());
        }
        let copy = tempfile::tempdir_in(TMPFS)?;
        let batch = put("put", source.local.path(), &source.remote) + &get(source, copy.path());
        finish(connect(server, server.ports[0]).await?, batch).await?;
        ensure_same(source.local.path(), copy.path()).await
    }

    pub async fn run(self, server: &Server, source: &Source, round: usize) -> Result<Sample> {
        match self.verb {
            Verb::Put | Verb::PutAndSync => self.upload(server, source.local.path(), round).await,
            Verb::Replace => self.replace(server, &source.remote, round).await,
            Verb::Get => self.download(server, source, round).await,
        }
    }

    async fn upload(self, server: &Server, source: &Path, round: usize) -> Result<Sample> {
        let verb = if self.verb == Verb::PutAndSync && server.is_peer() { "put -f" } else { "put" };
        let folders = Vec::from_iter((0..self.sessions).map(|_| new_name()));
        let sample = self.time(server, round, folders.iter().map(|folder| put(verb, source, folder)).collect()).await?;
        for stored in folders.iter().map(|folder| server.home.join(folder)) {
            ensure_same(source, &stored).await?;
            // Small files stay, because ext4 is slow to allocate inodes beside freshly deleted ones.
            if self.is_large() {
                std::fs::remove_dir_all(stored)?;
            }
        }
        Ok(sample)
    }

    async fn replace(self, server: &Server, folder: &str, round: usize) -> Result<Sample> {
        let new = self.source()?.local;
        let sample = self.time(server, round, vec![format!("put {}/* {folder}/\n", new.path().display())]).await?;
        ensure_same(new.path(), &server.home.join(folder)).await.map(|()| sample)
    }

    /// Times a download. A large file goes to `/dev/null`, so only [`Transfer::prepare`] compares it.
    async fn download(self, server: &Server, source: &Source, round: usize) -> Result<Sample> {
        if self.is_large() {
            return self.time(server, round, vec![get(source, Path::new("/dev/null"))]).await;
        }
        let copy = tempfile::tempdir_in(TMPFS)?;
        let sample = self.time(server, round, vec![get(source, copy.path())]).await?;
        ensure_same(source.local.path(), copy.path()).await.map(|()| sample)
    }

    /// Runs the batches at once. The nodes take turns, beginning with the second, because the first usually leads.
    async fn time(self, server: &Server, round: usize, batches: Vec<String>) -> Result<Sample> {
        let (mut relays, mut sessions) = (Relays::default(), Vec::new());
        for (batch, &port) in batches.into_iter().zip(server.ports.iter().cycle().skip(round + 1)) {
            let port = relays.for_client(server.setting, port).await?;
            sessions.push(finish(connect(server, port).await?, batch));
        }
        server.measure(async { try_join_all(sessions).await.map(|_| self.units() as f64) }).await
    }
}

fn get(source: &Source, target: &Path) -> String {
    format!("get {}/* {}\n", source.remote, target.display())
}

fn put(verb: &str, source: &Path, folder: &str) -> String {
    format!("mkdir {folder}\n{verb} {}/* {folder}/\n", source.display())
}

/// Starts `sftp`, and waits until it has logged in or ended. A distant client keeps its default cipher.
pub async fn connect(server: &Server, port: u16) -> Result<Child> {
    let mut command = Command::new("sftp");
    command.args(["-F", "none", "-b", "-", "-P", &port.to_string(), "-i"]).arg(server.key.file()).args(SSH_OPTIONS);
    command.args((!server.setting.delays_client()).then_some("-oCiphers=aes128-gcm@openssh.com"));
    command.arg(format!("{}@127.0.0.1", server.user)).kill_on_drop(true);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut sftp = command.spawn().context("OpenSSH's sftp is needed: make test-needs installs it")?;
    sftp.stdin.as_mut().context("a pipe was asked for")?.write_all(b"pwd\n").await?;
    let answer = sftp.stdout.as_mut().context("a pipe was asked for")?.read_u8();
    // `finish` reports why a client has ended.
    let _ = timeout(TIMEOUT, answer).await.context("sftp did not log in")?;
    Ok(sftp)
}

/// Runs a batch, and waits until `sftp` has ended. Returns what it has printed.
pub async fn finish(mut sftp: Child, batch: String) -> Result<String> {
    let written = sftp.stdin.take().context("a pipe was asked for")?.write_all(batch.as_bytes()).await;
    let output = timeout(TIMEOUT, sftp.wait_with_output()).await.context("sftp did not finish")??;
    ensure!(output.status.success(), "sftp: {}", String::from_utf8_lossy(&output.stderr));
    written?;
    Ok(String::from_utf8(output.stdout)?)
}
