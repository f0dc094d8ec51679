//! A node's process in a fault run. Every exit other than a kill is recorded in the history.

use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use tokio::process::Command;

use super::clocks::Clocks;
use crate::check::cluster::{EXIT, Exit};
use crate::history::Recorder;
use crate::launch::{self, PROCESS_TIMEOUT};
use crate::net::{Network, Place};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessState {
    /// Not started, or killed by us.
    Down,
    Running,
    Frozen,
    /// Exited without being killed.
    Ended,
}

pub struct Process {
    node: Place,
    binary: PathBuf,
    folder: PathBuf,
    child: Option<launch::Process>,
    frozen: bool,
    pub starts: u64,
    recorder: Recorder,
    /// Whether the exit has been recorded.
    noted: bool,
    /// The reason why the process is currently allowed to exit by itself, if any.
    excuse: Option<ExpectedExit>,
    clocks: Clocks,
    /// The length of the stderr file before the last start.
    earlier_words: u64,
    /// Whether the disk is damaged, so that only a replacement may be started.
    pub condemned: bool,
}

/// The reason why an exit is allowed: a shutdown request or a disk fault.
struct ExpectedExit {
    why: &'static str,
    until: Option<Instant>,
}

const ERRORS: &str = "stderr.log";

/// The exit reason for a requested shutdown.
pub const SHUTDOWN_REQUESTED: &str = "asked";

impl Process {
    pub fn new(node: Place, binary: PathBuf, clocks: Clocks, cluster: &Path, recorder: Recorder) -> Process {
        let folder = cluster.join(format!("node{node}"));
        let (child, frozen, starts, noted, excuse) = (None, false, 0, false, None);
        let (earlier_words, condemned) = (0, false);
        Process {
            node,
            binary,
            folder,
            child,
            frozen,
            starts,
            recorder,
            noted,
            excuse,
            clocks,
            earlier_words,
            condemned,
        }
    }

    /// Allows the process to exit from now on, for `time` if given.
    pub fn may_end(&mut self, why: &'static str, time: Option<Duration>) {
        // Record any earlier exit first, so that it is not allowed retroactively.
        self.life();
        self.excuse = Some(ExpectedExit { why, until: time.map(|time| Instant::now() + time) });
    }
    pub fn must_live(&mut self) {
        self.life();
        self.excuse = None;
    }

    /// Starts the process on `network`, unless it is already running.
    pub fn start(&mut self, network: &Network) -> Result<()> {
        if self.life() == ProcessState::Running || self.life() == ProcessState::Frozen {
            return Ok(());
        }
        ensure!(!self.condemned, "node {} has damaged files and was not replaced", self.node);
        let errors = self.folder.join(ERRORS);
        self.earlier_words = errors.metadata().map_or(0, |found| found.len());
        let mut command = match network {
            Network::Bridge(bridge) => bridge.command(self.node, &self.binary),
            Network::Switch(_) => Command::new(&self.binary),
        };
        self.clocks.load(&self.folder, &mut command)?;
        self.child = Some(launch::Process::serve(&mut command, &self.folder.join("flotilla.toml"), &errors)?);
        (self.starts, self.noted, self.excuse) = (self.starts + 1, false, None);
        Ok(())
    }

    pub fn start_excused(&mut self, network: &Network, why: &'static str) -> Result<()> {
        self.start(network)?;
        self.excuse = Some(ExpectedExit { why, until: None });
        Ok(())
    }

    /// Returns the state of the process. The first call after the process has exited records the exit in the history.
    pub fn life(&mut self) -> ProcessState {
        let Some(child) = &mut self.child else { return ProcessState::Down };
        match child.status() {
            None if self.frozen => ProcessState::Frozen,
            None => ProcessState::Running,
            Some(status) => {
                self.note(status);
                ProcessState::Ended
            }
        }
    }

    fn note(&mut self, status: ExitStatus) {
        if std::mem::replace(&mut self.noted, true) {
            return;
        }
        let excuse = self.excuse.as_ref().filter(|one| one.until.is_none_or(|until| Instant::now() < until));
        let (node, start, excuse) = (self.node as u64, self.starts, excuse.map(|one| one.why.to_owned()));
        let exit = Exit { node, start, status: status.to_string(), well: status.success(), excuse };
        self.recorder.observe(EXIT, serde_json::json!(exit));
    }

    /// Returns the last non-empty line written to stderr since the last start.
    pub fn last_stderr_line(&self) -> String {
        let text = std::fs::read(self.folder.join(ERRORS)).unwrap_or_default();
        let text = String::from_utf8_lossy(text.get(self.earlier_words as usize..).unwrap_or_default());
        text.lines().rev().find(|line| !line.trim().is_empty()).unwrap_or_default().to_owned()
    }

    pub fn exit_code(&mut self) -> Option<i32> {
        self.child.as_mut()?.status()?.code()
    }

    fn running(&mut self) -> Result<&mut launch::Process> {
        self.child.as_mut().with_context(|| format!("node {} is not running", self.node))
    }

    pub async fn kill(&mut self) -> Result<()> {
        self.frozen = false;
        if let Some(mut child) = self.child.take() {
            let _ = child.signal(Signal::KILL);
            let status = child.wait(PROCESS_TIMEOUT).await?;
            if status.signal() != Some(Signal::KILL.as_raw()) {
                self.note(status);
            }
        }
        Ok(())
    }

    pub async fn stop(&mut self, limit: Duration) -> Result<()> {
        ensure!(self.life() != ProcessState::Ended, "node {} had ended by itself", self.node);
        self.may_end(SHUTDOWN_REQUESTED, None);
        self.running()?.signal(Signal::TERM)?;
        self.await_end(limit).await
    }

    /// Waits for a clean exit after a shutdown request.
    pub async fn await_end(&mut self, limit: Duration) -> Result<()> {
        let status = self.running()?.wait(limit).await.with_context(|| format!("node {}", self.node))?;
        self.child = None;
        self.note(status);
        ensure!(status.success(), "node {} ended with {status} when it was asked to end", self.node);
        Ok(())
    }

    pub async fn freeze(&mut self) -> Result<()> {
        self.frozen = matches!(self.life(), ProcessState::Running | ProcessState::Frozen);
        self.running()?.freeze().await
    }

    pub fn thaw(&mut self) -> Result<()> {
        if self.frozen {
            self.frozen = false;
            self.running()?.signal(Signal::CONT)?;
        }
        Ok(())
    }

    /// Returns the number of open descriptors and the resident memory in KiB.
    pub fn resources(&self) -> Option<(u64, u64)> {
        let folder = PathBuf::from(format!("/proc/{}", self.child.as_ref()?.pid.as_raw_pid()));
        let descriptors = std::fs::read_dir(folder.join("fd")).ok()?.count() as u64;
        let status = std::fs::read_to_string(folder.join("status")).ok()?;
        let resident = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
        Some((descriptors, resident.split_whitespace().next()?.parse().ok()?))
    }
}
