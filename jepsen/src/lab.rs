//! A test cluster on loopback, run by `flotilla dev` in a temporary folder. Faults are injected with signals.

mod mount;
mod plan;
mod shell;
mod sshd;

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use rustix::process::Signal;
use tokio::process::Command;

pub use self::mount::{FillGuard, Mount};
pub use self::plan::Plan;
pub use self::sshd::Sshd;
use crate::launch::{self, Dev, Process, Site};
pub use crate::launch::{Ports, binary};
use crate::rest::Rest;

/// A running cluster. Dropping it ends `dev`, which ends its nodes.
pub struct Lab {
    dev: Dev,
    /// The small tmpfs mounts, each with its path relative to the test cluster's folder.
    mounts: Vec<(String, Mount)>,
    site: Site,
}

impl std::ops::Deref for Lab {
    type Target = Site;

    fn deref(&self) -> &Site {
        &self.site
    }
}

impl Lab {
    pub fn plan(nodes: usize) -> Plan {
        Plan::new(nodes)
    }

    /// Starts a test cluster of `nodes` nodes, and waits until it is ready.
    pub async fn start(nodes: usize) -> Result<Lab> {
        Lab::plan(nodes).start().await
    }

    /// Starts a test cluster with extra arguments for `flotilla dev`.
    pub async fn start_with(nodes: usize, arguments: &[&str]) -> Result<Lab> {
        Lab::plan(nodes).arguments(arguments).start().await
    }

    /// Returns a builder for a test cluster with extra settings for each node. `config` receives the node's number and
    /// the port offset, and returns TOML for the node's `conf.d`.
    pub fn plan_configured(nodes: usize, config: impl Fn(u16, u16) -> String) -> Result<Plan> {
        let ports = Ports::claim()?;
        let settings = (1..=nodes).map(|node| (node, config(node as u16, ports.offset))).collect();
        Ok(Lab::plan(nodes).on(ports, settings))
    }

    /// Returns the tmpfs that [`Plan::mount`] added at `path`.
    pub fn mounted(&self, path: &str) -> Result<&Mount> {
        let found = self.mounts.iter().find(|(own, _)| own == path);
        found.map(|(_, mount)| mount).with_context(|| format!("nothing is mounted at {path}"))
    }
    pub fn size(&self) -> usize {
        self.dev.nodes.len()
    }

    pub fn demo_password(&self) -> Result<String> {
        Ok(std::fs::read_to_string(self.folder().join("demo.password"))?.trim().to_owned())
    }
    pub fn admin_token(&self) -> Result<String> {
        Ok(std::fs::read_to_string(self.folder().join("admin.token"))?.trim().to_owned())
    }
    pub fn rest(&self, node: usize) -> Result<Rest> {
        Ok(Rest::new(self.admin_port(node), Some(self.admin_token()?)))
    }

    /// Runs a `flotilla` command against a node. Returns whether it succeeded, and its stdout and stderr joined.
    pub async fn cli(&self, node: usize, arguments: &[&str]) -> Result<(bool, String)> {
        let endpoint = format!("http://127.0.0.1:{}", self.admin_port(node));
        let mut command = Command::new(binary()?);
        command.args(arguments).args(["--endpoint", &endpoint, "--token-file"]);
        let output = launch::run(command.arg(self.folder().join("admin.token"))).await?;
        Ok((output.code == 0, output.stdout + &output.stderr))
    }

    /// Creates a user with the given limits and the password from [`password_of`].
    pub async fn user(&self, name: &str, max_sessions: u32, quota_size: u64, quota_files: u64) -> Result<()> {
        let body = serde_json::json!({
            "username": name, "password": password_of(name), "status": 1, "permissions": {"/": ["*"]},
            "max_sessions": max_sessions, "quota_size": quota_size, "quota_files": quota_files,
        });
        let (status, answer) = self.rest(1)?.post("/api/v2/users", &body).await?;
        ensure!(status == 201, "creating {name}: {status} {answer}");
        Ok(())
    }

    /// Causes `count` commits by creating users through a node, eight at a time.
    pub async fn commits(&self, node: usize, prefix: &str, count: usize) -> Result<()> {
        use futures::stream::{self, StreamExt, TryStreamExt};
        let rest = self.rest(node)?;
        let made = (0..count).map(|n| {
            let body =
                serde_json::json!({"username": format!("{prefix}{n}"), "status": 1, "permissions": {"/": ["*"]}});
            let rest = rest.clone();
            async move {
                let (status, answer) = rest.post("/api/v2/users", &body).await?;
                ensure!(status == 201, "{status} {answer}");
                Ok(())
            }
        });
        stream::iter(made).buffer_unordered(8).try_collect().await
    }

    /// Returns the leader according to the first node that knows one.
    pub async fn leader(&self) -> Result<usize> {
        for node in 1..=self.size() {
            if let Ok((200, answer)) = self.rest(node)?.get("/api/v2/cluster").await
                && let Some(leader) = answer["leader"].as_u64()
            {
                return Ok(leader as usize);
            }
        }
        bail!("no node knows a leader")
    }

    /// The process id of a node.
    pub fn pid(&self, node: usize) -> i32 {
        self.dev.nodes[node - 1].pid.as_raw_pid()
    }

    pub fn pids(&self) -> Vec<i32> {
        (1..=self.size()).map(|node| self.pid(node)).collect()
    }

    pub fn signal(&self, node: usize, signal: Signal) -> Result<()> {
        self.dev.nodes[node - 1].signal(signal)
    }
    /// Sends SIGKILL.
    pub fn kill(&mut self, node: usize) -> Result<()> {
        self.signal(node, Signal::KILL)
    }
    /// Sends SIGKILL to all nodes. Before a drop, that saves the seconds of an orderly stop.
    pub fn kill_all(&self) {
        for node in &self.dev.nodes {
            let _ = node.signal(Signal::KILL);
        }
    }
    /// Sends SIGSTOP and waits until every thread has stopped, because a running thread may still reply.
    pub async fn freeze(&self, node: usize) -> Result<()> {
        self.dev.nodes[node - 1].freeze().await
    }
    pub fn thaw(&self, node: usize) -> Result<()> {
        self.signal(node, Signal::CONT)
    }

    /// Waits until a node's last thread has exited, which releases its sockets and locks.
    pub async fn gone(&mut self, node: usize) -> Result<()> {
        self.dev.nodes[node - 1].gone().await
    }

    pub fn is_gone(&mut self, node: usize) -> bool {
        self.dev.nodes[node - 1].is_gone()
    }

    /// Sends SIGTERM and waits for the node to exit.
    pub async fn stop(&mut self, node: usize) -> Result<()> {
        self.signal(node, Signal::TERM)?;
        self.gone(node).await
    }

    /// Starts a node that is expected to fail, and returns its stderr.
    pub async fn refuses_to_start(&mut self, node: usize) -> Result<String> {
        self.gone(node).await?;
        let line = &self.dev.restarts[node - 1];
        launch::run(Command::new(&line[0]).args(&line[1..])).await?.refused()
    }

    /// Waits until the cluster lists `wanted` sessions. A closed session leaves the list only after its quota usage is
    /// committed.
    pub async fn sessions_left(&self, wanted: usize) -> Result<()> {
        self.until(Duration::from_secs(10), "the other sessions are closed", async || {
            let (_, sessions) = self.rest(1)?.get("/api/v2/connections").await?;
            Ok(sessions.as_array().is_some_and(|list| list.len() == wanted))
        })
        .await
    }

    /// Starts a killed node with the command that `dev` printed, and waits until it answers `/livez`.
    pub async fn restart(&mut self, node: usize) -> Result<()> {
        self.restart_under(node, &[]).await
    }

    /// Like [`Lab::restart`], but under a wrapper command such as `faketime` or `unshare`.
    pub async fn restart_under(&mut self, node: usize, wrapper: &[&str]) -> Result<()> {
        self.gone(node).await?;
        let log = self.folder().join(format!("node{node}.restarted.log"));
        let own = self.dev.restarts[node - 1].iter().map(String::as_str);
        let line: Vec<&str> = wrapper.iter().copied().chain(own).collect();
        self.dev.nodes[node - 1] = Process::spawn(Command::new(line[0]).args(&line[1..]), &log)?;
        self.dev.nodes[node - 1].answers(self.site.admin_port(node)).await.with_context(|| self.log_tails())
    }

    /// Waits until every node is ready.
    pub async fn until_ready(&self, limit: Duration) -> Result<()> {
        for node in 1..=self.size() {
            let what = format!("node {node} is ready");
            self.until(limit, &what, async || {
                Ok(Rest::new(self.admin_port(node), None).get("/readyz").await.is_ok_and(|(status, _)| status == 200))
            })
            .await?;
        }
        Ok(())
    }

    /// Polls `check` every 20 ms until it holds, for at most `limit`. An error includes the nodes' logs.
    pub async fn until(&self, limit: Duration, what: &str, check: impl AsyncFn() -> Result<bool>) -> Result<()> {
        launch::until(limit, what, check).await.with_context(|| self.log_tails())
    }

    /// Returns a node's log as JSON lines, without any incomplete last line.
    pub fn log(&self, node: usize) -> String {
        let mut log = std::fs::read_to_string(self.folder().join(format!("node{node}/node.log"))).unwrap_or_default();
        log.truncate(log.rfind('\n').map_or(0, |end| end + 1));
        log
    }

    /// A node's log lines in which `key` is `value`. Every line must be a JSON object with a time and a level.
    pub fn logged(&self, node: usize, key: &str, value: &str) -> Result<Vec<serde_json::Value>> {
        let mut found = Vec::new();
        for line in self.log(node).lines() {
            let line: serde_json::Value = serde_json::from_str(line).with_context(|| format!("not JSON: {line}"))?;
            ensure!(line["time"].is_string() && line["level"].is_string(), "no time or level: {line}");
            if line[key] == value {
                found.push(line);
            }
        }
        Ok(found)
    }

    /// Returns the reasons that `/readyz` reports, or an empty string if the node is ready.
    pub async fn unready(&self, node: usize) -> Result<String> {
        let (status, answer) = Rest::new(self.admin_port(node), None).get("/readyz").await?;
        Ok(if status == 200 { String::new() } else { answer["reasons"].to_string() })
    }

    /// Returns the last lines of each node's log, for failure messages.
    pub fn log_tails(&self) -> String {
        let mut text = String::new();
        for node in 1..=self.size() {
            let log = self.log(node);
            let lines: Vec<&str> = log.lines().collect();
            let tail = lines[lines.len().saturating_sub(15)..].join("\n");
            text.push_str(&format!("--- node {node}\n{tail}\n"));
        }
        text
    }

    /// Writes a file directly into a user's home, bypassing the server.
    pub fn seed(&self, username: &str, name: &str, size: u64) -> Result<()> {
        let home = self.files().join(username);
        std::fs::create_dir_all(&home)?;
        Ok(std::fs::write(home.join(name), crate::client::pattern(0, size as usize))?)
    }

    /// Returns the total size and the number of the files directly in a user's home.
    pub fn stored(&self, username: &str) -> Result<(u64, u64)> {
        let mut sum = (0, 0);
        for entry in std::fs::read_dir(self.files().join(username))? {
            let meta = entry?.metadata()?;
            if meta.is_file() {
                sum = (sum.0 + meta.len(), sum.1 + 1);
            }
        }
        Ok(sum)
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        for node in &self.dev.nodes {
            let _ = node.signal(Signal::CONT);
        }
        let _ = self.dev.process.signal(Signal::TERM);
        // `dev` stops its nodes on SIGTERM. After this wait, `kill_on_drop` kills it.
        for _ in 0..200 {
            if self.dev.process.status().is_some() {
                return;
            }
            std::thread::sleep(Duration::from_millis(50));
        }
    }
}

/// Returns the password that [`Lab::user`] sets for `name`.
pub fn password_of(name: &str) -> String {
    format!("{name}-password-1")
}
