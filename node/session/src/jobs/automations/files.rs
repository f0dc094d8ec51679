//! The queue that copies and moves files. Its jobs share one session for each user.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use flotilla_model::command::QueueStep;
use flotilla_model::{Automation, AutomationSpec, Event, Outcome, OutcomeReport, User, Username};
use parking_lot::Mutex;
use tokio::sync::OnceCell;
use tokio::time::Instant;

use super::delivery::{Delivery, Stop};
use super::queue::{Worker, about};
use super::run::Run;
use crate::Session;
use crate::jobs::slotless::Slotless;

/// How long a session stays open after its last job began.
const SESSION_IDLE_TIME: Duration = Duration::from_secs(1);

type SharedSession = Arc<OnceCell<(Slotless, Arc<Session>)>>;

pub(super) struct Files {
    /// The newest job that an earlier runner may have begun.
    begun_before: u64,
    /// The jobs that this runner has begun and not completed.
    begun: Mutex<BTreeSet<u64>>,
    sessions: Mutex<HashMap<Username, (SharedSession, Instant)>>,
}

impl Files {
    pub fn new(run: &Run) -> Files {
        let begun_before = run.current().map_or(u64::MAX, |(_, queue)| queue.through);
        Files { begun_before, begun: Mutex::default(), sessions: Mutex::default() }
    }

    fn session_of(&self, user: &User) -> SharedSession {
        let mut all = self.sessions.lock();
        let is_usable =
            |(_, session): &(_, Arc<Session>)| session.check().is_ok() && session.incarnation == user.incarnation;
        let known =
            all.remove(&user.username).map(|(shared, _)| shared).filter(|shared| shared.get().is_none_or(is_usable));
        let shared = known.unwrap_or_default();
        all.insert(user.username.clone(), (Arc::clone(&shared), Instant::now()));
        shared
    }

    async fn deliver(
        &self,
        run: &Run,
        automation: &Automation,
        event: &Event,
        user: &User,
    ) -> Result<OutcomeReport, String> {
        let job = event.number;
        // From here on no arrival supersedes the job, and every later attempt knows that it is a retry.
        let is_begun =
            run.current().is_some_and(|(_, queue)| queue.through >= job) || run.step(QueueStep::Advance(job)).await;
        if !is_begun {
            return Err("another node runs the automation".into());
        }
        if !run.is_pending(job) {
            // An arrival has superseded the job, so apply ignores the report.
            return Ok(about(event));
        }
        let shared = self.session_of(user);
        let open = async || {
            let words = [AutomationSpec::PROTOCOL, "automation", "the automation's jobs are done"];
            let slotless = Slotless::open(Arc::clone(&run.core), Arc::clone(&run.lease), user, words).await?;
            slotless.enter(user).await.map(|session| (slotless, session))
        };
        let (_, session) = shared.get_or_try_init(open).await?;
        let is_retry = !self.begun.lock().insert(job) || job <= self.begun_before;
        let mut delivery =
            Delivery { run, automation, event, session, is_retry, done: run.state().delivered(&run.id, job) };
        let (outcome, reason) = match Box::pin(delivery.run()).await {
            Ok(outcome) => {
                self.begun.lock().remove(&job);
                (outcome, String::new())
            }
            Err(Stop::Passing(reason)) => return Err(reason),
            Err(Stop::Final(outcome, reason)) => (outcome, reason),
        };
        let [copied_to, moved_to] = [delivery.done.copy, delivery.done.moved].map(Option::unwrap_or_default);
        Ok(OutcomeReport { outcome, copied_to, moved_to, reason, ..about(event) })
    }
}

/// Fails if a tenant's job would act with rights that the user's directory does not confirm.
async fn recheck_user(run: &Run, automation: &Automation, event: &Event) -> Result<(), String> {
    if automation.spec.owner.is_none() || run.check_user(automation, event).is_err() {
        return Ok(());
    }
    let Some(user) = event.fact.username().and_then(|name| run.state().user(name).cloned()) else { return Ok(()) };

    // The directory's own reason can name other tenants' users.
    let confirmed = run.core.recheck(&user, None, Duration::ZERO).await;
    confirmed.map_err(|_| format!("directory {} has not confirmed the user", user.rules.checked_by))
}

impl Worker for Files {
    const GIVEN_UP: Outcome = Outcome::Failed;

    async fn attempt(&self, run: &Run, automation: &Automation, event: &Event) -> Result<OutcomeReport, String> {
        // Such a report names no file, because the user's name may now be somebody else's.
        let failed = |reason| OutcomeReport { outcome: Outcome::Failed, reason, ..OutcomeReport::default() };
        recheck_user(run, automation, event).await?;
        if let Err(reason) = run.check_user(automation, event) {
            return Ok(failed(reason));
        }
        match event.fact.username().and_then(|name| run.state().user(name).cloned()) {
            _ if event.file().is_none() => {
                let reason = "a node stopped during a session of the user, so a file may have no job".into();
                Ok(OutcomeReport { outcome: Outcome::Unknown, reason, ..about(event) })
            }
            Some(user) => self.deliver(run, automation, event, &user).await,
            None => Ok(failed("the user was removed".into())),
        }
    }

    fn tidy(&self) {
        self.sessions
            .lock()
            .retain(|_, (shared, used)| Arc::strong_count(shared) > 1 || used.elapsed() < SESSION_IDLE_TIME);
    }
}
