//! Times the probe's steps, and prints them.

use std::fmt;
use std::time::{Duration, Instant};

use flotilla_auth::text::is_hidden;
use serde::Serialize;

use crate::target::Target;

const MAX_ERROR_CHARS: usize = 500;

#[derive(Serialize)]
pub struct Report {
    /// Whether all steps have passed.
    pub ok: bool,
    steps: Vec<Step>,
    #[serde(skip)]
    timeout: Duration,
}

#[derive(Serialize)]
struct Step {
    address: String,
    step: &'static str,
    /// The address that made the change which this step checks.
    #[serde(skip_serializing_if = "Option::is_none")]
    changed_through: Option<String>,
    ok: bool,
    ms: u64,
    #[serde(flatten)]
    failure: Option<Failure>,
}

#[derive(Serialize)]
pub(crate) struct Failure {
    pub error: String,
    pub likely_cause: String,
}

impl Failure {
    /// The error may hold a server's text, so it is shortened and loses its control characters.
    pub fn new(error: impl ToString, likely_cause: impl Into<String>) -> Failure {
        let printable = error.to_string().replace(|letter: char| letter.is_control() || is_hidden(letter), " ");
        Failure { error: printable.trim().chars().take(MAX_ERROR_CHARS).collect(), likely_cause: likely_cause.into() }
    }
}

impl Report {
    pub(crate) fn new(timeout: Duration) -> Report {
        Report { ok: true, steps: Vec::new(), timeout }
    }

    /// Runs and records a step. Returns `None` if it has failed.
    pub(crate) async fn step<T>(
        &mut self,
        step: &'static str,
        target: &Target,
        changed_through: Option<&Target>,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Option<T> {
        let begun = Instant::now();
        let (value, failure) = match tokio::time::timeout(self.timeout, work).await {
            Ok(Ok(value)) => (Some(value), None),
            Ok(Err(failure)) => (None, Some(failure)),
            Err(_) => (None, Some(self.timed_out(step))),
        };

        self.ok &= failure.is_none();
        self.steps.push(Step {
            address: target.to_string(),
            step,
            changed_through: changed_through.map(Target::to_string),
            ok: failure.is_none(),
            ms: begun.elapsed().as_millis() as u64,
            failure,
        });
        value
    }

    fn timed_out(&self, step: &str) -> Failure {
        let cause = match step {
            "connect" => "the machine is down, or a firewall drops the packets",
            "handshake" => "the node hangs, or the port belongs to another service",
            "log in" => "the cluster has no quorum, a directory hangs, or the server offers no SFTP",
            _ => "the node, its storage or a hook hangs, or the cluster has no quorum",
        };
        Failure::new(format!("no answer in {} s", self.timeout.as_secs()), cause)
    }
}

impl fmt::Display for Report {
    /// The first line has the result, because monitors show only that line.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.steps.iter().find_map(|step| Some((step, step.failure.as_ref()?))) {
            Some((step, failure)) => writeln!(f, "FAILED: {} through {}: {}", step.step, step.address, failure.error)?,
            None => {
                let total_ms: u64 = self.steps.iter().map(|step| step.ms).sum();
                writeln!(f, "OK: {} steps in {total_ms} ms", self.steps.len())?;
            }
        }

        for Step { address, step, changed_through, ms, failure, .. } in &self.steps {
            let indent = if changed_through.is_some() { "  " } else { "" };
            writeln!(f, "{ms:>6} ms  {:<12} {address}", format!("{indent}{step}"))?;
            if let Some(Failure { error, likely_cause }) = failure {
                writeln!(f, "           FAILED: {error}")?;
                writeln!(f, "           likely cause: {likely_cause}")?;
            }
        }
        Ok(())
    }
}
