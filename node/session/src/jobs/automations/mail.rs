//! Sends an automation's notices as digests. Each recipient has its own mail and its own pauses.
//!
//! A job ends when all of its recipients have their mail or have refused it. It is given up only if none has it.
//! Another runner may repeat a mail.

mod letter;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flotilla_model::command::{MAX_JOBS, QueueStep};
use flotilla_model::{Automation, JobState, LogIndex, MarkValue, Outcome, OutcomeReport, RefusedAddress};
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use sha2::{Digest, Sha256};
use tokio::time::{Instant, MissedTickBehavior, interval};

use self::letter::{Letter, Recipient};
use super::digest::compose;
use super::run::{IDLE_TIME, NO_EVENT, Run};
use crate::events::actions::HookError;
use crate::events::notices::Mail;
use crate::rules::wall_time;

const TICK: Duration = Duration::from_millis(500);
const MAX_PAUSE: Duration = Duration::from_secs(300);
/// How long an event may be missing from all archives before its job is given up.
const MISSING_TIME: Duration = Duration::from_secs(60);
/// The most mails that are under way at once. A server may take ten minutes for one.
const MAX_SENDING: usize = 4;

/// A mail that the server has answered, or has failed to.
struct Sent {
    to: Recipient,
    jobs: Vec<u64>,
    result: Result<(), HookError>,
}

/// The time for which a recipient gets no further mail.
struct Pause {
    until: Instant,
    /// The same time by the wall clock. The earlier of the two counts, so a wrong clock cannot prolong the pause.
    until_wall_ms: u64,
    failures: u32,
    /// The jobs of a mail that may have arrived. It is repeated as it was, so that it keeps its Message-ID.
    unconfirmed: Vec<u64>,
}

impl Pause {
    fn new(length: Duration, failures: u32, unconfirmed: Vec<u64>) -> Pause {
        let until_wall_ms = wall_time().0 + length.as_millis() as u64;
        Pause { until: Instant::now() + length, until_wall_ms, failures, unconfirmed }
    }

    fn is_over(&self) -> bool {
        self.until <= Instant::now() || self.until_wall_ms <= wall_time().0
    }
}

struct Outbox<'a> {
    run: &'a Run,
    revision: LogIndex,
    letters: BTreeMap<u64, Letter>,
    pauses: BTreeMap<Recipient, Pause>,
    /// The recipients whose mail is under way, each with its first job and its start.
    sending: BTreeMap<Recipient, (u64, Instant)>,
    missing_since: Option<Instant>,
}

pub(super) async fn work(run: &Run) {
    let mut outbox = Outbox {
        run,
        revision: 0,
        letters: BTreeMap::new(),
        pauses: BTreeMap::new(),
        sending: BTreeMap::new(),
        missing_since: None,
    };
    let mut mails = FuturesUnordered::new();
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut busy_at = Instant::now();

    // The runner stays while a recipient has a pause, because only the runner knows of it.
    while let Some((automation, _)) = run.current().filter(|_| busy_at.elapsed() < IDLE_TIME) {
        tokio::select! {
            Some(sent) = mails.next() => outbox.record(&automation, sent).await,
            _ = ticks.tick() => outbox.load(&automation).await,
        }

        outbox.settle().await;
        mails.extend(outbox.start_mails(&automation));
        outbox.report_stuck().await;

        outbox.pauses.retain(|_, pause| pause.until + MAX_PAUSE * pause.failures.min(1) > Instant::now());
        if !outbox.pauses.is_empty() || super::has_jobs(&run.state(), &run.id, run.queue) {
            busy_at = Instant::now();
        }
    }
}

impl<'a> Outbox<'a> {
    async fn load(&mut self, automation: &Automation) {
        let run = self.run;
        let mut new = BTreeSet::from_iter(run.state().jobs(&run.id, run.queue, JobState::Pending).take(MAX_JOBS));
        self.letters.retain(|job, _| new.remove(job));

        if std::mem::replace(&mut self.revision, automation.revision) != automation.revision {
            for letter in self.letters.values_mut() {
                letter.follow_automation(run, automation);
            }
        }

        let (events, missing) = run.load_events(new).await;
        for event in events {
            self.letters.insert(event.number, Letter::new(run, automation, event));
        }

        if missing.is_empty() {
            self.missing_since = None;
        } else if self.missing_since.get_or_insert_with(Instant::now).elapsed() >= MISSING_TIME {
            let report = OutcomeReport { outcome: Outcome::Undelivered, reason: NO_EVENT.into(), ..Default::default() };
            run.finish(missing, report).await;
        }
    }

    fn start_mails(&mut self, automation: &Automation) -> Vec<BoxFuture<'a, Sent>> {
        let run = self.run;
        let mut mails = Vec::new();

        for (to, mut jobs) in self.due_digests() {
            if self.sending.len() == MAX_SENDING {
                break;
            }

            // The user's role and address may have changed while the mail waited (protocol rule 23.3).
            jobs.retain(|job| {
                self.letters.get_mut(job).is_some_and(|letter| letter.is_still_for(&to, run, automation))
            });
            let Some(&first) = jobs.first() else { continue };

            let notices = Vec::from_iter(jobs.iter().map(|job| &self.letters[job].notice));
            let (subject, body) = compose(automation, &notices, to.user.is_some());
            let mail = Mail { to: to.address.clone(), id: self.message_id(&to, &jobs), subject, body };
            self.sending.insert(to.clone(), (first, Instant::now()));

            let sending = async move {
                let result = async { run.notifier().map_err(HookError::Failed)?.mail(mail).await };
                Sent { to, jobs, result: result.await }
            };
            mails.push(sending.boxed());
        }
        mails
    }

    /// Returns the jobs of each recipient who may get a mail now.
    fn due_digests(&self) -> BTreeMap<Recipient, Vec<u64>> {
        let state = self.run.state();
        let now = Instant::now();
        let is_free =
            |to: &&Recipient| !self.sending.contains_key(*to) && self.pauses.get(*to).is_none_or(Pause::is_over);

        let mut digests = BTreeMap::<_, Vec<u64>>::new();
        for (job, letter) in &self.letters {
            if letter.due <= now && self.run.obstacle(&state, *job).is_none() {
                for to in letter.waiting.iter().filter(is_free) {
                    digests.entry(to.clone()).or_default().push(*job);
                }
            }
        }

        for (to, jobs) in &mut digests {
            let unconfirmed = self.pauses.get(to).map(|pause| &pause.unconfirmed);
            if let Some(same) = unconfirmed.filter(|same| same.first().is_some_and(|job| jobs.contains(job))) {
                jobs.retain(|job| same.binary_search(job).is_ok());
            }
        }
        digests
    }

    /// Returns an id that is the same for each repetition of a mail, on any node.
    fn message_id(&self, to: &Recipient, jobs: &[u64]) -> String {
        let mut hasher = Sha256::new();
        hasher.update(format!("{} {} {} {}", self.run.id.0, self.run.id.1, to.address, to.user.is_some()));
        for job in jobs {
            hasher.update(self.letters[job].event.hash);
        }
        format!("{:032x}", u128::from_be_bytes(*hasher.finalize().first_chunk().expect("a digest has 32 bytes")))
    }

    async fn record(&mut self, automation: &Automation, Sent { to, jobs, result }: Sent) {
        self.sending.remove(&to);
        let failures = self.pauses.remove(&to).map_or(0, |pause| pause.failures);

        let error = match result {
            Ok(()) => {
                let digest_time = Duration::from_secs(automation.spec.digest_seconds.into());
                self.pauses.insert(to.clone(), Pause::new(digest_time, 0, Vec::new()));
                self.end_for(&to, &jobs, None);
                return self.mark_address(&to, None).await;
            }
            Err(error) => error,
        };

        let reason = format!("{error} (to {})", to.address);
        let backoff = MAX_PAUSE.min(Duration::from_secs(2_u64.saturating_pow(failures)));
        let (pause, unconfirmed) = match error {
            HookError::Failed(_) => {
                self.end_for(&to, &jobs, Some(&reason));
                return self.mark_address(&to, Some(error.to_string())).await;
            }
            HookError::Busy { pause, .. } => (pause.max(backoff), Vec::new()),
            HookError::Unreachable(_) => (backoff, Vec::new()),
            HookError::TimedOut(_) | HookError::Unconfirmed(_) => (backoff, jobs.clone()),
        };
        self.pauses.insert(to.clone(), Pause::new(pause, failures + 1, unconfirmed));

        let mut expired = Vec::new();
        for job in jobs {
            let Some(letter) = self.letters.get_mut(&job) else { continue };
            let (since, _) = letter.failing.take().unwrap_or((Instant::now(), String::new()));
            letter.failing = Some((since, reason.clone()));
            if since.elapsed() >= self.run.retry_time.unwrap_or_default() {
                expired.push(job);
            }
        }
        if !expired.is_empty() {
            self.end_for(&to, &expired, Some(&reason));
            self.mark_address(&to, Some(error.to_string())).await;
        }
        self.run.note_problem(reason).await;
    }

    fn end_for(&mut self, to: &Recipient, jobs: &[u64], refusal: Option<&str>) {
        for job in jobs {
            if let Some(letter) = self.letters.get_mut(job) {
                letter.end_for(to, refusal);
            }
        }
    }

    /// Records whether an address has refused its last mail.
    async fn mark_address(&self, to: &Recipient, refusal: Option<String>) {
        let subject = match &to.user {
            Some(username) => format!("/mail/user/{username}"),
            None => format!("/mail/{}", to.address),
        };
        let refused = |reason: String| {
            let reason = reason[..reason.floor_char_boundary(512)].to_owned();
            MarkValue::Refused(RefusedAddress { address: to.address.clone(), username: to.user.clone(), reason })
        };
        let value = refusal.map(refused);

        if self.run.state().automation_mark(&self.run.id, &subject) != value.as_ref() {
            self.run.step(QueueStep::Mark { subject, value, report: None }).await;
        }
    }

    /// Ends the jobs for which no recipient waits.
    async fn settle(&mut self) {
        let mut by_result = BTreeMap::<_, Vec<u64>>::new();
        for (job, letter) in self.letters.extract_if(.., |_, letter| letter.waiting.is_empty()) {
            by_result.entry(letter.result()).or_default().push(job);
        }

        for ((has_reached_anybody, reason), jobs) in by_result {
            let outcome = if has_reached_anybody { Outcome::Mailed } else { Outcome::Undelivered };
            self.run.finish(jobs, OutcomeReport { outcome, reason, ..OutcomeReport::default() }).await;
        }
    }

    async fn report_stuck(&self) {
        let run = self.run;
        let state = run.state();
        let is_long = |since: &Instant| since.elapsed() >= run.stuck_time();

        let stuck = self.letters.iter().find_map(|(job, letter)| {
            let failure = letter.failing.as_ref().filter(|(since, _)| is_long(since)).map(|(_, reason)| reason.clone());
            let obstacle = || run.obstacle(&state, *job).filter(|_| is_long(&letter.due)).map(|delay| delay.reason);
            Some((*job, failure.or_else(obstacle)?))
        });
        let slow = self.sending.values().find(|(_, since)| is_long(since));
        let slow = slow.map(|(job, _)| (*job, "the mail server has not answered yet".to_owned()));

        if let Some((job, reason)) = stuck.or(slow).filter(|(job, _)| run.may_report_stuck(&state, *job)) {
            run.report_stuck(job, reason, None).await;
        }
    }
}
