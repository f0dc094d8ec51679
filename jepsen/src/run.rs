//! Drives one run: starts a cluster, runs clients under faults, recovers, runs final operations and checks the history.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use serde_json::json;
use sha2::{Digest, Sha256};

use crate::check::Findings;
use crate::check::judge::{BROKEN, FAULTS, ON_A_STORE, PROBLEM, PROTOCOLS, check_history};
use crate::check::linear::Budget;
use crate::cluster::{FaultCluster, Options};
use crate::history::{Kind, Operation, Record, Recorder, pair};
use crate::nemesis::{self, Fault};
use crate::probe::Machine;
use crate::stall::{Meter, STALL};
use crate::workload::session::Protocol;
use crate::workload::{FinalViolation, Phase, Workload, World, archive};

/// How long clients may take to finish their last operations at the end of a run. This is the longest operation timeout
/// plus a margin.
const LAST_OPERATIONS: Duration = Duration::from_secs(60);

/// How long clients run before the first fault. No fault can explain a refused login or upload in this period, so each
/// one is checked.
const CALM_BEFORE: Duration = Duration::from_secs(6);
/// How long clients keep running after the cluster has recovered. It is longer than [`CALM_BEFORE`], because refused
/// requests can be checked only once the effects of the faults have worn off.
const CALM_AFTER: Duration = Duration::from_secs(16);

/// How often the history is checked with [`Plan::stop_at_violation`].
const CHECK_INTERVAL: Duration = Duration::from_secs(3);

/// The settings of a run.
#[derive(Clone, Debug)]
pub struct Plan {
    pub workloads: Vec<Workload>,
    pub protocols: Vec<Protocol>,
    pub faults: Vec<Fault>,
    pub cluster: Options,
    /// Every user's `filesystem` setting as JSON, with `{user}` for the name. `None` selects the nodes' shared folder.
    pub filesystem: Option<String>,
    /// The duration of the fault phase.
    pub time: Duration,
    pub seed: u64,
    /// Stops at the first violation, skipping the recovery and the final operations. Used for planted bugs.
    pub stop_at_violation: bool,
}

/// A run's metadata, stored as `run.json`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RunMetadata {
    pub seed: u64,
    /// The start in Unix milliseconds, used to find the nodes' log lines.
    #[serde(default)]
    pub began_ms: u64,
    pub seconds: u64,
    pub nodes: usize,
    pub network: String,
    pub workloads: Vec<String>,
    pub faults: Vec<String>,
    /// The skipped faults and their reasons.
    pub skipped: BTreeMap<String, String>,
    pub binary: String,
    pub binary_sha256: String,
    pub version: String,
}

/// The verdict over all checkers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    Valid,
    Violated,
    /// A checker could not reach a decision, or the run tested too little. This fails the run, as a violation does.
    Unknown,
}

impl Verdict {
    pub fn of(findings: &[Findings]) -> Verdict {
        if findings.iter().any(|one| !one.violations.is_empty()) {
            Verdict::Violated
        } else if findings.iter().any(|one| !one.unknown.is_empty()) {
            Verdict::Unknown
        } else {
            Verdict::Valid
        }
    }
    /// Returns the process exit code for this verdict: 0 if valid, 1 if violated, and 2 if unknown.
    pub fn exit_code(self) -> i32 {
        match self {
            Verdict::Valid => 0,
            Verdict::Violated => 1,
            Verdict::Unknown => 2,
        }
    }
}

/// Runs a plan and writes all files to its folder. An error means that the suite failed, so the verdict is unknown.
pub async fn run(plan: &Plan) -> Result<Verdict> {
    let folder = &plan.cluster.folder;
    std::fs::create_dir_all(folder).with_context(|| format!("making {}", folder.display()))?;
    let (faults, skipped) = nemesis::plan(&plan.faults, &Machine::probe(), plan.cluster.namespaces);
    let about = about(plan, &faults, skipped)?;
    std::fs::write(folder.join("run.json"), serde_json::to_string_pretty(&about)?)?;
    println!("seed {}, {} nodes, {}, {} s", about.seed, about.nodes, about.network, about.seconds);
    for (fault, why) in &about.skipped {
        println!("skipped: {fault}: {why}");
    }
    let recorder = Recorder::create(&folder.join("history.jsonl"))?;
    recorder.observe(FAULTS, json!(about.faults));
    recorder.observe(PROTOCOLS, json!(plan.protocols));
    if plan.filesystem.is_some() {
        recorder.observe(ON_A_STORE, json!(true));
    }
    let fleet = Arc::new(FaultCluster::start(&plan.cluster, recorder.clone()).await.context("starting the cluster")?);
    let world = World::start(Arc::clone(&fleet), plan.seed, plan.filesystem.clone()).await?;
    let stalls = recorder.clone();
    let meter = Meter::start(folder, plan.cluster.fault_disks, move |stall| {
        stalls.observe(STALL, json!({"what": stall.what, "ms": stall.length.as_millis() as u64}));
    })?;
    let ran = drive(plan, faults, &world).await;
    if let Err(error) = &ran {
        recorder.observe(PROBLEM, json!(format!("{error:#}")));
    }
    drop(meter);
    fleet.record_exits().await;
    fleet.record_panics()?;
    fleet.record_snapshots();
    recorder.finish()?;
    if let Ok(world) = Arc::try_unwrap(world) {
        world.balancer.end().await;
    }
    if let Ok(fleet) = Arc::try_unwrap(fleet) {
        fleet.end().await;
    }
    conclude(folder, &recorder.records(), &about)
}

async fn drive(plan: &Plan, faults: Vec<Fault>, world: &Arc<World>) -> Result<()> {
    for workload in &plan.workloads {
        workload.prepare(world).await.with_context(|| format!("preparing {workload:?}"))?;
    }
    world.fleet.measure().await;
    let watch = tokio::spawn(watch(Arc::clone(world)));
    let clients: Vec<_> = plan.workloads.iter().map(|workload| tokio::spawn(workload.run(Arc::clone(world)))).collect();
    let nemesis = tokio::spawn(nemesis_after_calm(Arc::clone(world), faults));
    let time = CALM_BEFORE + plan.time;
    if plan.stop_at_violation {
        if until_violated(time, world).await? {
            world.enter(Phase::Over);
            return Ok(());
        }
    } else {
        tokio::time::sleep(time).await;
    }
    world.enter(Phase::CalmAfter);
    // The nemesis undoes its current fault, and the recovery undoes the rest. Clients may be waiting for that.
    tokio::time::timeout(LAST_OPERATIONS, nemesis).await.context("the nemesis did not end")??;
    nemesis::recover(world).await?;
    tokio::time::sleep(CALM_AFTER).await;
    world.enter(Phase::Over);
    for client in clients {
        tokio::time::timeout(LAST_OPERATIONS, client).await.context("a workload did not end")??;
    }
    watch.await?;
    // Record each failure, and continue with the other workloads.
    for workload in &plan.workloads {
        if let Err(error) = workload.settle(world).await {
            let text = format!("{workload:?} after the recovery: {error:#}");
            match error.downcast_ref::<FinalViolation>() {
                Some(broken) => world.recorder.observe(BROKEN, json!({"rule": broken.rule, "text": text})),
                None => world.recorder.observe(PROBLEM, json!(text)),
            }
        }
    }
    let (archives, ()) = tokio::join!(archive::settle(world, plan.cluster.strict_history), compare_states(world));
    world.fleet.measure().await;
    archives.context("reading the history after the recovery")
}

async fn nemesis_after_calm(world: Arc<World>, faults: Vec<Fault>) {
    world.pause_fault(CALM_BEFORE).await;
    world.enter(Phase::Faults);
    nemesis::run(world, faults).await;
}

/// Checks the growing history periodically, and returns whether a violation appeared within `time`.
///
/// Open operations count as pending, so later records cannot undo a violation.
async fn until_violated(time: Duration, world: &World) -> Result<bool> {
    let end = tokio::time::Instant::now() + time;
    while tokio::time::Instant::now() < end {
        world.pause(CHECK_INTERVAL).await;
        let records = world.recorder.records();
        let findings = tokio::task::spawn_blocking(move || check_history(&records, Budget::default())).await??;
        if Verdict::of(&findings) == Verdict::Violated {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Records each node's cluster status until the run stops.
async fn watch(world: Arc<World>) {
    while !world.stopping() {
        for node in world.fleet.places() {
            world.fleet.view(node).await;
        }
        world.pause(Duration::from_millis(250)).await;
    }
}

/// Records all nodes' state hashes, which can be compared only at the same log index. Lease renewals keep advancing the
/// index, so this polls many times.
async fn compare_states(world: &World) {
    for _ in 0..30 {
        futures::future::join_all(world.fleet.places().map(|node| world.fleet.view(node))).await;
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Checks a history, and writes the results and the report to `folder`.
pub fn conclude(folder: &Path, records: &[Record], about: &RunMetadata) -> Result<Verdict> {
    let findings = check_history(records, Budget::default())?;
    let verdict = Verdict::of(&findings);
    let operations = pair(records)?;
    let (counts, figures) = (counted(&operations), crate::figures::of(records, &operations));
    let results = json!({
        "verdict": verdict, "about": about, "findings": findings, "operations": counts, "figures_ms": figures,
    });
    std::fs::write(folder.join("results.json"), serde_json::to_string_pretty(&results)?)?;
    std::fs::write(folder.join("report.html"), crate::report::page(records, about, &findings, folder)?)?;
    print(&findings);
    println!("{verdict:?}; {}", folder.join("report.html").display());
    Ok(verdict)
}

/// Counts the operations by workload and outcome.
fn counted(operations: &[Operation]) -> BTreeMap<String, BTreeMap<Kind, u64>> {
    let mut counts: BTreeMap<String, BTreeMap<Kind, u64>> = BTreeMap::new();
    for operation in operations {
        let workload = operation.f.split('.').next().unwrap_or_default().to_owned();
        *counts.entry(workload).or_default().entry(operation.outcome).or_default() += 1;
    }
    counts
}

/// Checks a history file and prints the findings.
pub fn check(history: &Path) -> Result<Verdict> {
    let findings = check_history(&crate::history::read(history)?, Budget::default())?;
    let verdict = Verdict::of(&findings);
    print(&findings);
    println!("{verdict:?}");
    Ok(verdict)
}

fn print(findings: &[Findings]) {
    for one in findings {
        let counts: Vec<String> = one.counts.iter().map(|(what, count)| format!("{what} {count}")).collect();
        println!("{}: {} checked; {}", one.checker, one.checked, counts.join(", "));
        for violation in &one.violations {
            println!("  VIOLATED {} at {:.3} s: {}", violation.rule, violation.at_ns as f64 / 1e9, violation.text);
        }
        for unknown in &one.unknown {
            println!("  UNKNOWN {unknown}");
        }
    }
}

fn about(plan: &Plan, faults: &[Fault], skipped: Vec<(String, String)>) -> Result<RunMetadata> {
    let binary = &plan.cluster.binary;
    let digest = Sha256::digest(std::fs::read(binary).with_context(|| format!("reading {}", binary.display()))?);
    Ok(RunMetadata {
        seed: plan.seed,
        began_ms: SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis() as u64,
        seconds: plan.time.as_secs(),
        nodes: plan.cluster.nodes,
        network: if plan.cluster.namespaces { "namespaces" } else { "loopback with a switch of relays" }.to_owned(),
        workloads: plan.workloads.iter().map(|one| format!("{one:?}")).collect(),
        faults: faults.iter().map(|fault| fault.name()).collect(),
        skipped: skipped.into_iter().collect(),
        binary: binary.display().to_string(),
        binary_sha256: hex::encode(digest),
        version: env!("CARGO_PKG_VERSION").to_owned(),
    })
}

/// Reads `run.json` from a run's folder.
pub fn read_metadata(folder: &Path) -> Result<RunMetadata> {
    let file: PathBuf = folder.join("run.json");
    let text = std::fs::read_to_string(&file).with_context(|| format!("reading {}", file.display()))?;
    serde_json::from_str(&text).with_context(|| file.display().to_string())
}
