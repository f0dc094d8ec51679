//! Runs another project's server from a shell script. Its mounts and processes end with its namespaces.

use std::fs::File;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, bail};
use flotilla_jepsen::launch::{Process, until};
use tokio::process::Command;

/// The time allowed for a peer's download and start.
const START_TIMEOUT: Duration = Duration::from_secs(300);

pub struct Peer {
    process: Process,
    /// The name and the version.
    pub title: String,
    pub home: PathBuf,
}

impl Peer {
    /// Calls the function `run_NAME` of `script` in the new folder `parent/NAME`, and waits until `port` is open. The
    /// script has `peer.sh` as its prelude, and `variables` in its environment.
    pub async fn start(
        script: &str,
        name: &str,
        port: u16,
        parent: &Path,
        variables: &[(&str, String)],
    ) -> Result<Peer> {
        let (folder, mut command) = (parent.join(name), Command::new("setpriv"));
        command.args(["--pdeathsig", "KILL", "unshare", "--mount", "--pid", "--fork", "--kill-child"]);
        command.args((!rustix::process::geteuid().is_root()).then_some("--map-current-user"));
        command.args(["bash", "-c", &[include_str!("peer.sh"), script, "start"].concat(), name]);
        command.env("PORT", port.to_string()).envs(variables.iter().cloned()).current_dir(parent);
        let log = folder.with_extension("log");
        command.stdout(File::options().create(true).append(true).open(&log)?);
        let mut process = Process::spawn(&mut command, &log)?;
        let listens = async || match process.status() {
            Some(status) => bail!("{status}: {}", std::fs::read_to_string(&log)?.trim()),
            None => Ok(TcpStream::connect(("127.0.0.1", port)).is_ok()),
        };
        until(START_TIMEOUT, "starting it", listens).await?;
        let title = format!("{name} {}", std::fs::read_to_string(folder.join("version"))?.trim());
        Ok(Peer { process, title, home: folder.join("home") })
    }

    /// Returns the ancestor of all the server's processes.
    pub fn pid(&self) -> i32 {
        self.process.pid.as_raw_pid()
    }

    /// Returns the server's processes, without `unshare` and the shell.
    pub fn processes(&self) -> Vec<i32> {
        crate::usage::tree(self.pid()).into_iter().skip(2).collect()
    }
}
