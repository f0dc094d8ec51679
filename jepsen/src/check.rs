//! The checkers, which are pure functions from a history to findings.
//!
//! A run is valid only if no checker reports a violation or leaves a question undecided.

pub mod archive;
pub mod cluster;
pub mod feed;
pub mod files;
pub mod judge;
pub mod linear;
pub mod quota;
pub mod revocation;
pub mod slots;
pub mod users;
pub mod witness;

use std::collections::BTreeMap;

use serde::Serialize;

/// A rule that a history breaks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Violation {
    /// The rule's short name, such as `S-safe` or `Q-bytes`.
    pub rule: &'static str,
    /// A description with the relevant numbers.
    pub text: String,
    /// Nanoseconds since the run began. The report shows the operations around this time.
    pub at_ns: u64,
}

/// The result of one checker on one history.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Findings {
    pub checker: String,
    /// The number of operations or observations checked.
    pub checked: u64,
    pub violations: Vec<Violation>,
    /// The questions that the checker could not decide. They fail a run, as violations do.
    pub unknown: Vec<String>,
    /// Counts of the situations that could expose a violation, such as pauses, refusals and overlaps.
    pub counts: BTreeMap<String, u64>,
}

/// The maximum number of violations that a checker reports for one history.
const MAX_VIOLATIONS: usize = 50;

/// The name of the counter of refused logins or uploads that were checked after the last fault. A run needs some,
/// because only they reveal session slots or quota that leaked for good.
pub const JUDGED_AT_REST: &str = "refusals judged after the recovery";

impl Findings {
    pub fn new(checker: &str) -> Findings {
        Findings { checker: checker.to_owned(), ..Findings::default() }
    }

    pub fn violated(&mut self, rule: &'static str, at_ns: u64, text: impl Into<String>) {
        if self.violations.len() < MAX_VIOLATIONS {
            self.violations.push(Violation { rule, text: text.into(), at_ns });
        }
        *self.counts.entry("violations".into()).or_default() += 1;
    }

    pub fn count(&mut self, what: &str, number: u64) {
        *self.counts.entry(what.to_owned()).or_default() += number;
    }

    /// Returns whether nothing is violated or undecided.
    pub fn is_valid(&self) -> bool {
        self.violations.is_empty() && self.unknown.is_empty()
    }

    /// Marks the result as undecided if the counter `what` is below `min`, because the run then tested too little.
    pub fn require(&mut self, what: &str, min: u64) {
        let seen = self.counts.get(what).copied().unwrap_or(0);
        if seen < min {
            self.unknown.push(format!("vacuous: {what} happened {seen} times, at least {min} are needed"));
        }
    }
}
