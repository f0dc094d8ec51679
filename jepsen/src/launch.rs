//! Starts, signals and awaits `flotilla` processes for all kinds of test cluster.

mod dev;
mod ports;
mod process;
mod site;

use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use tokio::process::Command;

pub use self::dev::Dev;
pub use self::ports::{Ports, port};
pub use self::process::Process;
pub use self::site::Site;

/// The timeout for a start, an exit or a command on a busy machine.
pub const PROCESS_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns `FLOTILLA_BIN`, or the `flotilla` binary in or above the test binary's folder.
pub fn binary() -> Result<PathBuf> {
    if let Some(path) = std::env::var_os("FLOTILLA_BIN") {
        return Ok(path.into());
    }
    let own = std::env::current_exe()?;
    // Cargo puts a test into `build/CRATE/HASH/out`, below the folder of the programs.
    let found = own.ancestors().skip(1).take(5).map(|folder| folder.join("flotilla")).find(|path| path.is_file());
    found.context("no `flotilla` beside the test binary: run `cargo build -p flotilla` first")
}

/// The exit code and output of a command.
#[derive(Debug)]
pub struct Output {
    pub code: i32,
    pub stdout: String,
    pub stderr: String,
}

impl Output {
    /// Returns stdout, or an error if the command failed.
    pub fn ok(self) -> Result<String> {
        ensure!(self.code == 0, "exit code {}: {}{}", self.code, self.stdout, self.stderr);
        Ok(self.stdout)
    }
    /// Returns stderr, or an error if the command succeeded.
    pub fn refused(self) -> Result<String> {
        ensure!(self.code != 0, "it should have been refused: {}{}", self.stdout, self.stderr);
        Ok(self.stderr)
    }
}

/// Runs a command to its end.
pub async fn run(command: &mut Command) -> Result<Output> {
    let output = tokio::time::timeout(PROCESS_TIMEOUT, command.stdin(Stdio::null()).kill_on_drop(true).output()).await;
    let output = output.with_context(|| format!("{:?} took over {PROCESS_TIMEOUT:?}", command.as_std()))??;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    Ok(Output { code: output.status.code().unwrap_or(-1), stdout: text(&output.stdout), stderr: text(&output.stderr) })
}

/// Polls `check` every 20 ms until it holds, for at most `limit`.
pub async fn until(limit: Duration, what: &str, mut check: impl AsyncFnMut() -> Result<bool>) -> Result<()> {
    let end = tokio::time::Instant::now() + limit;
    let mut every = tokio::time::interval(Duration::from_millis(20));
    loop {
        every.tick().await;
        match tokio::time::timeout_at(end, check()).await {
            Ok(Ok(true)) => return Ok(()),
            Ok(Ok(false)) if tokio::time::Instant::now() < end => {}
            Ok(Err(error)) => return Err(error.context(what.to_owned())),
            _ => bail!("waited {limit:?} in vain: {what}"),
        }
    }
}
