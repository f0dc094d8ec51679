//! Controls one `flotilla` process.

use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, Command};

use super::{PROCESS_TIMEOUT, until};
use crate::rest::Rest;

/// A handle to a process. A direct child is killed when its handle is dropped.
pub struct Process {
    pub pid: Pid,
    /// The child handle, or `None` if `flotilla dev` spawned the process instead of the test.
    pub(super) child: Option<Child>,
}

impl Process {
    /// Starts `flotilla serve`. `program` is the binary or a wrapper that runs it.
    pub fn serve(program: &mut Command, config: &Path, errors: &Path) -> Result<Process> {
        Process::spawn(program.args(["serve", "--config"]).arg(config).stdout(Stdio::null()), errors)
    }

    /// Spawns `command` and appends its stderr to the file `errors`.
    pub fn spawn(command: &mut Command, errors: &Path) -> Result<Process> {
        let errors = std::fs::OpenOptions::new().create(true).append(true).open(errors)?;
        let child = command.stdin(Stdio::null()).stderr(errors).kill_on_drop(true).spawn();
        let child = child.with_context(|| format!("starting {:?}", command.as_std()))?;
        let pid = child.id().and_then(|id| Pid::from_raw(id as i32)).context("it has just started")?;
        Ok(Process { pid, child: Some(child) })
    }

    pub fn signal(&self, signal: Signal) -> Result<()> {
        // The pid of a reaped process may have been reused.
        ensure!(self.child.as_ref().is_none_or(|child| child.id().is_some()), "the process has ended");
        kill_process(self.pid, signal).context("signalling a process")
    }

    /// Sends SIGSTOP and waits until every thread has stopped, because a running thread may still reply.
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

    /// Returns the exit status of a direct child, if it has exited.
    pub fn status(&mut self) -> Option<ExitStatus> {
        self.child.as_mut()?.try_wait().ok()?
    }

    /// Waits for a direct child to exit.
    pub async fn wait(&mut self, limit: Duration) -> Result<ExitStatus> {
        let ended = tokio::time::timeout(limit, self.child.as_mut().context("it is a child of dev")?.wait()).await;
        Ok(ended.with_context(|| format!("the process did not end within {limit:?}"))??)
    }

    /// Returns whether the last thread has exited, which releases the sockets and locks.
    pub fn is_gone(&mut self) -> bool {
        self.status().is_some() || !Path::new(&format!("/proc/{}", self.pid.as_raw_pid())).exists()
    }

    pub async fn gone(&mut self) -> Result<()> {
        until(PROCESS_TIMEOUT, "the process is gone", async || Ok(self.is_gone())).await
    }

    /// Waits until the node answers `GET /livez` with status 200. Fails if the process exits first.
    pub async fn answers(&mut self, admin_port: u16) -> Result<()> {
        until(PROCESS_TIMEOUT, "the node answers", async || match self.status() {
            Some(status) => bail!("it ended with {status}"),
            None => Ok(Rest::new(admin_port, None).get("/livez").await.is_ok_and(|(status, _)| status == 200)),
        })
        .await
    }
}
