//! Decides when a node calls the hook for each of its pending actions, and when it gives one up.
//!
//! Each action has its own growing pause. If several actions fail in a row, the receiver counts as down. The node then
//! makes only one call now and then, until one is answered.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

/// The maximum number of actions that one node works on concurrently.
const MAX_RUNNING: usize = 16;
const MAX_PAUSE: Duration = Duration::from_secs(300);
/// The number of different actions that must fail in a row for the receiver to count as down.
const OUTAGE_FAILURES: usize = 5;
/// The longest pause between two single calls while the receiver counts as down.
const MAX_PROBE_PAUSE: Duration = Duration::from_secs(30);
/// The time for which a node retries an action that was already old when the node got it.
const MIN_RETRY_TIME: Duration = Duration::from_secs(600);

#[derive(Debug)]
pub(crate) struct Schedule {
    retry_time: Duration,
    actions: BTreeMap<u64, Attempts>,
    running: BTreeSet<u64>,
    /// The actions that failed since the receiver last answered, at most [`OUTAGE_FAILURES`].
    failing: BTreeSet<u64>,
    /// The pause between calls while the receiver is down.
    outage: Option<Backoff>,
}

#[derive(Debug)]
struct Attempts {
    backoff: Backoff,
    expires: Instant,
}

#[derive(Clone, Copy, Debug)]
struct Backoff {
    failures: u32,
    until: Instant,
}

impl Backoff {
    fn new() -> Self {
        Backoff { failures: 0, until: Instant::now() }
    }

    /// Starts a pause of 1, 2, 4 … seconds.
    fn fail(&mut self, most: Duration) {
        self.until = Instant::now() + most.min(Duration::from_secs(2_u64.saturating_pow(self.failures)));
        self.failures += 1;
    }
}

impl Schedule {
    pub fn new(retry_time: Duration) -> Self {
        let (actions, running, failing) = Default::default();
        Schedule { retry_time, actions, running, failing, outage: None }
    }

    pub fn is_idle(&self) -> bool {
        self.running.is_empty()
    }

    /// Sets the node's actions, each with the age of its event.
    pub fn update(&mut self, actions: impl Iterator<Item = (u64, Duration)>) {
        let (mut known, time) = (std::mem::take(&mut self.actions), self.retry_time);
        let new = |age| Attempts {
            backoff: Backoff::new(),
            expires: Instant::now() + time.saturating_sub(age).max(time.min(MIN_RETRY_TIME)),
        };
        self.actions =
            actions.map(|(number, age)| (number, known.remove(&number).unwrap_or_else(|| new(age)))).collect();
    }

    /// Returns whether any call may start now.
    fn has_room(&self) -> bool {
        self.outage.map_or(self.running.len() < MAX_RUNNING, |pause| self.is_idle() && pause.until <= Instant::now())
    }

    /// Picks the next action to call the hook for, and marks it as running.
    pub fn start(&mut self) -> Option<u64> {
        let now = self.has_room().then(Instant::now)?;
        let mut due =
            self.actions.iter().filter(|(number, one)| one.backoff.until <= now && !self.running.contains(number));
        // A probe takes the newest of the least tried, because the older actions may be the cause of the failures.
        let next =
            if self.outage.is_some() { due.rev().min_by_key(|(_, one)| one.backoff.failures) } else { due.next() };
        let number = *next?.0;
        self.running.insert(number);
        Some(number)
    }

    /// Notes that the receiver has answered a call, with a success or a refusal.
    pub fn answered(&mut self) {
        self.failing.clear();
        self.outage = None;
    }

    /// Notes a failure that may pass, and returns the actions to give up. In an outage these are all that have expired.
    pub fn failed(&mut self, number: u64) -> Vec<u64> {
        let now = Instant::now();
        self.actions.entry(number).and_modify(|one| one.backoff.fail(MAX_PAUSE));
        let is_probe = self.outage.is_some_and(|pause| pause.until <= now);
        if self.outage.is_none() {
            self.failing.insert(number);
        }
        if is_probe || self.outage.is_none() && self.failing.len() >= OUTAGE_FAILURES {
            self.outage.get_or_insert_with(Backoff::new).fail(MAX_PROBE_PAUSE);
        }
        let is_judged = |other: &u64| *other == number || is_probe && !self.running.contains(other);
        self.actions
            .iter()
            .filter(|(other, one)| one.expires <= now && is_judged(other))
            .map(|(other, _)| *other)
            .collect()
    }

    /// Makes no call for a time that the receiver has asked for.
    pub fn pause(&mut self, time: Duration) {
        let outage = self.outage.get_or_insert_with(Backoff::new);
        outage.until = outage.until.max(Instant::now() + time);
    }

    /// Ends the work on an action. The `settled` actions are no longer pending.
    pub fn finish(&mut self, number: u64, settled: &[u64]) {
        self.running.remove(&number);
        settled.iter().for_each(|number| _ = self.actions.remove(number));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600;

    /// The seconds at which calls were made, and at which each action was delivered or given up.
    #[derive(Default)]
    struct Trace {
        calls: Vec<u64>,
        delivered: BTreeMap<u64, u64>,
        given_up: BTreeMap<u64, u64>,
    }

    /// Runs `count` actions with two hours of retries. `accepts` takes an action and the current second.
    async fn run(count: u64, age: u64, accepts: impl Fn(u64, u64) -> bool) -> Trace {
        let (mut schedule, mut trace) = (Schedule::new(Duration::from_secs(2 * HOUR)), Trace::default());
        schedule.update((0..count).map(|number| (number, Duration::from_secs(age))));
        for second in 0..3 * HOUR {
            while let Some(number) = schedule.start() {
                trace.calls.push(second);
                let (settled, list) = if accepts(number, second) {
                    schedule.answered();
                    (vec![number], &mut trace.delivered)
                } else {
                    (schedule.failed(number), &mut trace.given_up)
                };
                list.extend(settled.iter().map(|number| (*number, second)));
                schedule.finish(number, &settled);
            }
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        trace
    }

    #[tokio::test(start_paused = true)]
    async fn an_outage_costs_probes_and_loses_nothing() {
        let trace = run(500, 0, |_, second| second >= HOUR).await;
        assert!(trace.calls.iter().filter(|second| **second < HOUR).count() <= 130);
        assert_eq!(trace.delivered.values().filter(|second| **second <= HOUR + 30).count(), 500);
    }

    #[tokio::test(start_paused = true)]
    async fn actions_are_given_up_after_the_retry_time() {
        let trace = run(500, 0, |_, _| false).await;
        assert_eq!(trace.given_up.values().filter(|second| (2 * HOUR..=2 * HOUR + 30).contains(second)).count(), 500);
    }

    #[tokio::test(start_paused = true)]
    async fn an_old_action_gets_growing_pauses_for_a_while() {
        let trace = run(1, 48 * HOUR, |_, _| false).await;
        assert_eq!(trace.calls, [0, 1, 3, 7, 15, 31, 63, 127, 255, 511, 811]);
        assert_eq!(trace.given_up[&0], 811);
    }

    #[tokio::test(start_paused = true)]
    async fn actions_that_always_fail_do_not_block_the_others() {
        let trace = run(500, 0, |number, _| number >= 50).await;
        assert_eq!(trace.delivered.values().filter(|second| **second < 300).count(), 450);
        assert_eq!(trace.given_up.len(), 50);
    }
}
