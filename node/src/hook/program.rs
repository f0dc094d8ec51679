//! Runs a program as the hook. It gets no arguments and no shell, so file names cannot inject commands.

use std::process::Stdio;

use anyhow::{Context, Result};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::{Child, Command};

use super::{DeliveryFailure, HookPayload};

/// The exit code with which a program asks for a later call, from `sysexits.h`.
const EX_TEMPFAIL: i32 = 75;

/// Prepares a program that inherits nothing from the node, and leads a [`ProcessGroup`].
pub fn isolated(program: &str) -> Command {
    let mut command = Command::new(program);
    command.env_clear().env("PATH", "/usr/local/bin:/usr/bin:/bin");
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).process_group(0);
    command
}

pub(super) async fn run(program: &str, facts: &HookPayload) -> Result<()> {
    let mut command = isolated(program);
    command.envs(facts.variables("SFTPGO")).envs(facts.variables("FLOTILLA"));
    let mut group =
        ProcessGroup(command.spawn().with_context(|| program.to_owned()).context(DeliveryFailure { pause: None })?);
    let status = group.0.wait().await?;
    let failure = || anyhow::anyhow!("{program} ended with {status}");
    match status.code() {
        Some(0) => Ok(()),
        Some(EX_TEMPFAIL) | None => Err(failure().context(DeliveryFailure { pause: None })),
        Some(_) => Err(failure()),
    }
}

/// A guard for the hook's child process. Dropping the guard while the child runs kills its whole process group.
pub struct ProcessGroup(pub Child);

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        if let Some(leader) = self.0.id().and_then(|id| Pid::from_raw(id.cast_signed())) {
            let _ = kill_process_group(leader, Signal::KILL);
        }
    }
}
