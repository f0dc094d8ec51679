//! Measures how the cost of logins and files grows with the number of nodes and of held sessions.
//!
//! The held sessions are spread over all nodes. The measured work goes to one follower, so that the CPU time of the
//! leader and of the other followers is that of replication alone.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use flotilla_jepsen::client::Sftp;
use flotilla_jepsen::lab::Lab;
use futures::future::try_join_all;
use futures::stream::{self, StreamExt, TryStreamExt};
use tokio::time::sleep;

use crate::load::{Key, repeat, store};
use crate::usage::{cpu_seconds, largest_mib};
use crate::{Size, TMPFS, figure};

/// The parts for single sizes of cluster, each with its number of nodes.
pub const PARTS: [(&str, usize); 3] = [("scale-3", 3), ("scale-5", 5), ("scale-9", 9)];
const CLIENTS: usize = 32;
const HEAD: &str = "\
CPU is that of the leader / the serving follower / the mean other follower. Logins and files exclude the idle CPU.
Memory is that of the largest node. All nodes and clients share this machine, which bounds the rates.

| nodes | held sessions | MiB per node | idle CPU, % of a core | logins/s | CPU µs/login | files/s | CPU µs/file |
|---|---|---|---|---|---|---|---|";

/// A value for each of the leader, the serving follower and the mean other follower.
type ByRole = [f64; 3];

struct Cluster {
    lab: Lab,
    key: Key,
    users: usize,
    leader: usize,
    serving: usize,
    archive_time: Duration,
}

/// Measures the sizes of cluster that `wants` selects.
pub async fn run(size: &Size, wants: impl Fn(&str) -> bool) -> Result<()> {
    let users = size.held_sessions[0];
    println!("\n== scale, on tmpfs: {users} users with limits, {CLIENTS} clients, files of 1 KiB\n{HEAD}");
    for (_, nodes) in PARTS.into_iter().filter(|(part, _)| wants(part)) {
        let (cluster, mut held) = (Cluster::start(nodes, users, size.archive_time).await?, Vec::new());
        for sessions in size.held_sessions {
            held.extend(cluster.open(held.len()..sessions).await?);
            let cells = cluster.measure(2 * size.load_time).await?;
            ensure!(held.iter().all(|session| !session.ssh.is_closed()), "a held session has ended");
            ensure!(cluster.lab.leader().await? == cluster.leader, "the leader has changed");
            println!("| {nodes} | {sessions} | {cells} |");
        }
    }
    Ok(())
}

impl Cluster {
    async fn start(nodes: usize, users: usize, archive_time: Duration) -> Result<Cluster> {
        let (lab, key) = (Lab::plan(nodes).under(Path::new(TMPFS)).start().await?, Key::create().await?);
        let (rest, names) = (lab.rest(1)?, Vec::from_iter((0..users).map(username)));
        for names in names.chunks(CLIENTS) {
            try_join_all(names.iter().map(|name| key.create_user(&rest, name))).await?;
        }
        let leader = lab.leader().await?;
        Ok(Cluster { lab, key, users, leader, serving: leader % nodes + 1, archive_time })
    }

    async fn login(&self, node: usize, number: usize) -> Result<Sftp> {
        self.key.login(self.lab.sftp_port(node), &username(number % self.users)).await
    }

    async fn open(&self, numbers: std::ops::Range<usize>) -> Result<Vec<Sftp>> {
        let logins = numbers.map(|number| self.login(number % self.lab.size() + 1, number));
        stream::iter(logins).buffer_unordered(CLIENTS).try_collect().await
    }

    /// Returns the cells of a line. Each measurement takes `time`.
    async fn measure(&self, time: Duration) -> Result<String> {
        sleep(self.archive_time).await;
        let before = self.cpu_seconds();
        sleep(time).await;
        let after = self.cpu_seconds();
        let idle: ByRole = std::array::from_fn(|role| (after[role] - before[role]) / time.as_secs_f64());
        let memory = largest_mib(&self.lab.pids(), "Rss")?;
        let (logins, files) = (self.logins(time, idle).await?, self.files(time, idle).await?);
        Ok(format!(
            "{memory:.0} | {} | {logins} | {files}",
            idle.map(|share| format!("{:.1}", share * 100.0)).join(" / ")
        ))
    }

    async fn logins(&self, time: Duration, idle: ByRole) -> Result<String> {
        let (key, port, users) = (self.key.clone(), self.lab.sftp_port(self.serving), self.users);
        let visit = move |number: usize| {
            let key = key.clone();
            async move {
                key.login(port, &username(number % users)).await?.leave().await;
                Ok(())
            }
        };
        self.cost(idle, repeat(CLIENTS, time, visit)).await
    }

    async fn files(&self, time: Duration, idle: ByRole) -> Result<String> {
        let sessions = Arc::new(try_join_all((0..CLIENTS).map(|number| self.login(self.serving, number))).await?);
        let upload = move |number: usize| {
            let sessions = Arc::clone(&sessions);
            async move { store(&sessions[number % CLIENTS]).await.map(drop) }
        };
        self.cost(idle, repeat(CLIENTS, time, upload)).await
    }

    /// Returns two cells: the rate of the calls, and the CPU time of each beyond the `idle` share of a core.
    async fn cost(&self, idle: ByRole, calls: impl Future<Output = Result<Vec<f64>>>) -> Result<String> {
        let (before, started) = (self.cpu_seconds(), Instant::now());
        let count = calls.await?.len() as f64;
        let rate = count / started.elapsed().as_secs_f64();
        sleep(self.archive_time).await;
        let (after, seconds) = (self.cpu_seconds(), started.elapsed().as_secs_f64());
        let each: ByRole =
            std::array::from_fn(|role| (after[role] - before[role] - idle[role] * seconds) * 1e6 / count);
        Ok(format!("{rate:.0} | {}", each.map(figure).join(" / ")))
    }

    fn cpu_seconds(&self) -> ByRole {
        let all = Vec::from_iter(self.lab.pids().into_iter().map(cpu_seconds));
        let (leader, serving) = (all[self.leader - 1], all[self.serving - 1]);
        [leader, serving, (all.iter().sum::<f64>() - leader - serving) / (all.len() - 2) as f64]
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.lab.kill_all();
    }
}

fn username(number: usize) -> String {
    format!("user{number}")
}
