//! Spares a receiver that is down or busy. It gets only one call now and then, until it answers one.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use crate::jobs::automations::order::{Cause, Delay};

/// The number of different jobs that must fail in a row for the receiver to count as down.
const FAILURES: usize = 5;
const MAX_PAUSE: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(super) struct Outage {
    /// The jobs that have failed since the receiver last answered, at most [`FAILURES`].
    failing: BTreeSet<u64>,
    probes: u32,
    next_probe: Option<Instant>,
}

impl Outage {
    pub fn allows_call(&self, running: usize) -> bool {
        self.next_probe.is_none_or(|at| running == 0 && at <= Instant::now())
    }

    pub fn record(&mut self, job: u64, delay: Option<&Delay>) {
        let Some(delay) = delay else {
            *self = Outage::default();
            return;
        };

        if let Cause::Busy(pause) = delay.cause {
            self.next_probe = Some(Instant::now() + pause);
            return;
        }
        if self.failing.len() < FAILURES {
            self.failing.insert(job);
        }

        let is_paused = self.next_probe.is_some_and(|at| at > Instant::now());
        if self.failing.len() == FAILURES && !is_paused {
            let pause = MAX_PAUSE.min(Duration::from_secs(2_u64.saturating_pow(self.probes)));
            self.next_probe = Some(Instant::now() + pause);
            self.probes += 1;
        }
    }
}
