//! Runs shell scripts with real client programs against a lab.

use anyhow::{Result, ensure};
use tokio::process::Command;

use super::{Lab, binary};
use crate::launch;

impl Lab {
    /// Runs a Bash script in the lab's folder, with `shell.sh` as its prelude, and returns its stdout.
    pub async fn shell(&self, script: &str) -> Result<String> {
        let mut bash = Command::new("bash");
        bash.arg("-c").arg([include_str!("shell.sh"), script].concat()).current_dir(self.folder());
        bash.env("PROGRAM", binary()?).env("FILES", self.files()).env("PORT", self.sftp_port(1).to_string());
        bash.env("FLOTILLA_ENDPOINT", format!("http://127.0.0.1:{}", self.admin_port(1)));
        let output = launch::run(bash.env("FLOTILLA_TOKEN", self.admin_token()?)).await?;
        ensure!(output.code == 0, "{}{}{}", self.log_tails(), output.stdout, output.stderr);
        Ok(output.stdout)
    }
}
