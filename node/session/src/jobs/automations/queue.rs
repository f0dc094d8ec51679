//! Works on the jobs of a queue in their order, and reports those that are stuck (protocol rule 23.7).

mod attempt;
mod outage;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use flotilla_archive::ChainedEvent;
use flotilla_model::command::{MAX_STEPS, QueueStep};
use flotilla_model::{
    Automation, Event, JobState, LogIndex, OutcomeReport, PendingFile, Queue, State, Username, folder_key,
};
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use tokio::time::{Instant, sleep_until};

pub(super) use self::attempt::{BATCH_TIME, Tried, Worker};
use self::attempt::{attempt, give_up};
use self::outage::Outage;
use super::order::{ALL_FOLDERS, Cause, Delay, Holds, Job, Line, Order, folders_above};
use super::run::{IDLE_TIME, Run, about};

/// The least time between two looks at the state. Each known job adds [`PAUSE_PER_JOB`].
const TICK: Duration = Duration::from_millis(200);
const PAUSE_PER_JOB: Duration = Duration::from_micros(10);
/// The number of oldest jobs that a runner knows. Newer ones wait behind them.
const MAX_KNOWN: usize = 200_000;
/// The most events that are read from the archives at once.
const MAX_LOADED: usize = 5_000;
const MAX_RUNNING: usize = 32;
/// One user's storage may hang, so its jobs get only a part of the runner.
const MAX_RUNNING_PER_USER: usize = 4;
const MAX_READY_PER_USER: usize = 256;
/// The most reports and checks that run beside the jobs.
const MAX_CHORES: usize = 8;
/// The time between two looks at the file of a failed job that holds later ones.
const HOLDER_INTERVAL: Duration = Duration::from_secs(5);

/// What a task of the runner has done.
enum Done {
    /// The jobs of a batch, and the results of those that were tried.
    Attempt(Vec<u64>, Vec<Result<(), Delay>>),
    /// The events of jobs without a row, and the jobs whose events no archive has.
    Loaded(Vec<ChainedEvent>, Vec<u64>),
    /// The events that have the paths of jobs with a row.
    Located(Vec<ChainedEvent>),
    Chore(u64),
}

struct Runner<'a, W> {
    run: &'a Run,
    worker: &'a W,
    tasks: FuturesUnordered<BoxFuture<'a, Done>>,
    order: Order,
    /// The revision of the automation for which the jobs' waits were computed.
    revision: LogIndex,
    ready: VecDeque<u64>,
    /// The first job of each running batch, and the other jobs of these batches.
    running: BTreeMap<u64, Option<Username>>,
    following: BTreeSet<u64>,
    /// The failed jobs whose files still stand. Each holds its folder and those above it.
    holders: Holds,
    holders_checked: BTreeMap<u64, Instant>,
    /// The jobs for which a report or a check runs.
    chores: BTreeSet<u64>,
    is_loading: bool,
    /// The jobs with a row whose paths are still to be read from an archive.
    unlocated: BTreeSet<u64>,
    is_locating: bool,
    outage: Outage,
}

/// Returns when the queue has been idle for a while, or this node may not go on.
pub(super) async fn work<W: Worker>(run: &Run, worker: &W) {
    let mut runner = Runner {
        run,
        worker,
        tasks: FuturesUnordered::new(),
        order: Order::default(),
        revision: 0,
        ready: VecDeque::new(),
        running: BTreeMap::new(),
        following: BTreeSet::new(),
        holders: Holds::default(),
        holders_checked: BTreeMap::new(),
        chores: BTreeSet::new(),
        is_loading: false,
        unlocated: BTreeSet::new(),
        is_locating: false,
        outage: Outage::default(),
    };
    let mut next_look = Instant::now();
    let mut busy_at = Instant::now();

    loop {
        tokio::select! {
            Some(done) = runner.tasks.next() => runner.take(done),
            () = sleep_until(next_look) => {
                runner.follow_state();
                worker.tidy();
                next_look = Instant::now() + TICK + PAUSE_PER_JOB * runner.order.len() as u32;
            }
        }

        if runner.order.len() > 0 {
            busy_at = Instant::now();
        }
        if run.current().is_some() && busy_at.elapsed() < IDLE_TIME {
            runner.start_ready();
        } else if runner.tasks.is_empty() {
            return;
        }
    }
}

impl<W: Worker> Runner<'_, W> {
    fn follow_state(&mut self) {
        let Some((automation, _)) = self.run.current() else { return };
        let state = self.run.state();

        let is_changed = std::mem::replace(&mut self.revision, automation.revision) != automation.revision;
        let pending = Vec::from_iter(state.jobs(&self.run.id, self.run.queue, JobState::Pending).take(MAX_KNOWN));
        let has_left_line = |number, job: &Job| {
            state.pending_file(&self.run.id, number).is_some_and(|file| file.is_delivered && job.line.folder != number)
        };
        self.order
            .retain(|number, job| !is_changed && pending.binary_search(&number).is_ok() && !has_left_line(number, job));
        self.add_jobs(&state, &automation, &pending);
        self.find_holders(&state);
        self.locate_jobs();

        self.ready.clear();
        let mut ready_of_user = BTreeMap::<_, usize>::new();
        for line in self.order.lines() {
            let ready = self.review(&state, &line);
            let count = ready_of_user.entry(line.username).or_default();
            if *count < MAX_READY_PER_USER {
                *count += ready.len();
                self.ready.extend(ready);
            }
        }

        // The least tried come first, because the others may be the cause of an outage.
        let order = &self.order;
        self.ready.make_contiguous().sort_by_key(|job| (order.get(*job).map(|job| job.failures), *job));
    }

    /// Adds the new jobs, up to the first whose event must be read from an archive.
    fn add_jobs(&mut self, state: &State, automation: &Automation, pending: &[u64]) {
        let mut unread = Vec::new();
        for &job in pending {
            if self.order.get(job).is_some() {
                continue;
            }

            let file = state.pending_file(&self.run.id, job);
            let event = state.events_in(job..=job).next();
            if file.is_none() && event.is_none() {
                unread.push(job);
            } else if !unread.is_empty() {
                continue;
            } else if let Some(file) = file.filter(|file| file.is_delivered) {
                // The removal of a kept version frees quota, and need not wait for its turn.
                let line = Line { username: Some(file.username.clone()), folder: job };
                self.order.add((job, job), line, Vec::new(), Duration::ZERO);
            } else if let Some(file) = file {
                let line = Line { username: Some(file.username.clone()), folder: file.folder };
                let above = self.folders_above_job(state, job);
                self.order.add((file.rank, job), line, above, Duration::from_millis(state.wait_left_ms(file)));
            } else if let Some(event) = event {
                self.add_from_event(automation, event);
            }
        }

        if !unread.is_empty() && !std::mem::replace(&mut self.is_loading, true) {
            let run = self.run;
            let loading = async move {
                let (events, missing) = run.load_events(unread.into_iter().take(MAX_LOADED).collect()).await;
                Done::Loaded(events, missing)
            };
            self.tasks.push(loading.boxed());
        }
    }

    /// Adds a job that has no row.
    fn add_from_event(&mut self, automation: &Automation, event: &Event) {
        let OutcomeReport { username, path, .. } = about(event);
        let folder = if path.is_empty() { event.number } else { folder_key(&path) };

        let wait = self.run.wait_for(automation, event);
        self.order.add((event.number, event.number), Line { username, folder }, folders_above(&path), wait);
    }

    /// Returns the folders above a job with a row. Only its event has the path, and that may have left the state.
    fn folders_above_job(&mut self, state: &State, job: u64) -> Vec<u64> {
        if let Some(event) = state.events_in(job..=job).next() {
            return folders_above(&about(event).path);
        }

        self.unlocated.insert(job);
        vec![ALL_FOLDERS]
    }

    /// Starts to read the oldest unknown paths. A job whose event no archive has goes on holding all folders.
    fn locate_jobs(&mut self) {
        if self.is_locating || self.unlocated.is_empty() {
            return;
        }

        let run = self.run;
        let oldest = BTreeSet::from_iter(std::iter::from_fn(|| self.unlocated.pop_first()).take(MAX_LOADED));
        self.is_locating = true;
        self.tasks.push(async move { Done::Located(run.load_events(oldest).await.0) }.boxed());
    }

    fn find_holders(&mut self, state: &State) {
        if self.run.queue != Queue::Files {
            return;
        }

        let id = &self.run.id;
        for job in self.holders.numbers() {
            if !state.has_job(id, Queue::Files, JobState::GivenUp, job) || state.pending_file(id, job).is_none() {
                self.holders.remove(job);
            }
        }

        for job in state.jobs(id, Queue::Files, JobState::GivenUp) {
            if let Some(file) = state.pending_file(id, job) {
                self.add_holder(state, file);
            }
        }
        self.holders_checked.retain(|_, checked| checked.elapsed() < HOLDER_INTERVAL);
    }

    fn add_holder(&mut self, state: &State, file: &PendingFile) {
        if self.holders.contains(file.job) {
            return;
        }

        let mut folders = self.folders_above_job(state, file.job);
        folders.push(file.folder);
        self.holders.put((file.rank, file.job), Some(file.username.clone()), folders);
    }

    /// Looks at the first jobs of a line, and returns those that may start.
    fn review(&mut self, state: &State, line: &Line) -> Vec<u64> {
        let run = self.run;
        let first_failed = self.holders.first(line, |_| true);
        let holder_of = |job| first_failed.filter(|failed| *failed < state.rank_of(&run.id, job)).map(|(_, job)| job);
        let is_running = |job: u64| self.running.contains_key(&job) || self.following.contains(&job);

        let front = self.order.front(line, |number, job| {
            let begun_job = state.pending_file(&run.id, number).and_then(|file| file.begun_job);
            job.obstacle = match holder_of(number) {
                Some(failed) => Some(held_by(failed)),
                None if begun_job.is_some_and(is_running) => {
                    Some(Delay { cause: Cause::OtherJob, reason: "the file is being copied under its old name".into() })
                }
                None => run.obstacle(state, number),
            };

            // A report can be refused, so time alone ends a writer's hold too.
            let is_reported = state.has_job(&run.id, run.queue, JobState::Stuck, number);
            job.is_overdue = is_reported || job.time_at_front() >= 2 * run.stuck_time();
        });

        if let Some(failed) = front.iter().find_map(|job| holder_of(*job)) {
            self.check_holder(failed);
        }

        let mut ready = Vec::new();
        for number in front {
            let Some(job) = self.order.get(number) else { continue };
            let has_expired = job.time_at_front() >= run.retry_time.unwrap_or_default();
            let writer = job.obstacle.clone().filter(|delay| delay.cause == Cause::BeingWritten);

            if job.may_start() {
                ready.push(number);
            }
            if let Some(delay) = writer.filter(|_| has_expired && run.queue == Queue::Files) {
                self.start_chore(number, give_up::<W>(run, number, delay).boxed());
            } else if let Some(reason) = stuck_reason(run, state, number, job) {
                self.start_chore(number, run.report_stuck(number, reason, holder_of(number)).boxed());
            }
        }
        ready
    }

    fn check_holder(&mut self, failed: u64) {
        let run = self.run;
        if self.holders_checked.contains_key(&failed) {
            return;
        }

        let check = async move {
            if !super::files::still_stands(run, failed).await {
                run.step(QueueStep::ForgetFile(failed)).await;
            }
        };
        if self.start_chore(failed, check.boxed()) {
            self.holders_checked.insert(failed, Instant::now());
        }
    }

    fn start_ready(&mut self) {
        while self.running.len() < MAX_RUNNING && self.outage.allows_call(self.running.len()) {
            let has_room = |job: &u64| {
                let username = self.order.get(*job).map(|job| &job.line.username);
                self.running.values().filter(|other| Some(*other) == username).count() < MAX_RUNNING_PER_USER
            };
            let Some(number) = self.ready.iter().position(has_room).and_then(|at| self.ready.remove(at)) else { break };
            let Some(job) = self.order.get(number).filter(|job| job.may_start()) else { continue };

            let (run, worker) = (self.run, self.worker);
            let has_vanished = job.has_vanished();
            let is_last = job.time_at_front() >= run.retry_time.unwrap_or_default();
            let batch = self.batch_from(number, &job.line);

            self.running.insert(number, job.line.username.clone());
            self.following.extend(&batch[1..]);
            self.set_running_since(&batch, Some(Instant::now()));

            let attempt = async move {
                let results = attempt(run, worker, &batch, has_vanished, is_last).await;
                Done::Attempt(batch, results)
            };
            self.tasks.push(attempt.boxed());
        }
    }

    /// Returns a job that may start, and the jobs behind it that nothing else holds up.
    fn batch_from(&self, first: u64, line: &Line) -> Vec<u64> {
        let mut batch = vec![first];
        let state = self.run.state();
        let first_failed = self.holders.first(line, |_| true);
        for (rank, job) in self.order.followers(first).take(MAX_STEPS - 1) {
            let is_held = first_failed.is_some_and(|failed| failed < (rank, job));
            let is_heir = state.pending_file(&self.run.id, job).is_some_and(|file| file.begun_job.is_some());
            if is_held || is_heir {
                break;
            }
            batch.push(job);
        }
        batch
    }

    fn set_running_since(&mut self, batch: &[u64], since: Option<Instant>) {
        for number in batch {
            if let Some(job) = self.order.get_mut(*number) {
                job.running_since = since;
            }
        }
    }

    fn take(&mut self, done: Done) {
        match done {
            Done::Attempt(batch, results) => self.end_batch(&batch, results),
            Done::Chore(job) => _ = self.chores.remove(&job),
            Done::Loaded(events, missing) => {
                self.is_loading = false;
                let Some((automation, _)) = self.run.current() else { return };

                for event in events {
                    self.add_from_event(&automation, &event);
                }
                for job in missing {
                    self.order.add((job, job), Line { username: None, folder: job }, Vec::new(), Duration::ZERO);
                }
            }
            Done::Located(events) => {
                for event in events {
                    let path = about(&event).path;
                    let mut folders = folders_above(&path);
                    self.order.locate(event.number, folders.clone());

                    folders.push(folder_key(&path));
                    self.holders.locate(event.number, folders);
                }

                self.is_locating = false;
                if self.run.current().is_some() {
                    self.locate_jobs();
                }
            }
        }
    }

    fn end_batch(&mut self, batch: &[u64], results: Vec<Result<(), Delay>>) {
        self.running.remove(&batch[0]);
        self.following.retain(|job| !batch.contains(job));
        self.set_running_since(batch, None);
        let Some(line) = self.order.get(batch[0]).map(|job| job.line.clone()) else { return };

        let state = self.run.state();
        for (number, result) in batch.iter().zip(results) {
            self.end_attempt(&state, *number, result);
        }

        // A job's successor may not be in the line yet.
        let mut new = Vec::new();
        if self.order.get(batch[0]).is_none()
            && let Some((automation, _)) = self.run.current()
        {
            let later = state.jobs(&self.run.id, self.run.queue, JobState::Pending).rev();
            new.extend(later.take(MAX_LOADED).take_while(|job| self.order.get(*job).is_none()));
            new.reverse();
            if new.len() < MAX_LOADED {
                self.add_jobs(&state, &automation, &new);
            }
        }

        // New jobs wait for the next look at the state, so that a runner which keeps up gets batches too.
        let ready = self.review(&state, &line);
        self.ready.extend(ready.into_iter().filter(|job| !new.contains(job)));
    }

    fn end_attempt(&mut self, state: &State, number: u64, result: Result<(), Delay>) {
        if self.run.queue == Queue::Call {
            self.outage.record(number, result.as_ref().err());
        }

        let Some(job) = self.order.get_mut(number) else { return };
        let file = state.pending_file(&self.run.id, number);
        let is_pending = state.has_job(&self.run.id, self.run.queue, JobState::Pending, number);

        match result {
            Err(delay) if is_pending => job.retry_later(delay),
            Ok(()) if is_pending && !file.is_some_and(|file| file.is_delivered) => {
                job.retry_later(Delay::failure("its outcome was not logged"));
            }
            _ => self.order.remove(number),
        }

        if let Some(file) = file
            && state.has_job(&self.run.id, Queue::Files, JobState::GivenUp, number)
        {
            self.add_holder(state, file);
        }
    }
}

impl<'a, W> Runner<'a, W> {
    /// Returns whether the chore has started.
    fn start_chore(&mut self, job: u64, chore: BoxFuture<'a, ()>) -> bool {
        let is_started = self.chores.len() < MAX_CHORES && self.chores.insert(job);
        if is_started {
            self.tasks.push(chore.map(move |()| Done::Chore(job)).boxed());
        }
        is_started
    }
}

fn held_by(failed: u64) -> Delay {
    let reason =
        format!("job {failed} has failed, and holds the later files in and above its folder: resend or dismiss it");
    Delay { cause: Cause::OtherJob, reason }
}

/// Returns why a job is stuck, if that is still to be reported.
fn stuck_reason(run: &Run, state: &State, number: u64, job: &Job) -> Option<String> {
    if job.time_at_front() < run.stuck_time() || !run.may_report_stuck(state, number) {
        return None;
    }

    let runs_long = job.running_since.is_some_and(|since| since.elapsed() >= run.stuck_time());
    match job.delay() {
        Some(delay) if delay.cause != Cause::Vanished => Some(delay.reason.clone()),
        _ => runs_long.then(|| "its attempt is still running".to_owned()),
    }
}
