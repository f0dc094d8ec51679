//! Decides which jobs of a queue may start (protocol rule 23.7).
//!
//! The jobs of one user and folder form a line, and only its first job runs. A job whose file is gone, or is still
//! being written after its notice, steps aside.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flotilla_model::Username;
use tokio::time::Instant;

const MAX_PAUSE: Duration = Duration::from_secs(300);
/// The time before a missing file is looked for again. The event of its rename may still be on its way.
pub(super) const SECOND_LOOK: Duration = Duration::from_secs(2);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Line {
    pub username: Option<Username>,
    /// The key of a folder, or the job's own number if it concerns no file.
    pub folder: u64,
}

/// Why a job has not ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Delay {
    pub cause: Cause,
    pub reason: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    /// An attempt has failed for a reason that may pass.
    Failure,
    /// The receiver has asked for this pause.
    Busy(Duration),
    BeingWritten,
    /// An attempt has not found the file.
    Vanished,
    /// Another job must end first.
    OtherJob,
}

impl Delay {
    pub fn failure(reason: impl Into<String>) -> Delay {
        Delay { cause: Cause::Failure, reason: reason.into() }
    }
}

#[derive(Debug)]
pub(super) struct Job {
    pub line: Line,
    /// Its place in the line.
    pub rank: u64,
    /// The end of the automation's wait.
    due: Instant,
    /// The time since which no earlier job stands before it.
    first_since: Option<Instant>,
    retry_at: Instant,
    pub failures: u32,
    /// Why its last attempt did not end it.
    last_delay: Option<Delay>,
    /// What the state says that it must wait for.
    pub obstacle: Option<Delay>,
    pub running_since: Option<Instant>,
    /// Whether it has been stuck for long enough that a writer no longer holds the line.
    pub is_overdue: bool,
}

impl Job {
    pub fn delay(&self) -> Option<&Delay> {
        self.obstacle.as_ref().or(self.last_delay.as_ref())
    }

    pub fn has_vanished(&self) -> bool {
        self.last_delay.as_ref().is_some_and(|delay| delay.cause == Cause::Vanished)
    }

    /// Returns how long it has been due and first in its line.
    pub fn time_at_front(&self) -> Duration {
        self.first_since.map_or(Duration::ZERO, |since| since.max(self.due).elapsed())
    }

    pub fn may_start(&self) -> bool {
        self.running_since.is_none() && self.obstacle.is_none() && self.due.max(self.retry_at) <= Instant::now()
    }

    fn steps_aside(&self) -> bool {
        match self.delay().map(|delay| delay.cause) {
            Some(Cause::Vanished) => true,
            Some(Cause::BeingWritten) => self.is_overdue,
            _ => false,
        }
    }

    /// Ends an attempt that has not ended the job, and starts a pause of 1, 2, 4 … seconds.
    pub fn retry_later(&mut self, delay: Delay) {
        let backoff = MAX_PAUSE.min(Duration::from_secs(2_u64.saturating_pow(self.failures)));
        let pause = match delay.cause {
            Cause::Vanished => SECOND_LOOK,
            Cause::Busy(asked) => asked.max(backoff),
            _ => backoff,
        };

        self.retry_at = Instant::now() + pause;
        self.failures += 1;
        self.last_delay = Some(delay);
        self.running_since = None;
    }
}

#[derive(Debug, Default)]
pub(super) struct Order {
    jobs: BTreeMap<u64, Job>,
    /// The rank and the number of each line's jobs.
    lines: BTreeMap<Line, BTreeSet<(u64, u64)>>,
}

impl Order {
    pub fn len(&self) -> usize {
        self.jobs.len()
    }

    pub fn get(&self, job: u64) -> Option<&Job> {
        self.jobs.get(&job)
    }

    pub fn get_mut(&mut self, job: u64) -> Option<&mut Job> {
        self.jobs.get_mut(&job)
    }

    pub fn lines(&self) -> Vec<Line> {
        self.lines.keys().cloned().collect()
    }

    /// Adds a job that is due after `wait`.
    pub fn add(&mut self, (rank, number): (u64, u64), line: Line, wait: Duration) {
        let now = Instant::now();
        let job = Job {
            line: line.clone(),
            rank,
            due: now + wait,
            first_since: None,
            retry_at: now,
            failures: 0,
            last_delay: None,
            obstacle: None,
            running_since: None,
            is_overdue: false,
        };

        self.jobs.insert(number, job);
        self.lines.entry(line).or_default().insert((rank, number));
    }

    pub fn remove(&mut self, number: u64) {
        let Some(Job { line, rank, .. }) = self.jobs.remove(&number) else { return };
        let Some(members) = self.lines.get_mut(&line) else { return };

        members.remove(&(rank, number));
        if members.is_empty() {
            self.lines.remove(&line);
        }
    }

    /// Removes the jobs that `is_kept` does not take. A running job stays, so that it holds its line to its end.
    pub fn retain(&mut self, is_kept: impl Fn(u64, &Job) -> bool) {
        let ended = self.jobs.iter().filter(|(number, job)| job.running_since.is_none() && !is_kept(**number, job));
        for number in Vec::from_iter(ended.map(|(number, _)| *number)) {
            self.remove(number);
        }
    }

    /// Returns the jobs of a line before which none stands. `review` updates each of them from the state first.
    pub fn front(&mut self, line: &Line, mut review: impl FnMut(u64, &mut Job)) -> Vec<u64> {
        let mut front = Vec::new();
        for (_, number) in self.lines.get(line).into_iter().flatten() {
            let Some(job) = self.jobs.get_mut(number) else { continue };
            job.first_since.get_or_insert_with(Instant::now);
            review(*number, job);

            front.push(*number);
            if !job.steps_aside() {
                break;
            }
        }
        front
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LINE: Line = Line { username: None, folder: 1 };

    fn three_jobs() -> Order {
        let mut order = Order::default();
        for job in 1..=3 {
            order.add((job, job), LINE, Duration::ZERO);
        }
        order
    }

    fn delay(order: &mut Order, job: u64, cause: Cause) {
        order.get_mut(job).unwrap().retry_later(Delay { cause, reason: String::new() });
    }

    #[tokio::test(start_paused = true)]
    async fn a_failing_job_holds_its_line_and_no_other() {
        let mut order = three_jobs();
        let other = Line { folder: 2, ..LINE };
        order.add((4, 4), other.clone(), Duration::ZERO);

        delay(&mut order, 1, Cause::Failure);

        assert_eq!(order.front(&LINE, |_, job| job.is_overdue = true), [1]);
        assert_eq!(order.front(&other, |_, _| {}), [4]);
        assert!(!order.get(1).unwrap().may_start());
    }

    #[tokio::test(start_paused = true)]
    async fn a_missing_file_holds_nothing_and_a_written_one_steps_aside_after_its_notice() {
        let mut order = three_jobs();

        delay(&mut order, 1, Cause::Vanished);
        delay(&mut order, 2, Cause::BeingWritten);

        assert_eq!(order.front(&LINE, |_, _| {}), [1, 2]);
        assert_eq!(order.front(&LINE, |_, job| job.is_overdue = true), [1, 2, 3]);
    }
}
