//! Runs HAProxy in front of a test cluster, with the configuration from `deploy/`, and opens OpenSSH sessions through
//! it.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

use crate::lab::Lab;
use crate::launch;
use crate::net::Plane;

/// HAProxy's address. The nodes trust PROXY headers only from it.
pub const BALANCER: &str = "127.0.0.1";
/// The address from which HAProxy reaches the admin listeners. Tests reach them directly from 127.0.0.1.
const ADMIN_SOURCE: &str = "127.0.0.2";

/// Returns the `conf.d` fragment that a node needs to run behind the balancer.
pub fn node_config(node: u16, offset: u16) -> String {
    format!(
        "[admin]\ntrusted_proxies = [\"{ADMIN_SOURCE}\"]\n\
         [sftp]\ntrusted_proxies = [\"{BALANCER}\"]\nlisten = [\n  {{ address = \"127.0.0.1:{}\" }},\n  \
         {{ address = \"127.0.0.1:{}\", proxy_protocol = \"required\" }},\n]\n[health]\nlisten = \"127.0.0.1:{}\"\n",
        2021 + offset + node,
        proxied_port(node, offset),
        health_port(node, offset)
    )
}

fn proxied_port(node: u16, offset: u16) -> u16 {
    2024 + offset + node
}

fn health_port(node: u16, offset: u16) -> u16 {
    7984 + offset + 100 * node
}

/// A running HAProxy. Killed when dropped.
pub struct Balancer {
    process: Child,
    offset: u16,
    folder: PathBuf,
}

impl Balancer {
    /// Starts HAProxy and waits until it reports all the lab's nodes as up.
    pub async fn start(lab: &Lab) -> Result<Balancer> {
        let (offset, folder) = (lab.port_offset(), lab.folder().to_owned());
        let process = run(offset, &folder)?;
        let balancer = Balancer { process, offset, folder };
        lab.until(Duration::from_secs(20), "the balancer sees three nodes", async || {
            let up = balancer.states().await.unwrap_or_default();
            // Before its first check a node is "UP 1/2", and one failure takes it out.
            Ok(up.iter().filter(|(_, state)| state == "UP").count() == lab.size())
        })
        .await?;
        Ok(balancer)
    }

    /// Kills HAProxy with SIGKILL.
    pub async fn kill(&mut self) -> Result<()> {
        self.process.kill().await.context("killing haproxy")
    }
    pub fn restart(&mut self) -> Result<()> {
        self.process = run(self.offset, &self.folder)?;
        Ok(())
    }

    pub fn port(&self) -> u16 {
        port(self.offset)
    }
    /// Returns the port for the console, REST and gRPC.
    pub fn admin_port(&self) -> u16 {
        admin_port(self.offset)
    }
    /// Returns the port on which the node requires a PROXY header.
    pub fn proxied_port(&self, node: usize) -> u16 {
        proxied_port(node as u16, self.offset)
    }

    /// Returns each node's name and state from HAProxy's statistics.
    pub async fn states(&self) -> Result<Vec<(String, String)>> {
        let address = ("127.0.0.1", stats_port(self.offset));
        let ask = async {
            let mut stream = tokio::net::TcpStream::connect(address).await?;
            stream.write_all(b"GET /;csv HTTP/1.0\r\n\r\n").await?;
            let mut text = String::new();
            tokio::io::AsyncReadExt::read_to_string(&mut stream, &mut text).await?;
            anyhow::Ok(text)
        };
        let text = tokio::time::timeout(Duration::from_secs(5), ask).await.context("haproxy's statistics")??;
        let rows = text.lines().map(|line| line.split(',').collect::<Vec<_>>());
        let nodes = rows.filter(|row| row.len() > 17 && row[0] == "nodes" && row[1].starts_with("node"));
        Ok(nodes.map(|row| (row[1].to_owned(), row[17].to_owned())).collect())
    }

    /// Whether HAProxy sends new connections to the node.
    pub async fn is_up(&self, node: usize) -> Result<bool> {
        let states = self.states().await?;
        let found = states.iter().find(|(name, _)| *name == format!("node{node}"));
        Ok(found.with_context(|| format!("no node{node} in {states:?}"))?.1.starts_with("UP"))
    }
}

fn port(offset: u16) -> u16 {
    2029 + offset
}

fn admin_port(offset: u16) -> u16 {
    7987 + offset
}

fn stats_port(offset: u16) -> u16 {
    7986 + offset
}

fn run(offset: u16, folder: &Path) -> Result<Child> {
    let config = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/haproxy/haproxy.cfg");
    let mut command = Command::new("haproxy");
    command
        .args(["-db", "-f"])
        .arg(config)
        .env("FLOTILLA_LB_SOCKET", folder.join("haproxy.sock"))
        .env("FLOTILLA_LB_BIND", format!("127.0.0.1:{}", port(offset)))
        .env("FLOTILLA_LB_ADMIN", format!("127.0.0.1:{}", admin_port(offset)))
        .env("FLOTILLA_LB_SOURCE", ADMIN_SOURCE)
        .env("FLOTILLA_LB_STATS", format!("127.0.0.1:{}", stats_port(offset)));
    for node in 1..=3 {
        let admin = launch::port(offset, Plane::Admin, node.into());
        command
            .env(format!("FLOTILLA_NODE{node}"), format!("127.0.0.1:{}", proxied_port(node, offset)))
            .env(format!("FLOTILLA_ADMIN{node}"), format!("127.0.0.1:{admin}"))
            .env(format!("FLOTILLA_HEALTH{node}"), health_port(node, offset).to_string());
    }
    let log = std::fs::OpenOptions::new().create(true).append(true).open(folder.join("haproxy.log"))?;
    command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).kill_on_drop(true);
    command.spawn().context("HAProxy is needed: apt-get install haproxy")
}

/// OpenSSH's `sftp`, logged in and waiting for commands. Killed when dropped.
pub struct OpenSshSession {
    process: Child,
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
}

impl OpenSshSession {
    /// Logs in with a key from the local address `from`.
    pub async fn login(from: &str, port: u16, user: &str, key: &Path) -> Result<OpenSshSession> {
        let mut process = Command::new("sftp")
            .args(["-b", "-", "-P", &port.to_string(), "-i"])
            .arg(key)
            .args(["-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null", "-o", "LogLevel=ERROR"])
            .args(["-o", "IdentitiesOnly=yes", "-o", "BatchMode=yes", "-o", &format!("BindAddress={from}")])
            .arg(format!("{user}@127.0.0.1"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .context("OpenSSH's sftp is needed: apt-get install openssh-client")?;
        let input = process.stdin.take().context("a pipe was asked for")?;
        let output = BufReader::new(process.stdout.take().context("a pipe was asked for")?).lines();
        let mut held = OpenSshSession { process, input, output };
        match held.ping().await {
            Ok(()) => Ok(held),
            Err(error) => {
                let _ = held.process.start_kill();
                let left = held.process.wait_with_output().await?;
                bail!("{error:#}: {}", String::from_utf8_lossy(&left.stderr));
            }
        }
    }

    /// Requests a listing and waits for it, to show that the session works.
    pub async fn ping(&mut self) -> Result<()> {
        let ask = async {
            self.input.write_all(b"pwd\nls -la\n").await?;
            // Only a listing from the server contains the entry `..`.
            while let Some(line) = self.output.next_line().await? {
                if line.ends_with(" ..") || line.ends_with("/..") {
                    return Ok(());
                }
            }
            bail!("the session ended")
        };
        tokio::time::timeout(Duration::from_secs(60), ask).await.context("no answer in 60 s")?
    }

    /// Ends the session normally, and returns whether all its commands succeeded.
    pub async fn leave(self) -> Result<bool> {
        let OpenSshSession { mut process, input, output: _output } = self;
        drop(input);
        Ok(tokio::time::timeout(Duration::from_secs(60), process.wait()).await.context("sftp does not end")??.success())
    }
}
