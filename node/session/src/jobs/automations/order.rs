//! Decides which jobs of a queue may start (protocol rule 23.7).
//!
//! The jobs of one user and folder form a line, and only its first job runs. That job also waits for the user's earlier
//! jobs below its folder. A job whose file is gone, or is still being written after its notice, steps aside.

mod holds;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flotilla_model::Username;
use tokio::time::Instant;

pub(super) use self::holds::{ALL_FOLDERS, Holds, folders_above};

const MAX_PAUSE: Duration = Duration::from_secs(300);
/// Nothing announces that a full target has been emptied, so its jobs look more often. Each look adds a session to the
/// history, which a shorter pause would flood.
const MAX_PAUSE_FOR_ROOM: Duration = Duration::from_secs(40);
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
    /// A quota has no room for the file.
    NoRoom,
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
            Cause::NoRoom => backoff.min(MAX_PAUSE_FOR_ROOM),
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
    /// The folders above each job's own.
    above: Holds,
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

    /// Adds a job that is due after `wait`. It holds the later jobs of its line, and of the folders `above` it.
    pub fn add(&mut self, (rank, number): (u64, u64), line: Line, above: Vec<u64>, wait: Duration) {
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
        self.above.put((rank, number), line.username.clone(), above);
        self.lines.entry(line).or_default().insert((rank, number));
    }

    /// Sets the folders above a job whose path was unknown.
    pub fn locate(&mut self, number: u64, above: Vec<u64>) {
        self.above.locate(number, above);
    }

    pub fn remove(&mut self, number: u64) {
        self.above.remove(number);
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

    /// Returns the rank and the number of the first job below a line's folder. The line's later jobs wait for it.
    pub fn first_below(&self, line: &Line) -> Option<(u64, u64)> {
        self.above.first(line, |number| self.get(number).is_some_and(|job| !job.steps_aside()))
    }

    /// Returns the ranks and numbers of the jobs right behind a job that could start if it had ended. A job that has been
    /// delayed runs alone.
    pub fn followers(&self, number: u64) -> impl Iterator<Item = (u64, u64)> {
        let is_plain = |job: &Job| job.may_start() && job.last_delay.is_none();
        let first = self.get(number).filter(|job| is_plain(job));
        let first_below = first.and_then(|job| self.first_below(&job.line));

        let behind = first.into_iter().flat_map(move |job| self.lines[&job.line].range((job.rank, number + 1)..));
        behind.copied().take_while(move |place| {
            first_below.is_none_or(|below| *place < below) && self.get(place.1).is_some_and(is_plain)
        })
    }

    /// Returns the jobs of a line before which none stands. `review` updates each of them from the state first.
    pub fn front(&mut self, line: &Line, mut review: impl FnMut(u64, &mut Job)) -> Vec<u64> {
        let first_below = self.first_below(line);

        let mut front = Vec::new();
        for (rank, number) in self.lines.get(line).into_iter().flatten() {
            if first_below.is_some_and(|below| below < (*rank, *number)) {
                break;
            }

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
    use flotilla_model::folder_key;

    use super::*;

    const LINE: Line = Line { username: None, folder: 1 };

    fn three_jobs() -> Order {
        let mut order = Order::default();
        for job in 1..=3 {
            order.add((job, job), LINE, Vec::new(), Duration::ZERO);
        }
        order
    }

    fn delay(order: &mut Order, job: u64, cause: Cause) {
        order.get_mut(job).unwrap().retry_later(Delay { cause, reason: String::new() });
    }

    #[tokio::test(start_paused = true)]
    async fn a_job_that_has_long_lacked_room_is_tried_before_one_that_has_failed_as_often() {
        let mut order = three_jobs();
        for _ in 0..10 {
            delay(&mut order, 1, Cause::NoRoom);
            delay(&mut order, 2, Cause::Failure);
        }

        tokio::time::sleep(Duration::from_secs(45)).await;
        assert_eq!([1, 2].map(|job| order.get(job).unwrap().may_start()), [true, false]);
    }

    /// Returns an order whose jobs have the numbers 1, 2, 3 and so on.
    fn of_files(files: &[(&str, &str)]) -> Order {
        let mut order = Order::default();
        for (job, (user, path)) in (1..).zip(files) {
            let line = Line { username: Some(Username::parse(user).unwrap()), folder: folder_key(path.as_bytes()) };
            order.add((job, job), line, folders_above(path.as_bytes()), Duration::ZERO);
        }
        order
    }

    fn all_fronts(order: &mut Order) -> Vec<u64> {
        let mut fronts = Vec::from_iter(order.lines().iter().flat_map(|line| order.front(line, |_, _| {})));
        fronts.sort_unstable();
        fronts
    }

    #[tokio::test(start_paused = true)]
    async fn a_job_waits_for_its_users_earlier_jobs_below_its_folder_and_for_no_others() {
        let mut order = of_files(&[
            ("acme", "/in/b/data/1.csv"),
            ("acme", "/in/b/_SUCCESS"),
            ("acme", "/b.done"),
            ("acme", "/in/b2/1.csv"),
            ("other", "/in/b/_SUCCESS"),
        ]);
        assert_eq!(all_fronts(&mut order), [1, 4, 5]);

        order.remove(1);
        assert_eq!(all_fronts(&mut order), [2, 4, 5]);

        delay(&mut order, 2, Cause::Vanished);
        assert_eq!(all_fronts(&mut order), [2, 3, 4, 5]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_job_whose_path_is_unknown_or_very_deep_holds_all_later_jobs_of_its_user() {
        let deep = "/deep".repeat(40);
        let mut order = of_files(&[("acme", "/a/1"), ("acme", "/b/1"), ("other", &deep), ("other", "/b/1")]);

        order.locate(1, vec![ALL_FOLDERS]);
        assert_eq!(all_fronts(&mut order), [1, 3]);

        order.locate(1, folders_above(b"/a/1"));
        assert_eq!(all_fronts(&mut order), [1, 2, 3]);
    }

    /// A search through the folders below the marker's would take 5 billion steps.
    #[tokio::test(start_paused = true)]
    async fn a_marker_waits_for_a_hundred_thousand_folders() {
        let paths = Vec::from_iter((1..=100_000).map(|folder| format!("/in/{folder}/data")));
        let files = paths.iter().map(|path| ("acme", path.as_str()));
        let mut order = of_files(&Vec::from_iter(files.chain([("acme", "/in/done")])));
        let top = order.get(100_001).unwrap().line.clone();

        for job in 1..=100_000 {
            assert!(order.front(&top, |_, _| {}).is_empty());
            order.remove(job);
        }
        assert_eq!(order.front(&top, |_, _| {}), [100_001]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_batch_ends_before_a_marker_that_waits_and_before_a_delayed_job() {
        let files = ["/in/1", "/in/2", "/in/sub/3", "/in/done", "/in/5"].map(|path| ("acme", path));
        let mut order = of_files(&files);
        let batch_of = |order: &Order, job| Vec::from_iter(order.followers(job).map(|(_, job)| job));
        assert_eq!(batch_of(&order, 1), [2]);

        order.remove(3);
        assert_eq!(batch_of(&order, 1), [2, 4, 5]);

        delay(&mut order, 4, Cause::Failure);
        assert_eq!((batch_of(&order, 1), batch_of(&order, 4)), (vec![2], vec![]));
    }

    #[tokio::test(start_paused = true)]
    async fn a_failing_job_holds_its_line_and_no_other() {
        let mut order = three_jobs();
        let other = Line { folder: 2, ..LINE };
        order.add((4, 4), other.clone(), Vec::new(), Duration::ZERO);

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
