//! The `flotilla-jepsen` command, which injects faults into a real cluster, checks histories and writes reports.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::{Parser, Subcommand, ValueEnum};
use flotilla_jepsen::cluster::{self, Options};
use flotilla_jepsen::nemesis::Fault;
use flotilla_jepsen::net::{bridge, relay, wire};
use flotilla_jepsen::probe::Machine;
use flotilla_jepsen::run::{self, Plan};
use flotilla_jepsen::workload::Workload;
use flotilla_jepsen::workload::session::Protocol;
use flotilla_jepsen::{history, report, selftest, soak};

/// Fault tests against real Flotilla processes. Exits with 0 (valid), 1 (violated) or 2 (unknown).
#[derive(Parser)]
#[command(name = "flotilla-jepsen", version)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Run workloads under faults and check the history.
    Run(RunArgs),
    /// Repeat runs with new seeds for a given time, and keep the runs that are not valid.
    Soak {
        /// Duration in hours. Fractions are allowed.
        #[arg(long)]
        hours: f64,
        /// Folder for `summary.json` and the failed runs.
        #[arg(long)]
        out: PathBuf,
        #[arg(long, default_value_t = 1)]
        first_seed: u64,
        /// Markdown file for a summary, which is rewritten after each run.
        #[arg(long)]
        results: Option<PathBuf>,
        /// Faults that affect a whole run. Each run gets the next one, and one run per cycle gets none.
        #[arg(long, value_delimiter = ',')]
        in_turn: Vec<String>,
        /// Arguments of each run, after `--`.
        #[arg(last = true)]
        arguments: Vec<String>,
    },
    /// Show that the suite can fail: run each planted bug under several seeds and print how many were caught.
    Selftest {
        /// A `flotilla` built with `--features planted-bugs`.
        #[arg(long)]
        binary: PathBuf,
        #[arg(long)]
        out: PathBuf,
        /// Only these bugs, separated by commas.
        #[arg(long, value_delimiter = ',')]
        bugs: Vec<String>,
        #[arg(long, default_value_t = 5)]
        seeds: u64,
        /// Duration of each run, in seconds.
        #[arg(short, long, default_value_t = 60)]
        seconds: u64,
        /// More arguments of each run, after `--`.
        #[arg(last = true)]
        arguments: Vec<String>,
    },
    /// Check the history in a run's folder again, with this version's checkers.
    Replay { folder: PathBuf },
    /// Check one history file (JSON lines) without writing anything.
    Check { history: PathBuf },
    /// Regenerate a run's report.
    Report { folder: PathBuf },
    /// List the faults that this machine supports.
    Probe,
    /// Forward TCP connections (internal).
    #[command(hide = true)]
    Relay { listen: SocketAddr, to: SocketAddr },
    /// Relay a node's connections to the given peers (internal).
    #[command(hide = true)]
    Wire { nodes: Vec<usize> },
}

#[derive(clap::Args)]
struct RunArgs {
    /// Workloads, separated by commas.
    #[arg(short, long, value_enum, value_delimiter = ',', default_value = "w1,w2,w4")]
    workloads: Vec<Workload>,
    /// Protocols of W2, W3 and W4, separated by commas. Leave out those that the binary does not serve.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "sftp,ftps,https")]
    protocols: Vec<Protocol>,
    /// Faults, separated by commas; `none` for none.
    #[arg(short, long, value_delimiter = ',', default_value = "kill,pause,pause-holder,partition,fast-restart")]
    faults: Vec<String>,
    /// Number of nodes, usually 3 or 5.
    #[arg(short, long, default_value_t = 3)]
    nodes: usize,
    /// Seconds for which clients and faults run before the recovery.
    #[arg(short, long, default_value_t = 90)]
    seconds: u64,
    /// Seed for the faults, their targets and the clients' requests. The default is the current time.
    #[arg(long)]
    seed: Option<u64>,
    /// Folder for the run's files. It must not exist yet.
    #[arg(short, long)]
    out: PathBuf,
    /// The binary to test. The default is FLOTILLA_BIN, or `flotilla` in this program's folder.
    #[arg(long)]
    binary: Option<PathBuf>,
    /// Run all nodes on loopback, without network namespaces.
    #[arg(long)]
    loopback: bool,
    /// JSON file with a user's `filesystem`, to run W5 and W10 on that store. `{user}` stands for the user's name.
    #[arg(long, requires = "loopback")]
    filesystem: Option<PathBuf>,
    /// Stop at the first violation, skipping the recovery and the final operations.
    #[arg(long)]
    stop_at_violation: bool,
    /// Added to every port on loopback.
    #[arg(long, default_value_t = 23_900)]
    port_offset: u16,
}

fn main() {
    match outcome(Cli::parse().command) {
        Ok(code) => std::process::exit(code),
        Err(error) => {
            eprintln!("unknown: {error:#}");
            std::process::exit(2);
        }
    }
}

fn outcome(command: Command) -> Result<i32> {
    match command {
        Command::Probe => {
            print!("{}", Machine::probe());
            Ok(0)
        }
        Command::Replay { folder } => {
            let records = history::read(&folder.join("history.jsonl"))?;
            Ok(run::conclude(&folder, &records, &run::read_metadata(&folder)?)?.exit_code())
        }
        Command::Check { history } => Ok(run::check(&history)?.exit_code()),
        Command::Report { folder } => {
            let records = history::read(&folder.join("history.jsonl"))?;
            let about = run::read_metadata(&folder)?;
            let findings = flotilla_jepsen::check::judge::check_history(&records, Default::default())?;
            std::fs::write(folder.join("report.html"), report::page(&records, &about, &findings, &folder)?)?;
            println!("{}", folder.join("report.html").display());
            Ok(0)
        }
        Command::Relay { listen, to } => {
            runtime()?.block_on(relay::run(listen, to))?;
            Ok(0)
        }
        Command::Wire { nodes } => {
            runtime()?.block_on(wire::run(&nodes))?;
            Ok(0)
        }
        Command::Soak { hours, out, first_seed, results, in_turn, arguments } => {
            ensure!((0.0..=1000.0).contains(&hours), "--hours {hours}: up to 1000");
            let time = Duration::from_secs_f64(hours * 3600.0);
            soak::run(&soak::Plan { time, arguments, in_turn, first_seed, folder: out, results })
        }
        Command::Selftest { binary, out, bugs, seeds, seconds, arguments } => {
            selftest::run(&cluster::binary(Some(&binary))?, &out, &bugs, seeds, seconds, &arguments)
        }
        Command::Run(arguments) => start(arguments),
    }
}

fn runtime() -> Result<tokio::runtime::Runtime> {
    Ok(tokio::runtime::Builder::new_multi_thread().enable_all().build()?)
}

fn start(arguments: RunArgs) -> Result<i32> {
    ensure!((1..=7).contains(&arguments.nodes), "--nodes {}: 1 to 7", arguments.nodes);
    ensure!(arguments.protocols.contains(&Protocol::Sftp), "--protocols: every run needs sftp");
    let faults = faults(&arguments.faults)?;
    let filesystem = arguments.filesystem.as_deref().map(|file| filesystem(file, &arguments.workloads)).transpose()?;
    // Entering the namespaces restarts this program, so do it before creating `--out`, which must not exist.
    let namespaces = !arguments.loopback && Machine::probe().has_namespaces();
    if namespaces && let Some(code) = bridge::enter()? {
        return Ok(code);
    }
    if !namespaces && !arguments.loopback {
        println!("namespaces: this machine cannot make them, all nodes share loopback:\n{}", Machine::probe());
    }
    ensure!(!arguments.out.exists(), "--out {}: exists already", arguments.out.display());
    std::fs::create_dir_all(&arguments.out)?;
    let clock = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH)?.as_millis() as u64;
    let plan = Plan {
        workloads: arguments.workloads,
        cluster: Options {
            nodes: arguments.nodes,
            namespaces,
            ftps: arguments.protocols.contains(&Protocol::Ftps),
            https: arguments.protocols.contains(&Protocol::Https),
            binary: cluster::binary(arguments.binary.as_deref())?,
            folder: std::fs::canonicalize(&arguments.out)?,
            port_offset: arguments.port_offset,
            fault_disks: faults.iter().any(|fault| *fault != Fault::StoragePowerCut && fault.needs().contains(&"fuse")),
            fault_storage: faults.contains(&Fault::StoragePowerCut),
            small_disks: faults.contains(&Fault::DiskFull),
            wires: faults.contains(&Fault::Delay) || faults.contains(&Fault::Corrupt),
            wall_clocks: faults.contains(&Fault::WallClock),
            clock_rates: faults.contains(&Fault::ClockRates),
            // A strict answer waits for the log, which could hide a fault of the default setting.
            strict_history: arguments.seed.unwrap_or(clock) % 3 == 1,
            snapshot_entries: faults.iter().filter_map(|fault| fault.snapshot_entries()).min(),
        },
        protocols: arguments.protocols,
        faults,
        filesystem,
        stop_at_violation: arguments.stop_at_violation,
        time: Duration::from_secs(arguments.seconds),
        seed: arguments.seed.unwrap_or(clock),
    };
    Ok(runtime()?.block_on(run::run(&plan))?.exit_code())
}

fn filesystem(file: &Path, workloads: &[Workload]) -> Result<String> {
    let needs_no_folder = |workload: &Workload| matches!(workload, Workload::W5 | Workload::W10);
    ensure!(workloads.iter().all(needs_no_folder), "--filesystem: only w5 and w10 run on a store");
    std::fs::read_to_string(file).with_context(|| format!("--filesystem {}", file.display()))
}

fn faults(names: &[String]) -> Result<Vec<Fault>> {
    if names == ["none"] {
        return Ok(Vec::new());
    }
    let one = |name: &String| {
        let all = || Fault::value_variants().iter().map(|fault| fault.name()).collect::<Vec<_>>().join(", ");
        Fault::from_str(name, true).map_err(|_| anyhow::anyhow!("--faults {name}: no such fault; there are {}", all()))
    };
    names.iter().map(one).collect()
}
