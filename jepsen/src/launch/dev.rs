//! Starts `flotilla dev` and parses its output up to the line `ready`.

use std::path::Path;
use std::process::Stdio;

use anyhow::{Context, Result, bail};
use rustix::process::Pid;
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::{ChildStdout, Command};

use super::{PROCESS_TIMEOUT, Process};

/// A running `flotilla dev` and its nodes.
pub struct Dev {
    pub process: Process,
    pub nodes: Vec<Process>,
    /// Each node's restart command, as `dev` printed it.
    pub restarts: Vec<Vec<String>>,
    output: Lines<BufReader<ChildStdout>>,
}

impl Dev {
    pub async fn start(binary: &Path, folder: &Path, nodes: usize, offset: u16, arguments: &[String]) -> Result<Dev> {
        let (mut command, errors) = (Command::new(binary), tempfile::NamedTempFile::new()?);
        command.args(["dev", "--nodes", &nodes.to_string(), "--port-offset", &offset.to_string(), "--dir"]);
        let mut process = Process::spawn(command.arg(folder).args(arguments).stdout(Stdio::piped()), errors.path())?;
        let output = process.child.as_mut().and_then(|child| child.stdout.take()).context("a pipe was asked for")?;
        let mut dev = Dev { process, nodes: Vec::new(), restarts: Vec::new(), output: BufReader::new(output).lines() };
        match tokio::time::timeout(PROCESS_TIMEOUT, dev.read_until_ready()).await {
            Ok(Ok(())) => Ok(dev),
            failed => bail!("dev did not become ready: {failed:?}\n{}", std::fs::read_to_string(errors.path())?),
        }
    }

    async fn read_until_ready(&mut self) -> Result<()> {
        while let Some(line) = self.output.next_line().await? {
            if line == "ready" {
                return Ok(());
            }
            // `node 1 pid 4711 … restart: COMMAND`
            if let Some((_, rest)) = line.strip_prefix("node ").and_then(|rest| rest.split_once(" pid ")) {
                let pid = rest.split_whitespace().next().and_then(|pid| pid.parse().ok()).and_then(Pid::from_raw);
                let (pid, (_, restart)) = pid.zip(rest.split_once("restart: ")).with_context(|| line.clone())?;
                self.nodes.push(Process { pid, child: None });
                self.restarts.push(restart.split_whitespace().map(str::to_owned).collect());
            }
        }
        bail!("output ended before `ready`")
    }
}
