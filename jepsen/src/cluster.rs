//! The cluster of a fault run. Each process can be killed, frozen and restarted, and the network can be partitioned.

mod clocks;
mod command;
mod disk;
mod ftps;
mod portal;
mod prepare;
mod process;

pub use disk::Disk;
pub use process::{ProcessState, SHUTDOWN_REQUESTED};

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use tokio::sync::Mutex;

use crate::admin::Admin;
use crate::check::cluster::{PANIC, RESOURCES, Resources, SNAPSHOTS, VIEW, View};
use crate::client::ftps::Endpoint;
use crate::history::Recorder;
use crate::net::bridge::Bridge;
use crate::net::switch::Switch;
use crate::net::wire::Wires;
use crate::net::{Network, Place, Plane};
use clocks::Clocks;
use process::Process;

/// How long a node may take from its start to answering.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// The settings of a run's cluster.
#[derive(Clone, Debug)]
pub struct Options {
    pub nodes: usize,
    /// Runs each node in its own network namespace. Otherwise the nodes share loopback, and TCP relays simulate
    /// partitions.
    pub namespaces: bool,
    /// Lets clients use FTPS beside SFTP.
    pub ftps: bool,
    /// Whether the nodes serve the portal.
    pub https: bool,
    /// The product's binary.
    pub binary: PathBuf,
    /// The folder for all files of the run.
    pub folder: PathBuf,
    /// Added to every port in loopback mode.
    pub port_offset: u16,
    /// The number of Raft log entries between snapshots. Old entries are purged too, so a lagging node needs a snapshot
    /// to catch up.
    pub snapshot_entries: Option<u64>,
    /// Runs the nodes with `history.strict`.
    pub strict_history: bool,
    /// Puts the shared storage and the nodes' data folders on small tmpfs mounts that a test can fill. Folders that are
    /// on simulated disks stay there.
    pub small_disks: bool,
    /// Routes peer traffic through relays that can delay and corrupt it.
    pub wires: bool,
    /// Makes the nodes' wall clocks adjustable.
    pub wall_clocks: bool,
    /// Lets a test change the speed of the monotonic clocks with which the nodes time their leases.
    pub clock_rates: bool,
    /// Puts the nodes' data folders on simulated disks, which can lose power, slow down and fail.
    pub fault_disks: bool,
    /// Puts the shared storage on a simulated disk, which can lose power.
    pub fault_storage: bool,
}

/// A running cluster into which faults can be injected.
pub struct FaultCluster {
    pub folder: PathBuf,
    pub network: Network,
    pub recorder: Recorder,
    /// Each node's FTPS server, if [`Options::ftps`] is set.
    pub ftps: Vec<Endpoint>,
    /// Each node's portal, if [`Options::https`] is set.
    pub https: Vec<crate::client::https::Endpoint>,
    nodes: Vec<Mutex<Process>>,
    relays: Vec<tokio::process::Child>,
    /// The TCP relays that can delay and corrupt traffic between nodes, if [`Options::wires`] is set.
    pub wires: Option<Wires>,
    token: String,
    binary: PathBuf,
    /// Each node's disk, if [`Options::fault_disks`] is set.
    disks: Vec<disk::FaultDisk>,
    /// The simulated disk that holds the users' files, if [`Options::fault_storage`] is set.
    storage: Option<disk::FaultDisk>,
    /// The current node id at each position in the test network. Replacing a machine changes its id.
    ids: parking_lot::Mutex<Vec<u64>>,
}

impl FaultCluster {
    /// Creates the cluster and waits until every node is ready.
    pub async fn start(options: &Options, recorder: Recorder) -> Result<FaultCluster> {
        let folder = options.folder.join("cluster");
        let prepared = prepare::prepare(options, &folder).await?;
        let mut network = if options.namespaces {
            Network::Bridge(Bridge::build(options.nodes).await?)
        } else {
            let first = options.port_offset + 1_000;
            Network::Switch(Switch::build(options.nodes, first, |plane, node| prepared.listener(plane, node)).await?)
        };
        prepare::rewrite(options, &folder, &network)?;
        let certificate = crate::certificate::Certificate::create(&options.folder)?;
        let ftps = ftps::configure(options, &certificate, &folder, &mut network).await?;
        let https = portal::configure(options, &certificate, &folder, &mut network).await?;
        let data = (1..=options.nodes).map(|node| folder.join(format!("node{node}/data")));
        let mut disks = Vec::new();
        if options.fault_disks {
            disks = data.map(|data| disk::FaultDisk::over(&data)).collect::<Result<_>>()?;
        } else if options.small_disks {
            for disk in data {
                disk::mount(&disk, disk::NODE_DISK_MIB)?;
            }
        }
        let files = folder.join("files");
        let storage = options.fault_storage.then(|| disk::FaultDisk::over(&files)).transpose()?;
        if options.small_disks && storage.is_none() {
            disk::mount(&files, disk::STORAGE_DISK_MIB)?;
        }
        let mut relays = Vec::new();
        if let Network::Bridge(bridge) = &network {
            for node in 1..=options.nodes {
                let mut relay = bridge.command(node, &std::env::current_exe()?);
                relay.args(["relay", &Bridge::address(Plane::Admin, node).to_string()]);
                relay.arg(prepared.listener(Plane::Admin, node).to_string());
                relays.push(relay.kill_on_drop(true).spawn().context("starting the admin relay")?);
            }
        }
        let wires = match &network {
            Network::Bridge(bridge) if options.wires => Some(Wires::lay(bridge, options.nodes)?),
            _ => None,
        };
        let clocks = Clocks::prepare(options, &folder).await?;
        let process = |node| Process::new(node, options.binary.clone(), clocks.clone(), &folder, recorder.clone());
        let processes = (1..=options.nodes).map(|node| Mutex::new(process(node)));
        let ids = parking_lot::Mutex::new((1..=options.nodes as u64).collect());
        let (nodes, token, binary) = (processes.collect(), prepared.token, options.binary.clone());
        let fleet = FaultCluster {
            nodes,
            network,
            recorder,
            ftps,
            https,
            relays,
            wires,
            token,
            binary,
            disks,
            storage,
            ids,
            folder,
        };
        for node in 1..=options.nodes {
            fleet.begin(node).await?;
        }
        fleet.until_ready(START_TIMEOUT).await?;
        Ok(fleet)
    }

    pub fn size(&self) -> usize {
        self.nodes.len()
    }
    /// Returns the numbers that identify the nodes in the test network, from 1 to the cluster's size.
    pub fn places(&self) -> std::ops::RangeInclusive<Place> {
        1..=self.size()
    }
    pub fn sftp(&self, node: Place) -> SocketAddr {
        self.network.address(Plane::Clients, node)
    }
    pub fn admin(&self, node: Place) -> Admin {
        Admin::new(self.network.address(Plane::Admin, node), &self.token)
    }
    /// The storage that the nodes share.
    pub fn files(&self) -> PathBuf {
        self.folder.join("files")
    }

    /// Starts the node's process; does not wait until it answers.
    pub async fn begin(&self, node: Place) -> Result<()> {
        self.nodes[node - 1].lock().await.start(&self.network)
    }
    /// Starts a node that is allowed to exit because of the fault `why`.
    pub async fn begin_excused(&self, node: Place, why: &'static str) -> Result<()> {
        self.nodes[node - 1].lock().await.start_excused(&self.network, why)
    }
    /// Sets the offset of the node's wall clock. Requires [`Options::wall_clocks`].
    pub fn set_wall_clock(&self, node: Place, by_ms: i64) -> Result<()> {
        clocks::set_wall(&self.folder.join(format!("node{node}")), by_ms)
    }
    /// Sets the rate of the node's lease clocks, where 1.0 is real time. Requires [`Options::clock_rates`].
    pub fn set_clock_rate(&self, node: Place, rate: f64) -> Result<()> {
        clocks::set_rate(&self.folder.join(format!("node{node}")), rate)
    }
    /// Sends SIGKILL and waits for the process to exit.
    pub async fn kill(&self, node: Place) -> Result<()> {
        self.nodes[node - 1].lock().await.kill().await
    }
    /// Sends SIGTERM and waits at most `limit` for a clean exit.
    pub async fn stop(&self, node: Place, limit: Duration) -> Result<()> {
        self.nodes[node - 1].lock().await.stop(limit).await
    }
    /// Waits at most `limit` for the node to exit cleanly. The caller must already have requested the shutdown, for
    /// example with `cluster drain`.
    pub async fn await_end(&self, node: Place, limit: Duration) -> Result<()> {
        self.nodes[node - 1].lock().await.await_end(limit).await
    }
    /// Allows the node's process to exit, for `time` if given. Any other exit is a violation.
    pub async fn may_end(&self, node: Place, why: &'static str, time: Option<Duration>) {
        self.nodes[node - 1].lock().await.may_end(why, time);
    }
    pub async fn must_live(&self, node: Place) {
        self.nodes[node - 1].lock().await.must_live();
    }
    /// Sends SIGSTOP and waits until every thread has stopped.
    pub async fn freeze(&self, node: Place) -> Result<()> {
        self.nodes[node - 1].lock().await.freeze().await
    }
    pub async fn thaw(&self, node: Place) -> Result<()> {
        self.nodes[node - 1].lock().await.thaw()
    }
    /// Returns the state of the node's process and its number of starts.
    pub async fn life(&self, node: Place) -> (ProcessState, u64) {
        let mut process = self.nodes[node - 1].lock().await;
        (process.life(), process.starts)
    }

    /// Returns whether the node accepts connections from other nodes.
    ///
    /// In loopback mode this queries the node's admin API instead. Peer connections then go through a TCP relay, which
    /// accepts them even while the node is down.
    pub async fn hears_peers(&self, node: Place) -> bool {
        match &self.network {
            Network::Bridge(_) => {
                let connect = tokio::net::TcpStream::connect(Bridge::address(Plane::Peers, node));
                matches!(tokio::time::timeout(Duration::from_millis(100), connect).await, Ok(Ok(_)))
            }
            Network::Switch(_) => self.view(node).await.is_some(),
        }
    }

    pub async fn is_ready(&self, node: Place) -> bool {
        matches!(self.admin(node).get("/readyz", Duration::from_secs(1)).await, Ok(answer) if answer.status == 200)
    }

    /// Waits until every node reports that it is ready.
    pub async fn until_ready(&self, limit: Duration) -> Result<()> {
        let end = tokio::time::Instant::now() + limit;
        let mut every = tokio::time::interval(Duration::from_millis(50));
        for node in self.places() {
            while !self.is_ready(node).await {
                every.tick().await;
                if self.life(node).await.0 == ProcessState::Ended {
                    bail!("node {node} ended by itself:\n{}", self.log_tail(node));
                }
                ensure!(
                    tokio::time::Instant::now() < end,
                    "node {node} is not ready after {limit:?}: {}\n{}",
                    self.why_not_ready(node).await,
                    self.log_tail(node)
                );
            }
        }
        Ok(())
    }

    pub async fn why_not_ready(&self, node: Place) -> String {
        match self.admin(node).get("/readyz", Duration::from_secs(1)).await {
            Ok(answer) => answer.body.to_string(),
            Err(error) => error.to_string(),
        }
    }

    /// Returns the leader of the highest term that a reachable node reports.
    pub async fn leader(&self) -> Option<Place> {
        let mut best: Option<View> = None;
        for node in self.places() {
            if let Some(view) = self.view(node).await
                && view.leader.is_some()
                && best.as_ref().is_none_or(|best| view.term > best.term)
            {
                best = Some(view);
            }
        }
        best.and_then(|view| view.leader).and_then(|leader| self.place_of(leader))
    }

    /// Fetches a node's cluster status and records it in the history.
    pub async fn view(&self, node: Place) -> Option<View> {
        let (life, start) = self.life(node).await;
        if life != ProcessState::Running {
            return None;
        }
        let asked_ns = self.recorder.now_ns();
        let answer = self.admin(node).get("/api/v2/cluster", Duration::from_millis(500)).await.ok()?;
        if answer.status != 200 || self.life(node).await.1 != start {
            return None;
        }
        let id = self.id_of(node);
        let own = answer.body["nodes"].as_array()?.iter().find(|one| one["id"] == id)?;
        let view = View {
            node: id,
            start,
            term: answer.body["term"].as_u64()?,
            leader: answer.body["leader"].as_u64(),
            applied: answer.body["applied_index"].as_u64().or_else(|| own["applied_index"].as_u64())?,
            hash: answer.body["state_hash"].as_str().map(str::to_owned),
            asked_ns,
        };
        self.recorder.observe(VIEW, serde_json::to_value(&view).ok()?);
        Some(view)
    }

    /// Records descriptors and memory of each running node.
    pub async fn measure(&self) {
        for node in self.places() {
            let process = self.nodes[node - 1].lock().await;
            if let Some((descriptors, resident_kib)) = process.resources() {
                let one = Resources { node: node as u64, start: process.starts, descriptors, resident_kib };
                self.recorder.observe(RESOURCES, serde_json::json!(one));
            }
        }
    }

    /// Records the number of installed snapshots, according to the nodes' logs.
    pub fn record_snapshots(&self) {
        let logs = self.places().flat_map(|node| self.logs(node));
        let texts = logs.map(|log| String::from_utf8_lossy(&std::fs::read(log).unwrap_or_default()).into_owned());
        let installed: usize = texts.map(|text| text.matches("\"snapshot_installed\"").count()).sum();
        self.recorder.observe(SNAPSHOTS, serde_json::json!(installed));
    }

    /// Records each log line that reports a panic.
    pub fn record_panics(&self) -> Result<()> {
        for node in self.places() {
            for log in self.logs(node) {
                let text = std::fs::read(&log).unwrap_or_default();
                let text = String::from_utf8_lossy(&text);
                for line in text.lines().filter(|line| line.contains("panicked at") || line.contains("\"panic\"")) {
                    self.recorder.observe(PANIC, Value::String(format!("node {node}: {line}")));
                }
            }
        }
        Ok(())
    }

    fn logs(&self, node: Place) -> [PathBuf; 2] {
        ["node.log", "stderr.log"].map(|name| self.folder.join(format!("node{node}")).join(name))
    }

    /// Returns the last line of the node's stderr, which gives the reason for an exit.
    pub async fn last_stderr_line(&self, node: Place) -> String {
        self.nodes[node - 1].lock().await.last_stderr_line()
    }
    /// Returns the node's exit code, or `None` if it is running or was killed by a signal.
    pub async fn exit_code(&self, node: Place) -> Option<i32> {
        self.nodes[node - 1].lock().await.exit_code()
    }
    /// Marks the node's disk as damaged, so that the node cannot be started until its machine is replaced.
    ///
    /// Also renames its logs, which hides them from the final search for panics. The caller must therefore check how
    /// the node exited.
    pub async fn condemn(&self, node: Place) -> Result<()> {
        self.nodes[node - 1].lock().await.condemned = true;
        for log in self.logs(node).into_iter().filter(|log| log.exists()) {
            std::fs::rename(&log, log.with_extension("damaged"))?;
        }
        Ok(())
    }

    fn log_tail(&self, node: Place) -> String {
        let tail = |log: &PathBuf| {
            let text = std::fs::read_to_string(log).unwrap_or_default();
            let lines: Vec<&str> = text.lines().collect();
            lines[lines.len().saturating_sub(15)..].join("\n")
        };
        self.logs(node).iter().map(tail).collect::<Vec<_>>().join("\n")
    }

    /// Returns the size of the node's log in bytes.
    pub fn log_length(&self, node: Place) -> u64 {
        self.logs(node)[0].metadata().map_or(0, |meta| meta.len())
    }
    /// Returns the node's log after the first `length` bytes.
    pub fn log_since(&self, node: Place, length: u64) -> String {
        let text = std::fs::read(&self.logs(node)[0]).unwrap_or_default();
        String::from_utf8_lossy(text.get(length as usize..).unwrap_or_default()).into_owned()
    }

    /// Returns whether the node's process has exited without being killed.
    pub async fn has_ended(&self, node: Place) -> bool {
        self.life(node).await.0 == ProcessState::Ended
    }

    /// Records any exits that have not been noticed yet.
    pub async fn record_exits(&self) {
        for node in self.places() {
            self.life(node).await;
        }
    }

    /// Ends all processes.
    pub async fn end(mut self) {
        for node in self.places() {
            let _ = self.thaw(node).await;
            let _ = self.kill(node).await;
        }
        for relay in &mut self.relays {
            let _ = relay.kill().await;
        }
    }
}

/// Returns the binary to test: `given`, or `FLOTILLA_BIN`, or the one in this program's folder.
pub fn binary(given: Option<&Path>) -> Result<PathBuf> {
    match given {
        Some(path) => {
            ensure!(path.is_file(), "{} is no file", path.display());
            Ok(std::fs::canonicalize(path)?)
        }
        None => crate::lab::binary(),
    }
}
