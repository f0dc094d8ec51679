//! Compares Flotilla with other SFTP servers. They take turns in each row, and each figure is the median of its rounds.

mod delay;
mod listing;
mod logins;
mod nfs;
mod rows;
mod server;
mod share;
mod table;
mod transfer;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use futures::future::join_all;
use tokio::time::sleep;

pub use self::rows::names;
use self::rows::{Row, Setting, Work};
use self::server::Server;
use self::table::{Sample, Table};
use self::transfer::Verb;
use crate::load::Key;
use crate::{Size, turns};

/// The peer to which all ratios refer.
const REFERENCE: &str = "OpenSSH";
const PEERS: [&str; 4] = [REFERENCE, "ProFTPD", "rclone", "SFTPGo"];
const NODES: usize = 3;
/// The time that a new server gets to return the memory of its start.
const REST: Duration = Duration::from_secs(2);

#[derive(clap::Args)]
pub struct Options {
    /// The peers of the comparison, separated by commas. Default: all.
    #[arg(long, value_delimiter = ',', ignore_case = true, value_parser = PEERS)]
    peers: Vec<String>,
    /// Another `flotilla` binary, which takes part as one more peer.
    #[arg(long)]
    baseline: Option<PathBuf>,
    /// The page whose table a full comparison rewrites.
    #[arg(long)]
    pub figures: Option<PathBuf>,
}

impl Options {
    fn wants_peer(&self, name: &str) -> bool {
        self.peers.is_empty() || self.peers.iter().any(|wanted| wanted.eq_ignore_ascii_case(name))
    }
}

/// A server's samples in one row, or its first failure.
type Outcome = Result<Vec<Sample>>;

/// Runs the rows that `wants` selects, and prints their table.
pub async fn run(options: &Options, size: &Size, wants: impl Fn(&str) -> bool) -> Result<()> {
    let (rows, skipped): (Vec<Row>, Vec<Row>) = rows::all(size).into_iter().partition(|row| row.names().any(&wants));
    if rows.is_empty() {
        return Ok(());
    }
    let (key, mut table) = (Key::create().await?, Table::default());
    for rows in rows.chunk_by(|a, b| a.setting == b.setting) {
        if rows[0].setting == Setting::Nfs {
            nfs::add_rows(&mut table, rows, options).await?;
            continue;
        }

        let servers = start_servers(options, rows[0].setting, &key).await?;
        for row in rows {
            println!("{}: {}", row.name, row.title);
            let outcomes = measure(row, &servers, size).await?;
            table.add(row, servers.iter().map(|server| server.title.clone()).zip(outcomes).collect());
        }
    }
    println!("\nRatios to {REFERENCE} are in brackets.\n\n{}", table.markdown());
    ensure!(table.failed.is_empty(), "failed: {}", table.failed.join(", "));
    let is_full = skipped.is_empty() && options.peers.is_empty() && options.baseline.is_none();
    options.figures.as_deref().filter(|_| is_full).map_or(Ok(()), |page| table.write_into(page))
}

async fn start_servers(options: &Options, setting: Setting, key: &Key) -> Result<Vec<Server>> {
    let binary = flotilla_jepsen::lab::binary()?;
    let mut servers = vec![Server::flotilla("Flotilla", &binary, NODES, setting, key).await?];
    if let Some(baseline) = &options.baseline {
        servers.push(Server::flotilla("baseline", baseline, NODES, setting, key).await?);
    }

    // SFTPGo runs as one node, so its fair rival is one node too.
    if setting.has_peer("SFTPGo") && options.wants_peer("SFTPGo") {
        servers.push(Server::flotilla("Flotilla, one node", &binary, 1, setting, key).await?);
    }

    for name in PEERS.into_iter().filter(|name| setting.has_peer(name) && options.wants_peer(name)) {
        match Server::peer(name, setting, key).await {
            Ok(peer) => servers.push(peer),
            Err(error) => println!("{name} is MISSING: {error:#}"),
        }
    }
    if let Some(round_trip_ms) = setting.round_trip_ms() {
        println!("a round trip of {round_trip_ms} ms measures {:.1} ms", delay::measure_ms(round_trip_ms).await?);
    }
    Ok(servers)
}

async fn measure(row: &Row, servers: &[Server], size: &Size) -> Result<Vec<Outcome>> {
    let mut outcomes: Vec<Outcome> = servers.iter().map(|_| Ok(Vec::new())).collect();
    match row.work {
        Work::Memory(kind) => {
            sleep(REST).await;
            let read = async |server: &Server, _| Ok(Sample { value: server.memory_mib(kind)?, ..Sample::default() });
            at_once(servers, &mut outcomes, read).await;
        }
        Work::Logins(logins) => {
            in_turns(servers, &mut outcomes, size, async |server, _| logins.run(server, size.load_time).await).await;
        }
        Work::Listing(names) => {
            // A listing mostly waits and varies little, so one round is enough.
            for (server, outcome) in servers.iter().zip(&mut outcomes) {
                *outcome = listing::run(server, names).await.map(|sample| vec![sample]);
            }
        }
        Work::Counted { .. } => bail!("{} runs only in the virtual machine", row.name),
        Work::Transfer(transfer) => {
            let source = transfer.source()?;
            for (server, outcome) in servers.iter().zip(&mut outcomes) {
                *outcome = transfer.prepare(server, &source).await.map(|()| Vec::new());
            }
            let run = async |server: &Server, round: usize| transfer.run(server, &source, round).await;
            if row.setting == Setting::DistantClient {
                // These transfers mostly wait, so they hardly disturb each other, and they vary little.
                at_once(servers, &mut outcomes, run).await;
            } else {
                if matches!(transfer.verb, Verb::Get | Verb::Replace) && !transfer.is_large() {
                    sleep(size.archive_time).await;
                }
                in_turns(servers, &mut outcomes, size, run).await;
            }
        }
    }
    Ok(outcomes)
}

/// Runs the rounds. `run` receives a server and the number of the round.
///
/// Nodes archive events seconds later, so that CPU time is read at the end, and spread over all rounds.
async fn in_turns(
    servers: &[Server],
    outcomes: &mut [Outcome],
    size: &Size,
    run: impl AsyncFn(&Server, usize) -> Result<Sample>,
) {
    let before = Vec::from_iter(servers.iter().map(Server::archive_cpu_seconds));
    for (index, server) in turns(servers, size.rounds) {
        add_round(server, &mut outcomes[index], &run).await;
    }
    if outcomes.iter().flatten().flatten().all(|sample| sample.cpu_ms.is_none()) {
        return;
    }
    sleep(size.archive_time).await;
    for ((server, outcome), before) in servers.iter().zip(outcomes).zip(before) {
        let units: f64 = outcome.iter().flatten().map(|sample| sample.units).sum();
        let archive_ms = (server.archive_cpu_seconds() - before) * 1e3 / units;
        for sample in outcome.iter_mut().flatten().filter(|_| !server.is_peer()) {
            sample.cpu_ms = sample.cpu_ms.map(|ms| ms + archive_ms);
            sample.note += &format!("; the archives' part of the CPU time: {archive_ms:.3} ms");
        }
    }
}

/// Runs one round on all servers at the same time.
async fn at_once(servers: &[Server], outcomes: &mut [Outcome], run: impl AsyncFn(&Server, usize) -> Result<Sample>) {
    join_all(servers.iter().zip(outcomes).map(|(server, outcome)| add_round(server, outcome, &run))).await;
}

async fn add_round(server: &Server, outcome: &mut Outcome, run: &impl AsyncFn(&Server, usize) -> Result<Sample>) {
    let Ok(samples) = outcome else { return };
    match run(server, samples.len()).await {
        Ok(sample) => samples.push(sample),
        Err(error) => *outcome = Err(error),
    }
}
