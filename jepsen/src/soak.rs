//! Repeats runs for a given time, each with a new cluster and seed, and sums their results.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde::Serialize;
use serde_json::Value;

use crate::check::judge::{ALL_TAKEN, HOLDER};
use crate::figures::{Figures, percentile};

/// The settings of a soak test, which repeats fault-injection runs with new seeds for a given time.
#[derive(Clone, Debug)]
pub struct Plan {
    pub time: Duration,
    /// The arguments of each run, except for its seed and folder.
    pub arguments: Vec<String>,
    /// Extra faults that affect a whole run. The runs take turns: each gets one of these faults, and one run per cycle
    /// gets none.
    pub in_turn: Vec<String>,
    pub first_seed: u64,
    /// `summary.json` and the folders of runs that were not valid are kept here.
    pub folder: PathBuf,
    /// The Markdown summary, which is rewritten after each run.
    pub results: Option<PathBuf>,
}

/// The minimum number of long node freezes in a valid soak test.
///
/// A freeze counts if the node's lease expired and sessions on other nodes replaced the frozen session. That takes so
/// long that a single run has only about four such freezes.
const MIN_PAUSES: u64 = 50;

/// The sums over all runs.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Summary {
    pub runs: u64,
    pub valid: u64,
    pub violated: Vec<u64>,
    /// Seeds of runs that ended undecided.
    pub unknown: Vec<u64>,
    pub first_seed: u64,
    pub last_seed: u64,
    /// The wall time, including starts, recoveries and checking.
    pub hours: f64,
    /// The time in which clients worked under faults.
    pub hours_under_faults: f64,
    /// The planned faults of all runs.
    pub faults: BTreeSet<String>,
    /// The number of operations or observations checked, by checker.
    pub checked: BTreeMap<String, u64>,
    /// The checkers' counters, including those of faults.
    pub counts: BTreeMap<String, u64>,
    /// Operations by workload and outcome.
    pub operations: BTreeMap<String, BTreeMap<String, u64>>,
    /// The measured latencies.
    pub figures_ms: Figures,
    /// The first violation or undecided check of each run, with its seed.
    pub found: Vec<String>,
    pub skipped: BTreeMap<String, String>,
    /// The version and digest of the binary.
    pub binary: String,
}

/// Runs the soak. Returns 0 if it was valid, 1 if any run was violated, and 2 otherwise.
pub fn run(plan: &Plan) -> Result<i32> {
    std::fs::create_dir_all(&plan.folder).with_context(|| format!("making {}", plan.folder.display()))?;
    let began = Instant::now();
    let mut summary = Summary { first_seed: plan.first_seed, ..Summary::default() };
    for seed in plan.first_seed.. {
        if began.elapsed() >= plan.time {
            break;
        }
        let folder = plan.folder.join(format!("seed-{seed}"));
        let status = Command::new(std::env::current_exe()?)
            .arg("run")
            .args(&plan.arguments)
            .args(plan.in_turn(seed).into_iter().flat_map(|fault| ["--faults", fault]))
            .args(["--seed", &seed.to_string(), "--out"])
            .arg(&folder)
            .status()
            .context("starting a run")?;
        ensure!(folder.exists(), "the run of seed {seed} did not begin: {status}; what is wrong stands above");
        summary.add(seed, status.code(), &folder)?;
        summary.hours = began.elapsed().as_secs_f64() / 3600.0;
        std::fs::write(plan.folder.join("summary.json"), serde_json::to_string_pretty(&summary)?)?;
        if let Some(file) = &plan.results {
            std::fs::write(file, page(&summary, plan)).with_context(|| format!("writing {}", file.display()))?;
        }
    }
    println!("{}", serde_json::to_string_pretty(&summary)?);
    if let Some(why) = summary.vacuous() {
        println!("unknown: {why}");
    }
    Ok(summary.exit_code())
}

impl Plan {
    /// Returns the fault from the `in_turn` list, if any, to add to the run with this seed. The choice depends only on
    /// the seed, so the run can be repeated.
    fn in_turn(&self, seed: u64) -> Option<&str> {
        self.in_turn.get(seed as usize % (self.in_turn.len() + 1)).map(String::as_str)
    }
}

impl Summary {
    fn exit_code(&self) -> i32 {
        if !self.violated.is_empty() {
            1
        } else if !self.unknown.is_empty() || self.vacuous().is_some() {
            2
        } else {
            0
        }
    }

    /// Returns the reason why the soak tested too little, if it did.
    fn vacuous(&self) -> Option<String> {
        let pauses = self.counts.get(&format!("faults: {ALL_TAKEN}")).copied().unwrap_or(0);
        let wanted = self.faults.contains(HOLDER) && pauses < MIN_PAUSES;
        wanted.then(|| {
            format!("vacuous: {pauses} pauses of a slot holder while others had all slots, {MIN_PAUSES} are needed")
        })
    }

    fn add(&mut self, seed: u64, code: Option<i32>, folder: &Path) -> Result<()> {
        self.runs += 1;
        self.last_seed = seed;
        match code {
            Some(0) => self.valid += 1,
            Some(1) => self.violated.push(seed),
            _ => self.unknown.push(seed),
        }
        if let Ok(text) = std::fs::read_to_string(folder.join("results.json")) {
            let results: Value = serde_json::from_str(&text)?;
            self.note(seed, &results);
            for findings in results["findings"].as_array().into_iter().flatten() {
                let checker = findings["checker"].as_str().unwrap_or_default();
                *self.checked.entry(checker.to_owned()).or_default() += findings["checked"].as_u64().unwrap_or(0);
                for (what, count) in findings["counts"].as_object().into_iter().flatten() {
                    *self.counts.entry(format!("{checker}: {what}")).or_default() += count.as_u64().unwrap_or(0);
                }
            }
        } else if code != Some(0) {
            self.found.push(format!("seed {seed}: the run ended without results"));
        }
        // A valid run's files are not needed, because its seed can repeat it.
        if code == Some(0) {
            std::fs::remove_dir_all(folder)?;
        }
        Ok(())
    }

    fn note(&mut self, seed: u64, results: &Value) {
        let texts = results["findings"].as_array().into_iter().flatten().flat_map(|one| {
            let violated = one["violations"].as_array().into_iter().flatten();
            let violated = violated.map(|one| format!("violated {}: {}", text(one, "rule"), text(one, "text")));
            let unknown = one["unknown"].as_array().into_iter().flatten();
            violated.chain(unknown.map(|one| format!("unknown: {}", one.as_str().unwrap_or_default())))
        });
        self.found.extend(texts.take(1).map(|found| format!("seed {seed}: {found}")));
        for (workload, outcomes) in results["operations"].as_object().into_iter().flatten() {
            let own = self.operations.entry(workload.clone()).or_default();
            for (outcome, count) in outcomes.as_object().into_iter().flatten() {
                *own.entry(outcome.clone()).or_default() += count.as_u64().unwrap_or(0);
            }
        }
        let figures: Figures = serde_json::from_value(results["figures_ms"].clone()).unwrap_or_default();
        for (name, values) in figures {
            self.figures_ms.entry(name).or_default().extend(values);
        }
        let about = &results["about"];
        self.hours_under_faults += about["seconds"].as_u64().unwrap_or(0) as f64 / 3600.0;
        self.faults
            .extend(about["faults"].as_array().into_iter().flatten().filter_map(|one| Some(one.as_str()?.to_owned())));
        for (fault, why) in about["skipped"].as_object().into_iter().flatten() {
            self.skipped.insert(fault.clone(), why.as_str().unwrap_or_default().to_owned());
        }
        self.binary = format!("{} sha256 {}", text(about, "version"), text(about, "binary_sha256"));
    }
}

fn text<'a>(value: &'a Value, name: &str) -> &'a str {
    value[name].as_str().unwrap_or_default()
}

/// Renders the summary as Markdown.
fn page(summary: &Summary, plan: &Plan) -> String {
    let mut page = format!(
        "# A soak of {:.2} hours\nIn {:.2} of them clients worked under faults; the rest are starts, recoveries and judging. \
         {} runs, seeds {} to {}, each with a cluster of its own: {} valid, {} violated, {} undecided. \
         Binary {}. Arguments of each run: `{}`{}.\n\n",
        summary.hours,
        summary.hours_under_faults,
        summary.runs,
        summary.first_seed,
        summary.last_seed,
        summary.valid,
        summary.violated.len(),
        summary.unknown.len(),
        summary.binary,
        plan.arguments.join(" "),
        match plan.in_turn.as_slice() {
            [] => String::new(),
            in_turn => format!(", and in turn one of these faults or none: {}", in_turn.join(", ")),
        }
    );
    page += "## Operations\n| workload | ok | failed for certain | outcome unknown |\n|---|---|---|---|\n";
    for (workload, outcomes) in &summary.operations {
        let count = |name: &str| outcomes.get(name).copied().unwrap_or(0);
        page += &format!("| {workload} | {} | {} | {} |\n", count("ok"), count("fail"), count("info"));
    }
    page += "\n## Faults and what else was counted\n| checker | what | times |\n|---|---|---|\n";
    for (what, count) in &summary.counts {
        let (checker, what) = what.split_once(": ").unwrap_or(("", what));
        page += &format!("| {checker} | {what} | {count} |\n");
    }
    page += "\n## Times in milliseconds\n| of | measured | p50 | p99 | longest |\n|---|---|---|---|---|\n";
    for (name, values) in &summary.figures_ms {
        let [half, max, longest] = [0.5, 0.99, 1.0].map(|share| percentile(values, share));
        page += &format!("| {name} | {} | {half} | {max} | {longest} |\n", values.len());
    }
    page += "\n## Found\n";
    let found: Vec<String> = summary.found.iter().cloned().chain(summary.vacuous()).collect();
    page += &if found.is_empty() { "Nothing.\n".to_owned() } else { list(found.iter()) };
    page += "\n## Left out\n";
    page += &list(summary.skipped.iter().map(|(fault, why)| format!("{fault}: {why}")));
    page + LIMITS
}

fn list(lines: impl Iterator<Item = impl std::fmt::Display>) -> String {
    lines.map(|line| format!("- {line}\n")).collect()
}

/// The Markdown section of the summary that lists Flotilla's known limitations, which no run tests. `docs/limits.md`
/// describes them for operators.
const LIMITS: &str = "\n## Expected limits\n\
- A node that is frozen on shared storage finishes, when it is thawed, the one system call that each of its threads had begun or was about to begin: a write of up to 255 KiB into a file that \
was there already, a truncation, a rename, a new or removed folder. It may land on what others wrote meanwhile. Its client gets no answer, and nothing more follows. An upload that it was publishing appears whole, and only if \
nobody changed that account since the node's lease ended.\n\
- After a power cut of the storage its staging folders may hold again what had been unlinked, more than a quota allows, until the account is changed or scanned once the epochs of before are over.\n\
- Members trust each other. A compromised one, with a vote or without, can read, change and remove every file on the storages; read all records, password hashes and the SSH host keys, and so stand in for any node; give any \
command in anybody's name, such as making an administrator; keep sessions alive that were cut, and go beyond limits and quotas. One with a vote can besides vote twice or confirm what it has not stored, so that acknowledged changes \
are lost or two leaders decide; as leader it writes history. No promise holds beside it. Removing it ends its access to the cluster, not what it knows or has done.\n\
- A machine whose memory is changed or set back by others, a virtual machine put back to a snapshot among them, is such a member until its peers refuse it.\n\
- Clock rates must differ by less than 1 %.\n";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_soak_with_too_few_pauses_of_slot_holders_decides_nothing() {
        let with = |fault: &str, pauses: u64| {
            let counts = BTreeMap::from([(format!("faults: {ALL_TAKEN}"), pauses)]);
            Summary { counts, faults: BTreeSet::from([fault.to_owned()]), ..Summary::default() }
        };
        assert_eq!(with(HOLDER, 49).exit_code(), 2);
        assert_eq!(with(HOLDER, 50).exit_code(), 0);
        assert_eq!(with("kill", 0).exit_code(), 0);
        assert_eq!(Summary { violated: vec![7], ..with(HOLDER, 0) }.exit_code(), 1);
    }
}
