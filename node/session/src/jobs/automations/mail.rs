//! Sends an automation's notices as digests. Each recipient has its own mail and its own pauses.
//!
//! A job ends when all of its recipients have their mail or have refused it. Another runner may repeat a mail.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flotilla_archive::Search;
use flotilla_model::command::MAX_JOBS;
use flotilla_model::{Automation, AutomationSpec, Event, JobState, LogIndex, Outcome, OutcomeReport};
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
    notice: Notice,
    due_at: u64,
    loaded: Instant,
    /// The recipients who have yet to get it.
    waiting: BTreeSet<Recipient>,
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
    let Some((_, lane)) = run.current() else { return };
    let (mut outbox, mut busy_at) = (Outbox::default(), Instant::now());
    while let Some((automation, _)) = run.current().filter(|_| busy_at.elapsed() < IDLE_TIME) {
        let digest_ms = u64::from(automation.spec.digest_seconds) * 1_000;
        // It is unknown whom an earlier runner has mailed, so all wait.
        if wall_time().0 >= lane.through + digest_ms {
            outbox.load(run, &automation).await;
            outbox.send(run, &automation, digest_ms).await;
            outbox.settle(run).await;
        }
        busy_at = if super::has_jobs(&run.state(), &run.id, run.lane) { Instant::now() } else { busy_at };
        sleep(TICK).await;
    }
}

impl Outbox {
    async fn load(&mut self, run: &Run, automation: &Automation) {
        let (state, history) = (run.state(), run.core.services.history());
        let mut new = BTreeSet::from_iter(state.jobs(&run.id, run.lane, JobState::Owed).take(MAX_JOBS));
        let is_unchanged = std::mem::replace(&mut self.revision, automation.revision) == automation.revision;
        self.jobs.retain(|job, _| is_unchanged && new.remove(job));
        let mut missing = Vec::new();
        while let Some((&first, &last)) = new.first().zip(new.last()) {
            let page = history.search(&state, Search { limit: 256, ..Search::of(first..=last) }).await;
            for event in page.events.iter().filter(|event| new.remove(&event.number)) {
                self.jobs.insert(event.number, pending(run, automation, event));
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
        for (to, jobs) in digests.into_iter().take_while(|_| run.current().is_some()) {
            let notices = Vec::from_iter(jobs.iter().map(|job| &self.jobs[job].notice));
            let (subject, body) = compose(automation, &notices, to.is_user);
            let sent =
                async { run.outlets().map_err(HookError::Failed)?.mail(&to.address, &subject, body).await }.await;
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
                    pending.waiting.remove(&to);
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
            by_refusal.entry(pending.refusal).or_default().push(job);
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

fn pending(run: &Run, automation: &Automation, event: &Event) -> Pending {
    let (state, spec) = (run.state(), &automation.spec);
    let notice = Notice { cause: None, ..Notice::of(spec, event).unwrap_or_default() };
    let (mut waiting, mut refusal) = (BTreeSet::new(), run.check_user(automation, event).err());
    let allowed = if refusal.is_some() { &[][..] } else { &spec.mail };
    for address in allowed {
        let is_user = address == AutomationSpec::THE_USER;
        let user = notice.report.username.as_ref().and_then(|name| state.user(name));
        let address = if is_user { user.map(|user| &user.email) } else { Some(address) };
        match address.filter(|address| !address.is_empty()).cloned() {
            Some(address) => _ = waiting.insert(Recipient { address, is_user }),
            None => refusal = Some("the user has no e-mail address".into()),
        }
    }
    if spec.mail.is_empty() {
        refusal = Some("the automation has no recipient any more".into());
    }
    Pending { notice, due_at: spec.due_at(event), loaded: Instant::now(), waiting, refusal }
}
