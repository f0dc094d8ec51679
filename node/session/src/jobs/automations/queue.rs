//! Works on the jobs of a queue in their order, and reports those that are stuck (protocol rule 23.7).

mod outage;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use flotilla_archive::ChainedEvent;
use flotilla_model::command::QueueStep;
use flotilla_model::{
    Automation, Event, JobState, LogIndex, Outcome, OutcomeReport, PendingFile, Queue, State, Username, folder_key,
};
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use tokio::time::{Instant, sleep_until};

use self::outage::Outage;
use super::order::{Cause, Delay, Job, Line, Order};
use super::run::{IDLE_TIME, NO_EVENT, Run, about};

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

/// The work of one queue.
pub(super) trait Worker: Sync {
    /// The outcome of a job whose retries have run out.
    const GIVEN_UP: Outcome;

    /// Tries a job. `Ok(None)` ends it without an outcome. `has_vanished` says that the last attempt missed its file.
    fn attempt(
        &self,
        run: &Run,
        automation: &Automation,
        event: &Event,
        has_vanished: bool,
    ) -> impl Future<Output = Result<Option<OutcomeReport>, Delay>> + Send;

    /// Lets go of what no job has used lately.
    fn tidy(&self) {}
}

/// What a task of the runner has done.
enum Done {
    Attempt(u64, Result<(), Delay>),
    /// The events of jobs without a row, and the jobs whose events no archive has.
    Loaded(Vec<ChainedEvent>, Vec<u64>),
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
    running: BTreeMap<u64, Option<Username>>,
    /// The rank and the number of each line's first failed job whose file still stands.
    holders: BTreeMap<Line, (u64, u64)>,
    holders_checked: BTreeMap<u64, Instant>,
    /// The jobs for which a report or a check runs.
    chores: BTreeSet<u64>,
    is_loading: bool,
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
        holders: BTreeMap::new(),
        holders_checked: BTreeMap::new(),
        chores: BTreeSet::new(),
        is_loading: false,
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
                self.order.add((job, job), Line { username: Some(file.username.clone()), folder: job }, Duration::ZERO);
            } else if let Some(file) = file {
                let line = Line { username: Some(file.username.clone()), folder: file.folder };
                self.order.add((file.rank, job), line, Duration::from_millis(state.wait_left_ms(file)));
            } else if let Some(event) = event {
                self.order.add((job, job), line_of(event), self.run.wait_for(automation, event));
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

    fn find_holders(&mut self, state: &State) {
        self.holders.clear();
        if self.run.queue != Queue::Files {
            return;
        }

        for job in state.jobs(&self.run.id, Queue::Files, JobState::GivenUp) {
            if let Some(file) = state.pending_file(&self.run.id, job) {
                self.add_holder(file);
            }
        }
        self.holders_checked.retain(|_, checked| checked.elapsed() < HOLDER_INTERVAL);
    }

    fn add_holder(&mut self, file: &PendingFile) {
        let line = Line { username: Some(file.username.clone()), folder: file.folder };
        let first = self.holders.entry(line).or_insert((file.rank, file.job));
        *first = (file.rank, file.job).min(*first);
    }

    /// Looks at the first jobs of a line, and returns those that may start.
    fn review(&mut self, state: &State, line: &Line) -> Vec<u64> {
        let run = self.run;
        let first_failed = self.holders.get(line).copied();
        let holder_of = |job| first_failed.filter(|failed| *failed < state.rank_of(&run.id, job)).map(|(_, job)| job);
        let running = &self.running;

        let front = self.order.front(line, |number, job| {
            let begun_job = state.pending_file(&run.id, number).and_then(|file| file.begun_job);
            job.obstacle = match holder_of(number) {
                Some(failed) => Some(held_by(failed)),
                None if begun_job.is_some_and(|earlier| running.contains_key(&earlier)) => {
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
            let Some(job) = self.order.get_mut(number).filter(|job| job.may_start()) else { continue };

            job.running_since = Some(Instant::now());
            self.running.insert(number, job.line.username.clone());

            let (run, worker) = (self.run, self.worker);
            let has_vanished = job.has_vanished();
            let is_last = job.time_at_front() >= run.retry_time.unwrap_or_default();
            let attempt =
                async move { Done::Attempt(number, attempt(run, worker, number, has_vanished, is_last).await) };
            self.tasks.push(attempt.boxed());
        }
    }

    fn take(&mut self, done: Done) {
        match done {
            Done::Attempt(number, result) => self.end_attempt(number, result),
            Done::Chore(job) => _ = self.chores.remove(&job),
            Done::Loaded(events, missing) => {
                self.is_loading = false;
                let Some((automation, _)) = self.run.current() else { return };

                for event in events {
                    let wait = self.run.wait_for(&automation, &event);
                    self.order.add((event.number, event.number), line_of(&event), wait);
                }
                for job in missing {
                    self.order.add((job, job), Line { username: None, folder: job }, Duration::ZERO);
                }
            }
        }
    }

    fn end_attempt(&mut self, number: u64, result: Result<(), Delay>) {
        self.running.remove(&number);
        if self.run.queue == Queue::Call {
            self.outage.record(number, result.as_ref().err());
        }

        let state = self.run.state();
        let Some(job) = self.order.get_mut(number) else { return };
        let line = job.line.clone();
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
            self.add_holder(file);
        }

        // The job's successor may not be in the line yet.
        if self.order.get(number).is_none()
            && let Some((automation, _)) = self.run.current()
        {
            let later = state.jobs(&self.run.id, self.run.queue, JobState::Pending).rev();
            let mut new = Vec::from_iter(later.take(MAX_LOADED).take_while(|job| self.order.get(*job).is_none()));
            new.reverse();
            if new.len() < MAX_LOADED {
                self.add_jobs(&state, &automation, &new);
            }
        }
        let ready = self.review(&state, &line);
        self.ready.extend(ready);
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

fn line_of(event: &Event) -> Line {
    let OutcomeReport { username, path, .. } = about(event);
    let folder = if path.is_empty() { event.number } else { folder_key(&path) };
    Line { username, folder }
}

fn held_by(failed: u64) -> Delay {
    let reason = format!("job {failed} has failed, and holds the later files of its folder: resend or dismiss it");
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

/// Tries a job, and logs its outcome. With `is_last`, a failure gives it up.
async fn attempt<W: Worker>(run: &Run, worker: &W, job: u64, has_vanished: bool, is_last: bool) -> Result<(), Delay> {
    let Some((automation, _)) = run.current().filter(|_| run.is_pending(job)) else { return Ok(()) };
    let tried = match run.event(job).await {
        Some(event) => worker.attempt(run, &automation, &event, has_vanished).await,
        None => Err(Delay::failure(NO_EVENT)),
    };

    match tried {
        Ok(Some(report)) => run.finish(vec![job], report).await,
        Ok(None) => _ = run.step(QueueStep::Drop(job)).await,
        Err(delay) if delay.cause == Cause::Vanished => return Err(delay),
        Err(delay) if is_last => {
            give_up::<W>(run, job, delay.clone()).await;
            return Err(delay);
        }
        Err(delay) => {
            run.note_problem(delay.reason.clone()).await;
            return Err(delay);
        }
    }
    Ok(())
}

async fn give_up<W: Worker>(run: &Run, job: u64, Delay { cause, reason }: Delay) {
    // Only the removal of a kept version is left, and that version then shows under its side name.
    if run.state().pending_file(&run.id, job).is_some_and(|file| file.is_delivered) {
        run.step(QueueStep::Drop(job)).await;
        return;
    }

    // A file that is never finished must not hold the later ones, as a failed job would.
    let is_unfinished = cause == Cause::BeingWritten && run.queue == Queue::Files;
    let outcome = if is_unfinished { Outcome::Replaced } else { W::GIVEN_UP };
    let about = run.event(job).await.map(|event| about(&event)).unwrap_or_default();
    run.finish(vec![job], OutcomeReport { outcome, reason, ..about }).await;
}
