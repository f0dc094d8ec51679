//! Benchmarks of bounded length that compare Flotilla with other servers in the same run. TESTING.md lists the parts.

mod admin;
mod compare;
mod failover;
mod files;
mod ftps;
mod groups;
mod history;
mod load;
mod memory;
mod peer;
mod rates;
mod scale;
mod usage;

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::time::{Duration, Instant};

use anyhow::Result;
use clap::Parser;
use clap::builder::PossibleValuesParser;
use flotilla_jepsen::lab::{Lab, Sshd};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

const TMPFS: &str = "/dev/shm";

/// Benchmarks the binary FLOTILLA_BIN, or the `flotilla` beside this one. FLOTILLA_LAB_DIR chooses the disk.
#[derive(Parser)]
struct Arguments {
    /// The parts, or single rows of the comparison. Default: all.
    #[arg(value_parser = part_names())]
    parts: Vec<String>,
    /// Only checks that each part works. The figures are meaningless.
    #[arg(long)]
    quick: bool,
    /// The number of rounds, of which the median counts.
    #[arg(long)]
    rounds: Option<NonZeroUsize>,
    #[command(flatten)]
    compare: compare::Options,
}

/// The amount of work in each benchmark.
pub struct Size {
    /// The size of the large file.
    pub large_mib: u64,
    pub small_files: usize,
    /// The number of small files on a link with delay.
    pub distant_files: usize,
    pub listed_names: usize,
    /// The duration of a round of logins.
    pub load_time: Duration,
    /// The wait until the nodes have archived all events, which they do every 5 s.
    pub archive_time: Duration,
    /// The numbers of sessions at which `scale` measures. The first is also its number of users.
    pub held_sessions: [usize; 2],
    /// How often each transfer is timed. The median is reported.
    pub rounds: usize,
    pub logins: usize,
    pub commits: usize,
    /// The duration of each of the eight admin benchmarks.
    pub admin_seconds: u64,
    pub kills: usize,
    pub idle_sessions: usize,
    /// The number of events in each measured archive.
    pub archives: &'static [u64],
}

const WHOLE: Size = Size {
    large_mib: 1024,
    small_files: 2000,
    distant_files: 50,
    listed_names: 100_000,
    load_time: Duration::from_millis(1500),
    archive_time: Duration::from_millis(5500),
    held_sessions: [1000, 10_000],
    rounds: 3,
    logins: 400,
    commits: 3000,
    admin_seconds: 5,
    kills: 10,
    idle_sessions: 1000,
    archives: &[1_000_000, 10_000_000],
};
const QUICK: Size = Size {
    large_mib: 16,
    small_files: 50,
    distant_files: 3,
    listed_names: 1000,
    load_time: Duration::from_millis(200),
    archive_time: Duration::ZERO,
    held_sessions: [20, 100],
    rounds: 1,
    logins: 16,
    commits: 512,
    admin_seconds: 1,
    kills: 2,
    idle_sessions: 20,
    archives: &[12_000],
};

/// The parts that share one cluster on disk. The first three also select rows of the comparison.
const LAB_PARTS: [&str; 6] = ["memory", "transfers", "logins", "commits", "admin", "failover"];
const FTPS_PARTS: [&str; 4] = ["ftps", "ftps-large", "ftps-small", "ftps-logins"];

#[tokio::main]
async fn main() -> Result<()> {
    let Arguments { parts, quick, rounds, compare: mut options } = Arguments::parse();
    let mut size = if quick { QUICK } else { WHOLE };
    size.rounds = rounds.map_or(size.rounds, NonZeroUsize::get);
    options.figures = options.figures.filter(|_| !quick);
    let wants = |part: &str| parts.is_empty() || parts.iter().any(|name| name == part);
    // Each held session takes a descriptor.
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;
    let binary = flotilla_jepsen::lab::binary()?;
    println!("binary: {} ({:.1} MB)", binary.display(), std::fs::metadata(&binary)?.len() as f64 / 1e6);
    compare::run(&options, &size, wants).await?;
    if wants("scale") || scale::PARTS.iter().any(|(part, _)| wants(part)) {
        scale::run(&size, |part| wants("scale") || wants(part)).await?;
    }
    run_parts(&size, wants).await?;
    if FTPS_PARTS.into_iter().any(wants) {
        ftps::compare(&size, |case| wants("ftps") || wants(case)).await?;
    }
    Ok(())
}

fn part_names() -> PossibleValuesParser {
    let scale = scale::PARTS.map(|(part, _)| part);
    let names = [&compare::names()[..], &LAB_PARTS, &FTPS_PARTS, &scale, &["scale", "events", "archive"]].concat();
    PossibleValuesParser::new(BTreeSet::from_iter(names))
}

/// Runs those of `archive`, `events` and [`LAB_PARTS`] that `wants` selects.
async fn run_parts(size: &Size, wants: impl Fn(&str) -> bool) -> Result<()> {
    for &events in size.archives.iter().filter(|_| wants("archive")) {
        history::archive(events).await?;
    }
    for durability in ["close", "none"] {
        if wants("events") {
            history::cost(size, 1, durability).await?;
            history::cost(size, 3, durability).await?;
        }
        let whole = durability == "close";
        let needs_lab = if whole { LAB_PARTS.into_iter().any(&wants) } else { wants("transfers") };
        if !needs_lab {
            continue;
        }
        let started = Instant::now();
        let mut lab = Lab::start_with(3, &["--durability", durability, "--log-level", "warn"]).await?;
        println!("\n== three nodes, durability {durability}; dev to ready: {:.2} s", started.elapsed().as_secs_f64());
        let sshd = Sshd::start(&lab, "internal-sftp")?;
        // Memory first, on nodes that have done nothing else.
        if whole && wants("memory") {
            memory::per_idle_session(&lab, &sshd, size).await?;
        }
        if wants("transfers") {
            files::by_scp(&lab, &sshd, size).await?;
            files::again(&lab, size).await?;
        }
        if whole && wants("logins") {
            rates::password_logins(&lab, size).await?;
            groups::logins(&lab, size).await?;
        }
        if whole && wants("commits") {
            rates::commits(&lab, size).await?;
        }
        if whole && wants("admin") {
            admin::calls(&lab, size).await?;
        }
        if whole && wants("failover") {
            failover::kills(&mut lab, size).await?;
        }
    }
    Ok(())
}

/// Returns the servers with their indices, once for each round. Each round begins with another server.
fn turns<T>(servers: &[T], rounds: usize) -> impl Iterator<Item = (usize, &T)> {
    (0..rounds).flat_map(|round| servers.iter().enumerate().cycle().skip(round).take(servers.len()))
}

/// Formats a value with about three significant digits.
fn figure(value: f64) -> String {
    let decimals = [100.0, 10.0, 1.0].into_iter().filter(|limit| value < *limit).count();
    format!("{value:.decimals$}")
}

fn median(values: Vec<f64>) -> f64 {
    percentile(values, 0.5)
}

/// Returns the percentile at `share` (0 to 1), or NaN if `values` is empty.
fn percentile(mut values: Vec<f64>, share: f64) -> f64 {
    values.sort_by(f64::total_cmp);
    let at = ((values.len() as f64 * share) as usize).min(values.len().saturating_sub(1));
    values.get(at).copied().unwrap_or(f64::NAN)
}
