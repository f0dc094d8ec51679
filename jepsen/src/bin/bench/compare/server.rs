//! Starts an SFTP server on loopback, and measures what work costs it.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use flotilla_jepsen::lab::Lab;
use flotilla_jepsen::launch::{Ports, port, run};
use flotilla_jepsen::net::Plane;
use serde_json::json;
use tempfile::TempDir;
use tokio::process::Command;

use super::REFERENCE;
use super::delay::Relays;
use super::rows::Setting;
use super::share::Share;
use super::table::Sample;
use crate::load::Key;
use crate::peer::Peer;
use crate::usage::{cpu_seconds, largest_mib, thread_cpu_seconds};

const USER: &str = "bench";
const ARCHIVE_THREAD: &str = "flotilla-arch";
/// The time for which CPU time still counts after the work, while sessions are closed and events are replicated.
const SETTLE: Duration = Duration::from_millis(500);

/// A running server with one user. Dropping it ends its processes.
pub struct Server {
    pub title: String,
    pub setting: Setting,
    pub user: String,
    pub key: Key,
    pub home: PathBuf,
    /// The SFTP port of each node.
    pub ports: Vec<u16>,
    program: Program,
    share: Option<Share>,
}

enum Program {
    Flotilla { lab: Box<Lab>, _relays: Relays },
    Peer { peer: Box<Peer>, _folder: TempDir, _ports: Ports },
}

impl Server {
    /// Starts a cluster with the default settings.
    pub async fn flotilla(title: &str, binary: &Path, nodes: usize, setting: Setting, key: &Key) -> Result<Server> {
        let (ports, mut relays, mut routes) = (Ports::claim()?, Relays::default(), String::new());
        if let (Setting::DistantNodes, Some(round_trip_ms)) = (setting, setting.round_trip_ms()) {
            for node in 1..=nodes {
                let relay = relays.add(port(ports.offset, Plane::Peers, node), round_trip_ms).await?;
                routes += &format!("peers.routes.{node} = '127.0.0.1:{relay}'\n");
            }
        }
        if setting == Setting::Unsynced {
            routes += "sftp.durability = 'none'\n";
        }
        let plan = Lab::plan(nodes).binary(binary).under(&setting.parent()).on(ports, Vec::new());
        let share = setting.share().await?;
        let plan = if let Some(share) = &share { plan.files_in(&share.path()) } else { plan };
        let lab = plan.configure_all(&routes).start().await?;
        key.create_user(&lab.rest(1)?, USER).await?;
        let files = share.as_ref().map_or_else(|| lab.files(), Share::stored);
        let (home, ports) = (files.join(USER), (1..=nodes).map(|node| lab.sftp_port(node)).collect());
        let program = Program::Flotilla { lab: lab.into(), _relays: relays };
        Server { title: title.into(), setting, user: USER.into(), key: key.clone(), home, ports, program, share }
            .warm()
            .await
    }

    pub async fn peer(name: &str, setting: Setting, key: &Key) -> Result<Server> {
        let (ports, folder) = (Ports::claim()?, tempfile::tempdir_in(setting.parent())?);
        let (port, mut record) = (port(ports.offset, Plane::Clients, 1), key.user(USER)?);
        record["home_dir"] = json!(folder.path().join(name).join("home"));
        let share = setting.share().await?;
        let mut variables = vec![("PUBLIC_KEY", key.public_line()?), ("USER_JSON", record.to_string())];
        variables.extend(share.as_ref().map(|share| ("SHARE", share.path().display().to_string())));
        let peer = Peer::start(include_str!("peer.sh"), name, port, folder.path(), &variables).await?;
        let user = match name {
            REFERENCE => run(Command::new("id").arg("-un")).await?.ok()?.trim().to_owned(),
            _ => USER.to_owned(),
        };
        let (title, home) = (peer.title.clone(), share.as_ref().map_or_else(|| peer.home.clone(), Share::stored));
        let program = Program::Peer { peer: peer.into(), _folder: folder, _ports: ports };
        Server { title, setting, user, key: key.clone(), home, ports: vec![port], program, share }.warm().await
    }

    /// Logs in once on each node.
    async fn warm(self) -> Result<Server> {
        for port in &self.ports {
            self.key.login(*port, &self.user).await?.leave().await;
        }
        Ok(self)
    }

    pub fn is_peer(&self) -> bool {
        matches!(self.program, Program::Peer { .. })
    }

    /// Times `work`, which returns how many units it has done. The CPU time lacks that of the archives.
    pub async fn measure(&self, work: impl Future<Output = Result<f64>>) -> Result<Sample> {
        // No server shall pay for writing back the files of another.
        rustix::fs::syncfs(std::fs::File::open(self.setting.parent())?)?;
        let count_before = self.count().await?;
        let cpu_before = self.cpu_seconds()?;
        let started = Instant::now();
        let units = work.await?;
        let value = units / started.elapsed().as_secs_f64();
        tokio::time::sleep(SETTLE).await;

        let times = self.cpu_seconds()?.into_iter().zip(cpu_before);
        let by_node = Vec::from_iter(times.map(|(after, before)| (after - before) * 1e3 / units));

        // With delay, the CPU time would mostly be that of waiting.
        let has_cpu_time = matches!(self.setting, Setting::Tmpfs | Setting::Disk | Setting::Unsynced);
        Ok(Sample {
            value,
            units,
            cpu_ms: has_cpu_time.then(|| by_node.iter().sum()),
            busiest_cpu_ms: by_node.iter().copied().reduce(f64::max),
            count: self.count().await?.zip(count_before).map(|(after, before)| (after - before) / units),
            note: String::new(),
        })
    }

    /// Like [`Self::measure`], for work with long pauses. Subtracts the CPU time that the server then uses at rest, in a
    /// period of the same length.
    pub async fn measure_without_idling(&self, work: impl Future<Output = Result<f64>>) -> Result<Sample> {
        let sample = self.measure(work).await?;

        let rest = async {
            tokio::time::sleep(Duration::from_secs_f64(sample.units / sample.value)).await;
            Ok(sample.units)
        };
        let idling_ms = self.measure(rest).await?.cpu_ms.unwrap_or_default();

        let note = format!("; subtracted for idling: {idling_ms:.2} ms");
        Ok(Sample { cpu_ms: sample.cpu_ms.map(|ms| ms - idling_ms), note, ..sample })
    }

    /// Returns the number of requests to the share. Without one, returns that of log entries without lease renewals.
    async fn count(&self) -> Result<Option<f64>> {
        let (None, Program::Flotilla { lab, .. }) = (&self.share, &self.program) else {
            return Ok(self.share.as_ref().map(|share| share.requests() as f64));
        };
        let leader = lab.rest(lab.leader().await?)?;
        let renewals = leader.metric("flotilla_raft_commands_total", "\"renew\"").await?;
        Ok(Some(leader.metric("flotilla_raft_entries_total", "").await? - renewals))
    }

    /// Returns the CPU time of each node, without that of its archive.
    fn cpu_seconds(&self) -> Result<Vec<f64>> {
        let of_node = |pid| cpu_seconds(pid) - thread_cpu_seconds(pid, ARCHIVE_THREAD);
        let times = match &self.program {
            Program::Flotilla { lab, .. } => lab.pids().into_iter().map(of_node).collect(),
            Program::Peer { peer, .. } => vec![cpu_seconds(peer.pid())],
        };
        ensure!(!times.contains(&0.0), "a node has ended");
        Ok(times)
    }

    /// Returns the CPU time of the threads that write the nodes' archives.
    pub fn archive_cpu_seconds(&self) -> f64 {
        let Program::Flotilla { lab, .. } = &self.program else { return 0.0 };
        lab.pids().into_iter().map(|pid| thread_cpu_seconds(pid, ARCHIVE_THREAD)).sum()
    }

    /// Returns a row of `smaps_rollup` for the largest process. An idle peer has only one.
    pub fn memory_mib(&self, row: &str) -> Result<f64> {
        match &self.program {
            Program::Flotilla { lab, .. } => largest_mib(&lab.pids(), row),
            Program::Peer { peer, .. } => largest_mib(&peer.processes(), row),
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Program::Flotilla { lab, .. } = &self.program {
            lab.kill_all();
        }
    }
}
