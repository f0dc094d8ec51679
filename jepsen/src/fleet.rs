//! Builds a cluster with the commands that an operator would type. Each machine has its own folders.

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal};
use serde_json::Value;
use tokio::process::Command;

use crate::lab::password_of;
pub use crate::launch::Output;
use crate::launch::{self, PROCESS_TIMEOUT, Process, Site, binary};
use crate::rest::Rest;

/// A set of numbered machines, whose processes are killed on drop. A machine's number may differ from its node id.
pub struct Fleet {
    processes: Vec<Option<Process>>,
    environment: Vec<(String, String)>,
    site: Site,
}

impl std::ops::Deref for Fleet {
    type Target = Site;

    fn deref(&self) -> &Site {
        &self.site
    }
}

impl Fleet {
    /// Creates a fleet without starting any node.
    pub async fn new(machines: usize) -> Result<Fleet> {
        let site = Site::claim(None)?;
        std::fs::create_dir_all(site.files())?;
        let processes = std::iter::repeat_with(|| None).take(machines).collect();
        Ok(Fleet { processes, environment: Vec::new(), site })
    }

    /// Sets an environment variable for all nodes started later.
    pub fn set(&mut self, name: &str, value: &str) {
        self.environment.push((name.to_owned(), value.to_owned()));
    }

    /// Starts a cluster. All its machines are voters if their number is odd.
    pub async fn cluster(machines: usize) -> Result<Fleet> {
        Fleet::cluster_in(machines, machines, &[]).await
    }

    /// Sets up `all` machines, of which numbers 1 to `machines` form a running cluster. `environment` holds extra
    /// environment variables for the nodes.
    pub async fn cluster_in(machines: usize, all: usize, environment: &[(&str, &str)]) -> Result<Fleet> {
        let mut fleet = Fleet::new(all).await?;
        environment.iter().for_each(|(name, value)| fleet.set(name, value));
        fleet.form(machines).await.inspect_err(|_| fleet.site.keep())?;
        Ok(fleet)
    }

    async fn form(&mut self, machines: usize) -> Result<()> {
        self.init(1).await?.ok()?;
        self.serve(1).await?;
        for machine in 2..=machines {
            let token = self.token(1).await?;
            self.join(machine, &token).await?.ok()?;
            self.serve(machine).await?;
        }
        self.until_voters(1, machines - (1 - machines % 2)).await?;
        for machine in 1..=machines {
            self.until_ready(machine).await?;
        }
        Ok(())
    }

    pub fn data(&self, machine: usize) -> PathBuf {
        self.folder().join(format!("m{machine}/data"))
    }
    pub fn config(&self, machine: usize) -> PathBuf {
        self.folder().join(format!("m{machine}/flotilla.toml"))
    }
    pub fn peer_address(&self, machine: usize) -> String {
        format!("127.0.0.1:{}", self.peer_port(machine))
    }
    fn token_file(&self) -> PathBuf {
        self.data(1).with_file_name("admin.token")
    }
    pub fn rest(&self, machine: usize) -> Result<Rest> {
        let token = std::fs::read_to_string(self.token_file())?.trim().to_owned();
        Ok(Rest::new(self.admin_port(machine), Some(token)))
    }

    /// Runs `flotilla` with these arguments.
    pub async fn run(&self, arguments: &[&str]) -> Result<Output> {
        self.run_in(&[], arguments).await
    }

    /// Runs `flotilla` in this environment.
    pub async fn run_in(&self, environment: &[(&str, &str)], arguments: &[&str]) -> Result<Output> {
        launch::run(Command::new(binary()?).args(arguments).envs(environment.iter().copied())).await
    }

    /// Runs an admin command against this machine.
    pub async fn admin(&self, machine: usize, arguments: &[&str]) -> Result<Output> {
        let endpoint = format!("http://127.0.0.1:{}", self.admin_port(machine));
        let token = self.token_file();
        let token = token.to_str().context("a path that is text")?;
        self.run(&[&["--endpoint", &endpoint, "--token-file", token], arguments].concat()).await
    }

    fn machine_options(&self, machine: usize) -> Vec<String> {
        let loopback = |port: u16| format!("127.0.0.1:{port}");
        let text = |path: PathBuf| path.to_string_lossy().into_owned();
        vec![
            "--config".into(),
            text(self.config(machine)),
            "--data".into(),
            text(self.data(machine)),
            "--name".into(),
            format!("m{machine}"),
            "--peer".into(),
            loopback(self.peer_port(machine)),
            "--admin".into(),
            loopback(self.admin_port(machine)),
            "--sftp".into(),
            loopback(self.sftp_port(machine)),
            "--storage".into(),
            format!("files={}", self.files().display()),
        ]
    }

    pub async fn init(&self, machine: usize) -> Result<Output> {
        let options = self.machine_options(machine);
        let token = self.token_file().to_string_lossy().into_owned();
        std::fs::create_dir_all(self.folder().join(format!("m{machine}")))?;
        let all: Vec<&str> =
            ["init", "--token-out", &token].into_iter().chain(options.iter().map(String::as_str)).collect();
        self.run(&all).await
    }

    pub async fn join(&self, machine: usize, token: &str) -> Result<Output> {
        self.join_with(machine, token, &[]).await
    }

    /// Like [`Fleet::join`], but passes extra `options` to `flotilla join`. They precede the machine-specific options.
    pub async fn join_with(&self, machine: usize, token: &str, options: &[&str]) -> Result<Output> {
        self.join_in(&[], machine, token, options).await
    }

    /// Like [`Fleet::join_with`], with extra environment variables.
    pub async fn join_in(
        &self,
        environment: &[(&str, &str)],
        machine: usize,
        token: &str,
        options: &[&str],
    ) -> Result<Output> {
        let own = self.machine_options(machine);
        // An earlier attempt may already have written the configuration file.
        let own: Vec<&str> = match self.config(machine).exists() {
            true => own.iter().take(2).map(String::as_str).collect(),
            false => own.iter().map(String::as_str).collect(),
        };
        self.run_in(environment, &[&["join", token], options, &own].concat()).await
    }

    /// Creates a join token through this machine.
    pub async fn token(&self, machine: usize) -> Result<String> {
        Ok(self.admin(machine, &["cluster", "token"]).await?.ok()?.trim().to_owned())
    }

    /// Starts the machine's node and waits until it answers `/livez`.
    pub async fn serve(&mut self, machine: usize) -> Result<()> {
        self.start(machine)?;
        let process = self.processes[machine - 1].as_mut().context("just started")?;
        process.answers(self.site.admin_port(machine)).await.with_context(|| self.log(machine))
    }

    /// Starts the machine's node without waiting for it.
    pub fn start(&mut self, machine: usize) -> Result<()> {
        let (config, log) = (self.config(machine), self.folder().join(format!("m{machine}/log")));
        let process = Process::serve(Command::new(binary()?).envs(self.environment.iter().cloned()), &config, &log)?;
        self.processes[machine - 1] = Some(process);
        Ok(())
    }

    pub fn pid(&self, machine: usize) -> Result<Pid> {
        Ok(self.processes[machine - 1].as_ref().context("it does not run")?.pid)
    }

    pub fn signal(&self, machine: usize, signal: Signal) -> Result<()> {
        self.processes[machine - 1].as_ref().context("it does not run")?.signal(signal)
    }

    /// Waits for the machine's process to exit, and returns its exit code.
    pub async fn ended(&mut self, machine: usize) -> Result<Option<i32>> {
        let mut process = self.processes[machine - 1].take().context("it does not run")?;
        Ok(process.wait(PROCESS_TIMEOUT).await.with_context(|| self.log(machine))?.code())
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub async fn kill(&mut self, machine: usize) -> Result<()> {
        self.signal(machine, Signal::KILL)?;
        self.ended(machine).await.map(|_| ())
    }

    /// The last lines of the machine's log.
    pub fn log(&self, machine: usize) -> String {
        let log = std::fs::read_to_string(self.folder().join(format!("m{machine}/log"))).unwrap_or_default();
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(30)..].join("\n")
    }

    pub fn log_contains(&self, machine: usize, text: &str) -> bool {
        let log = std::fs::read_to_string(self.folder().join(format!("m{machine}/log"))).unwrap_or_default();
        log.contains(text)
    }

    /// Returns this machine's response to `GET /api/v2/cluster`.
    pub async fn view(&self, machine: usize) -> Result<Value> {
        let (status, view) = self.rest(machine)?.get("/api/v2/cluster").await?;
        ensure!(status == 200, "{status} {view}");
        Ok(view)
    }

    /// Returns the ids of the nodes that have one of `roles`.
    pub async fn with_role(&self, machine: usize, roles: &[&str]) -> Result<Vec<u64>> {
        let view = self.view(machine).await?;
        let nodes = view["nodes"].as_array().context("nodes")?.iter();
        let has = |node: &&Value| node["role"].as_str().is_some_and(|role| roles.contains(&role));
        Ok(nodes.filter(has).filter_map(|node| node["id"].as_u64()).collect())
    }

    pub async fn until_voters(&self, machine: usize, voters: usize) -> Result<()> {
        self.until(&format!("{voters} voters"), async || {
            Ok(self.with_role(machine, &["leader", "voter"]).await.is_ok_and(|found| found.len() == voters))
        })
        .await
    }

    pub async fn until_ready(&self, machine: usize) -> Result<()> {
        self.until(&format!("machine {machine} is ready"), async || Ok(self.readiness(machine).await?.0 == 200)).await
    }

    /// Returns the status and body of `/readyz`. The status is 0 if the node does not respond.
    pub async fn readiness(&self, machine: usize) -> Result<(u16, String)> {
        let answer = Rest::new(self.admin_port(machine), None).get("/readyz").await;
        Ok(answer.map_or((0, String::new()), |(status, body)| (status, body.to_string())))
    }

    /// Polls `check` every 20 ms until it holds. An error includes the nodes' logs.
    pub async fn until(&self, what: &str, check: impl AsyncFn() -> Result<bool>) -> Result<()> {
        let log = |machine| format!("--- machine {machine}\n{}\n", self.log(machine));
        launch::until(PROCESS_TIMEOUT, what, check)
            .await
            .with_context(|| (1..=self.processes.len()).map(log).collect::<String>())
    }

    /// Creates a user with the password from [`password_of`].
    pub async fn user(&self, machine: usize, name: &str) -> Result<()> {
        let body = serde_json::json!({
            "username": name, "password": password_of(name), "status": 1, "permissions": {"/": ["*"]},
        });
        let (status, answer) = self.rest(machine)?.post("/api/v2/users", &body).await?;
        ensure!(status == 201, "creating {name}: {status} {answer}");
        Ok(())
    }
}
