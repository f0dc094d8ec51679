//! Sends an automation's notices as digests. Each recipient has its own mail and its own pauses.
//!
//! A job ends when all of its recipients have their mail or have refused it. Another runner may repeat a mail.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flotilla_archive::{ChainedEvent, Search};
use flotilla_model::command::MAX_JOBS;
use flotilla_model::{Automation, AutomationSpec, JobState, LogIndex, Outcome, OutcomeReport};
use tokio::time::{Instant, sleep};

use super::digest::compose;
use super::queue::NO_EVENT;
use super::run::{IDLE_TIME, Run};
use crate::events::actions::HookError;
use crate::events::notices::Notice;
use crate::rules::wall_time;

const TICK: Duration = Duration::from_millis(500);
const MAX_PAUSE_SECONDS: u64 = 300;
/// How long an event may be missing from all archives before its job is given up.
const MISSING_TIME: Duration = Duration::from_secs(60);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Recipient {
    address: String,
    is_user: bool,
}

/// A job whose mails are not all sent.
struct Pending {
    event: ChainedEvent,
    notice: Notice,
    due_at: u64,
    loaded: Instant,
    /// The recipients who have yet to get it.
    waiting: BTreeSet<Recipient>,
    /// The recipients who have got it or have refused it.
    served: BTreeSet<Recipient>,
    /// Why a recipient cannot be mailed at present.
    obstacle: Option<String>,
    refusal: Option<String>,
}

#[derive(Default)]
struct Outbox {
    revision: LogIndex,
    jobs: BTreeMap<u64, Pending>,
    /// When a recipient may get its next mail, and how often the last has failed.
    pauses: BTreeMap<Recipient, (u64, u32)>,
    missing_since: Option<Instant>,
}

pub(super) async fn work(run: &Run) {
    let Some((_, queue)) = run.current() else { return };
    let (mut outbox, mut busy_at) = (Outbox::default(), Instant::now());
    while let Some((automation, _)) = run.current().filter(|_| busy_at.elapsed() < IDLE_TIME) {
        let digest_ms = u64::from(automation.spec.digest_seconds) * 1_000;
        // It is unknown whom an earlier runner has mailed, so all wait.
        if wall_time().0 >= queue.through + digest_ms {
            outbox.load(run, &automation).await;
            outbox.send(run, &automation, digest_ms).await;
            outbox.settle(run).await;
        }
        busy_at = if super::has_jobs(&run.state(), &run.id, run.queue) { Instant::now() } else { busy_at };
        sleep(TICK).await;
    }
}

impl Outbox {
    async fn load(&mut self, run: &Run, automation: &Automation) {
        let (state, history) = (run.state(), run.core.services.history());
        let mut new = BTreeSet::from_iter(state.jobs(&run.id, run.queue, JobState::Pending).take(MAX_JOBS));
        let is_unchanged = std::mem::replace(&mut self.revision, automation.revision) == automation.revision;
        self.jobs.retain(|job, _| is_unchanged && new.remove(job));
        let mut missing = Vec::new();
        while let Some((&first, &last)) = new.first().zip(new.last()) {
            let page = history.search(&state, Search { limit: 256, ..Search::of(first..=last) }).await;
            for event in page.events.iter().filter(|event| new.remove(&event.number)) {
                self.jobs.insert(event.number, Pending::new(run, automation, event.clone()));
            }
            let rest = new.split_off(&if page.rest.is_empty() { u64::MAX } else { *page.rest.start() });
            missing.extend(std::mem::replace(&mut new, rest));
        }
        if missing.is_empty() {
            self.missing_since = None;
        } else if self.missing_since.get_or_insert_with(Instant::now).elapsed() >= MISSING_TIME {
            run.finish(missing, outcome_of(Some(NO_EVENT.into()))).await;
        }
    }

    async fn send(&mut self, run: &Run, automation: &Automation, digest_ms: u64) {
        let (now, mut digests) = (wall_time().0, BTreeMap::<_, Vec<u64>>::new());
        self.pauses.retain(|_, (until, failures)| *until + u64::from(*failures > 0) * digest_ms > now);
        for (job, pending) in self.jobs.iter().filter(|(_, pending)| pending.due_at <= now) {
            for to in pending.waiting.iter().filter(|to| self.pauses.get(to).is_none_or(|pause| pause.0 <= now)) {
                digests.entry(to.clone()).or_default().push(*job);
            }
        }
        for (to, mut jobs) in digests.into_iter().take_while(|_| run.current().is_some()) {
            jobs.retain(|job| self.jobs.get_mut(job).is_some_and(|pending| pending.is_still_for(&to, run, automation)));
            if jobs.is_empty() {
                continue;
            }
            let notices = Vec::from_iter(jobs.iter().map(|job| &self.jobs[job].notice));
            let (subject, body) = compose(automation, &notices, to.is_user);
            let sent =
                async { run.notifier().map_err(HookError::Failed)?.mail(&to.address, &subject, body).await }.await;
            let is_passing = matches!(sent, Err(HookError::Unreachable(_) | HookError::TimedOut(_)));
            let refusal = sent.err().map(|error| format!("{error} (to {})", to.address));
            let pause = self.pauses.entry(to.clone()).or_default();
            let pause_ms =
                if is_passing { 2_u64.saturating_pow(pause.1).min(MAX_PAUSE_SECONDS) * 1_000 } else { digest_ms };
            let pause_ms = if is_passing || refusal.is_none() { pause_ms } else { 0 };
            *pause = (wall_time().0 + pause_ms, if is_passing { pause.1 + 1 } else { 0 });
            for job in jobs {
                let Some(pending) = self.jobs.get_mut(&job) else { continue };
                if !is_passing || pending.loaded.elapsed() >= run.retry_time.unwrap_or_default() {
                    pending.served.extend(pending.waiting.take(&to));
                    pending.refusal = pending.refusal.take().or_else(|| refusal.clone());
                }
            }
            if let Some(error) = refusal.filter(|_| is_passing) {
                run.note_problem(error).await;
            }
        }
    }

    async fn settle(&mut self, run: &Run) {
        let mut by_refusal = BTreeMap::<_, Vec<u64>>::new();
        for (job, pending) in self.jobs.extract_if(.., |_, pending| pending.waiting.is_empty()) {
            by_refusal.entry(pending.refusal.or(pending.obstacle)).or_default().push(job);
        }
        for (refusal, jobs) in by_refusal {
            run.finish(jobs, outcome_of(refusal)).await;
        }
    }
}

fn outcome_of(refusal: Option<String>) -> OutcomeReport {
    let outcome = if refusal.is_some() { Outcome::Undelivered } else { Outcome::Mailed };
    OutcomeReport { outcome, reason: refusal.unwrap_or_default(), ..OutcomeReport::default() }
}

impl Pending {
    fn new(run: &Run, automation: &Automation, event: ChainedEvent) -> Pending {
        let notice = Notice { cause: None, ..Notice::of(&automation.spec, &event).unwrap_or_default() };
        let (due_at, loaded) = (automation.spec.due_at(&event), Instant::now());
        let (waiting, served) = (BTreeSet::new(), BTreeSet::new());
        let mut pending = Pending { event, notice, due_at, loaded, waiting, served, obstacle: None, refusal: None };
        pending.find_recipients(run, automation);
        pending
    }

    /// The user's role and address may have changed while the mail waited (protocol rule 23.3).
    fn is_still_for(&mut self, to: &Recipient, run: &Run, automation: &Automation) -> bool {
        self.find_recipients(run, automation);
        self.waiting.contains(to)
    }

    fn find_recipients(&mut self, run: &Run, automation: &Automation) {
        let (state, addresses) = (run.state(), &automation.spec.mail);
        let user = self.notice.report.username.as_ref().and_then(|name| state.user(name));
        self.waiting.clear();
        self.obstacle = match addresses.is_empty() {
            true => Some("the automation has no recipient any more".into()),
            false => run.check_user(automation, &self.event).err(),
        };
        for address in if self.obstacle.is_some() { &[][..] } else { addresses } {
            let is_user = address == AutomationSpec::THE_USER;
            let address = if is_user { user.map(|user| &user.email) } else { Some(address) };
            match address.filter(|address| !address.is_empty()).cloned() {
                Some(address) => _ = self.waiting.insert(Recipient { address, is_user }),
                None => self.obstacle = Some("the user has no e-mail address".into()),
            }
        }
        self.waiting.retain(|to| !self.served.contains(to));
    }
}
