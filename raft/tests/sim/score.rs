//! Tests that the simulation finds deliberately planted bugs. Each bug is searched for five times, and most
//! searches must find it.
//!
//! A search ends after a number of runs. With a time limit, a slow machine would miss the rarest bugs.

use std::process::ExitCode;

use crate::batch::{Batch, Bound};

/// The names of the deliberately planted bugs that the simulation must find. Bugs in the session and file storage
/// layers are out of its scope.
pub const BUGS: [&str; 10] = [
    "no-sync",
    "vote-not-written",
    "stale-read",
    "round-shared-late",
    "double-apply",
    "slot-leak",
    "close-before-open",
    "answer-before-apply",
    "extension-from-apply",
    "lease-read",
];

/// The default number of runs in one search. About one run in 40 shows `extension-from-apply`, the rarest bug.
pub const RUNS: u64 = 150;

/// Looks for one planted bug. Prints how long it took; fails if it was not found.
pub fn hunt(bug: &str, seed: u64, runs: u64) -> ExitCode {
    if found(bug, seed, runs).is_some() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Runs simulations with a planted bug until one fails. Returns the CPU seconds used, or `None` if no run found
/// the bug. `hunt` selects the range of seeds.
fn found(bug: &str, hunt: u64, runs: u64) -> Option<f64> {
    let bound = Bound::Seeds(runs);
    let (sum, failed) = Batch { first: hunt * 1_000_000, bound, at_once: 1, bug }.run();
    let took = sum.processor().as_secs_f64();
    let Some(outcome) = failed else {
        println!("  {bug} {hunt}: not found in {} runs", sum.runs);
        return None;
    };
    let what = outcome.violation.unwrap_or_default();
    println!("  {bug} {hunt}: {took:.1} s, {} runs, seed {}: {what}", sum.runs, outcome.seed);
    // A run that did not come to its end has no trace, and has found nothing.
    (!outcome.trace.is_empty()).then_some(took)
}

/// Searches for each planted bug five times, with different seeds. Fails if three searches miss the same bug.
pub fn score(runs: u64, only: &[&str]) -> ExitCode {
    if !cfg!(feature = "planted-bugs") {
        eprintln!("this build has no planted bugs: `make sim-mutants`");
        return ExitCode::from(2);
    }
    let bugs: Vec<&str> = if only.is_empty() { BUGS.to_vec() } else { only.to_vec() };
    let mut caught = 0;
    for bug in &bugs {
        let mut times: Vec<Option<f64>> = (1..=5).map(|hunt| found(bug, hunt, runs)).collect();
        times.sort_by(|one, two| one.unwrap_or(f64::MAX).total_cmp(&two.unwrap_or(f64::MAX)));
        let median = times[times.len() / 2];
        caught += usize::from(median.is_some());
        let shown: Vec<String> =
            times.iter().map(|time| time.map_or("-".to_owned(), |time| format!("{time:.1}"))).collect();
        println!(
            "{bug}: median {} s of {}",
            median.map_or("-".to_owned(), |time| format!("{time:.1}")),
            shown.join(" ")
        );
    }
    println!("{caught} of {} planted bugs found", bugs.len());
    if caught == bugs.len() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
