//! Benchmarks of bounded length that compare Flotilla with OpenSSH and three FTPS servers in the same run.
//!
//! The arguments select the parts: `transfers`, `small`, `logins`, `commits`, `admin`, `failover`, `memory`,
//! `events`, `archive`, and `ftps` or its cases `ftps-large`, `ftps-small` and `ftps-logins`. The default is all.
//! `--quick` only checks that each part works, and its figures are meaningless. `FLOTILLA_BIN` sets the binary, and
//! `FLOTILLA_LAB_DIR` the folder for the files.

mod admin;
mod failover;
mod files;
mod ftps;
mod groups;
mod history;
mod memory;
mod rates;

use std::time::Instant;

use anyhow::{Result, ensure};
use flotilla_jepsen::lab::{Lab, Sshd};

/// The amount of work in each benchmark.
pub struct Size {
    /// The size of the large file.
    pub large_mib: u64,
    pub small_files: usize,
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
    rounds: 1,
    logins: 16,
    commits: 512,
    admin_seconds: 1,
    kills: 2,
    idle_sessions: 20,
    archives: &[12_000],
};

const PARTS: [&str; 9] =
    ["memory", "small", "transfers", "logins", "commits", "admin", "failover", "events", "archive"];
const FTPS_PARTS: [&str; 4] = ["ftps", "ftps-large", "ftps-small", "ftps-logins"];

#[tokio::main]
async fn main() -> Result<()> {
    let (flags, wanted): (Vec<String>, Vec<String>) = std::env::args().skip(1).partition(|text| text.starts_with("--"));
    ensure!(flags.iter().all(|flag| flag == "--quick"), "{flags:?}: the only flag is --quick");
    let parts = [&PARTS[..], &FTPS_PARTS].concat();
    ensure!(wanted.iter().all(|part| parts.contains(&part.as_str())), "{wanted:?}: the parts are {parts:?}");
    let size = if flags.is_empty() { WHOLE } else { QUICK };
    let wants = |part: &str| wanted.is_empty() || wanted.iter().any(|name| name == part);
    let binary = flotilla_jepsen::lab::binary()?;
    println!("binary: {} ({:.1} MB)", binary.display(), std::fs::metadata(&binary)?.len() as f64 / 1e6);
    if PARTS.into_iter().any(wants) {
        run_parts(&size, wants).await?;
    }
    if FTPS_PARTS.into_iter().any(wants) {
        ftps::compare(&size, |case| wants("ftps") || wants(case)).await?;
    }
    Ok(())
}

/// Runs those of [`PARTS`] that `wants` selects.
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
        if !whole && !wants("small") && !wants("transfers") {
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
        if wants("small") {
            files::small(&lab, &sshd, size).await?;
        }
        if wants("transfers") {
            files::large(&lab, &sshd, size).await?;
            files::by_scp(&lab, &sshd, size).await?;
            files::again(&lab, size).await?;
        }
        if whole && wants("logins") {
            rates::logins(&lab, &sshd, size).await?;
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

/// Prints the median times of Flotilla and OpenSSH in seconds, and their ratio.
fn print_comparison(what: &str, ours: Vec<f64>, theirs: Vec<f64>) {
    let (ours, theirs) = (median(ours), median(theirs));
    println!("{what}: {ours:.2} s, OpenSSH {theirs:.2} s, ratio {:.2} (over 1: we are faster)", theirs / ours);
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
