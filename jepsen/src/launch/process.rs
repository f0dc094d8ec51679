//! A process of the product.

use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, Command};

use super::{PATIENCE, until};
use crate::rest::Rest;

/// One that was started here is killed when it is dropped.
pub struct Process {
    pub pid: Pid,
    /// `None`: it is a child of `dev`.
    pub(super) child: Option<Child>,
}

impl Process {
    /// `flotilla serve`, where `program` is the binary or something that runs it.
    pub fn serve(program: &mut Command, config: &Path, errors: &Path) -> Result<Process> {
        Process::spawn(program.args(["serve", "--config"]).arg(config).stdout(Stdio::null()), errors)
    }

    /// Its standard error is appended to `errors`.
    pub fn spawn(command: &mut Command, errors: &Path) -> Result<Process> {
        let errors = std::fs::OpenOptions::new().create(true).append(true).open(errors)?;
        let child = command.stdin(Stdio::null()).stderr(errors).kill_on_drop(true).spawn();
        let child = child.with_context(|| format!("starting {:?}", command.as_std()))?;
        let pid = child.id().and_then(|id| Pid::from_raw(id as i32)).context("it has just started")?;
        Ok(Process { pid, child: Some(child) })
    }

    pub fn signal(&self, signal: Signal) -> Result<()> {
        // Once it is reaped, its pid may be another's.
        ensure!(self.child.as_ref().is_none_or(|child| child.id().is_some()), "the process has ended");
        kill_process(self.pid, signal).context("signalling a process")
    }

    /// A thread that SIGSTOP has not reached yet may still answer, so this waits for all of them.
    pub async fn freeze(&self) -> Result<()> {
        self.signal(Signal::STOP)?;
        let mut every = tokio::time::interval(Duration::from_millis(2));
        for _ in 0..2_500 {
            every.tick().await;
            let mut tasks = std::fs::read_dir(format!("/proc/{}/task", self.pid.as_raw_pid()))?.flatten();
            let is_stopped = |stat: String| stat.rsplit(") ").next().is_some_and(|rest| rest.starts_with('T'));
            if tasks.all(|task| std::fs::read_to_string(task.path().join("stat")).is_ok_and(is_stopped)) {
                return Ok(());
            }
        }
        bail!("not every thread stopped within 5 s")
    }

    /// How one that was started here has ended, if it has.
    pub fn status(&mut self) -> Option<ExitStatus> {
        self.child.as_mut()?.try_wait().ok()?
    }

    /// Waits for one that was started here.
    pub async fn wait(&mut self, limit: Duration) -> Result<ExitStatus> {
        let ended = tokio::time::timeout(limit, self.child.as_mut().context("it is a child of dev")?.wait()).await;
        Ok(ended.with_context(|| format!("the process did not end within {limit:?}"))??)
    }

    /// Whether its last thread has ended, and with it its sockets and locks.
    pub fn is_gone(&mut self) -> bool {
        self.status().is_some() || !Path::new(&format!("/proc/{}", self.pid.as_raw_pid())).exists()
    }

    pub async fn gone(&mut self) -> Result<()> {
        until(PATIENCE, "the process is gone", async || Ok(self.is_gone())).await
    }

    /// Waits for `/livez`.
    pub async fn answers(&mut self, admin_port: u16) -> Result<()> {
        until(PATIENCE, "the node answers", async || match self.status() {
            Some(status) => bail!("it ended with {status}"),
            None => Ok(Rest::new(admin_port, None).get("/livez").await.is_ok_and(|(status, _)| status == 200)),
        })
        .await
    }
}
