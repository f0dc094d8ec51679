//! The queue that copies and moves files. Its jobs share one session for each user.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_archive::{ChainedEvent, text};
use flotilla_model::command::QueueStep;
use flotilla_model::event::EventKind;
use flotilla_model::{
    Automation, AutomationSpec, Event, Outcome, OutcomeReport, Trigger, User, Username, file_of, version_in,
};
use flotilla_vfs::{NoGuard, VfsError};
use parking_lot::Mutex;
use tokio::sync::OnceCell;
use tokio::time::{Instant, timeout};

use super::delivery::{self, Delivery, NumberedNames, Stop};
use super::existing::{ExistingFile, Standing};
use super::order::{Cause, Delay};
use super::queue::{Tried, Worker};
use super::run::{Run, about};
use super::user_folder::UserFolder;
use crate::events::notices::reason_in;
use crate::jobs::slotless::Slotless;
use crate::storages::breaks::may_be_copy;
use crate::{Session, VPath};

/// How long a session stays open after its last job began.
const SESSION_IDLE_TIME: Duration = Duration::from_secs(1);
/// The time after which a look at a user's files counts as failed.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(60);
/// The size of the later files at which a batch ends, because the first one waits for their copies.
const MAX_BATCH_BYTES: u64 = 16 << 20;
const DOUBT: &str = "a node stopped during a session of the user";

type SharedSession = Arc<OnceCell<(Slotless, Arc<Session>)>>;

#[derive(Default)]
pub(super) struct Files {
    sessions: Mutex<HashMap<Username, (SharedSession, Instant)>>,
    numbered: NumberedNames,
}

impl Files {
    async fn session_of(&self, run: &Run, user: &User) -> Result<(SharedSession, Arc<Session>), String> {
        let is_usable =
            |(_, session): &(_, Arc<Session>)| session.check().is_ok() && session.incarnation == user.incarnation;
        let shared = {
            let mut all = self.sessions.lock();
            let known = all.remove(&user.username).map(|(shared, _)| shared);
            let shared = known.filter(|shared| shared.get().is_none_or(is_usable)).unwrap_or_default();
            all.insert(user.username.clone(), (Arc::clone(&shared), Instant::now()));
            shared
        };

        let open = async || {
            let words = [AutomationSpec::PROTOCOL, "automation", "the automation's jobs are done"];
            let slotless = Slotless::open(Arc::clone(&run.core), Arc::clone(&run.lease), user, words).await?;
            slotless.enter(user).await.map(|session| (slotless, session))
        };
        let session = Arc::clone(&shared.get_or_try_init(open).await?.1);
        Ok((shared, session))
    }

    /// Logs that the job may have an effect from now on.
    async fn begin(&self, run: &Run, job: u64) -> Result<(), Delay> {
        let step = match run.state().pending_file(&run.id, job) {
            Some(file) => (!file.has_begun).then_some(QueueStep::Begin(job)),
            None => {
                let is_logged = run.current().is_some_and(|(_, queue)| queue.through >= job);
                (!is_logged).then_some(QueueStep::Advance(job))
            }
        };

        if let Some(step) = step
            && !run.step(step).await
        {
            return Err(Delay::failure("another node runs the automation"));
        }
        Ok(())
    }

    async fn deliver(
        &self,
        run: &Run,
        automation: &Automation,
        events: &[ChainedEvent],
        user: &User,
        has_vanished: bool,
    ) -> Result<Vec<Option<OutcomeReport>>, Delay> {
        let event = &events[0];
        let job = event.number;
        let (_shared, session) = self.session_of(run, user).await.map_err(Delay::failure)?;
        self.begin(run, job).await?;

        if !run.is_pending(job) {
            // An arrival has superseded the job, so apply ignores the report.
            return Ok(vec![Some(about(event))]);
        }
        if let Some(delay) = run.obstacle(&run.state(), job) {
            return Err(delay);
        }

        let batch = events[..batch_length(run, automation, events)].iter();
        let mut jobs =
            Vec::from_iter(batch.map(|event| Delivery::new(run, automation, event, &session, &self.numbered)));

        let delivered = if jobs[0].is_recorded() {
            match jobs[0].remove_kept().await {
                Ok(()) => return Ok(vec![None]),
                Err(stop) => Err(stop),
            }
        } else {
            Box::pin(delivery::deliver(&mut jobs)).await
        };

        let (outcome, reason) = match delivered {
            Ok(outcome) => (outcome, String::new()),
            Err(Stop::Passing(reason)) => return Err(Delay::failure(reason)),
            Err(Stop::NoRoom(reason)) => return Err(Delay { cause: Cause::NoRoom, reason }),
            Err(Stop::BeingWritten(reason)) => return Err(Delay { cause: Cause::BeingWritten, reason }),
            Err(Stop::Final(Outcome::Gone | Outcome::Replaced, reason)) if !has_vanished => {
                return Err(Delay { cause: Cause::Vanished, reason });
            }
            Err(Stop::Final(outcome, reason)) => {
                if outcome == Outcome::Gone {
                    jobs[0].remove_unused_copy().await;
                }
                (outcome, reason)
            }
        };

        let mut reports = Vec::new();
        for job in jobs {
            let copied_to = job.done.copy.unwrap_or_default();
            let moved_to = job.done.moved.unwrap_or_default();
            reports.push(Some(OutcomeReport {
                outcome,
                copied_to,
                moved_to,
                reason: reason.clone(),
                ..about(job.event)
            }));
        }
        Ok(reports)
    }

    /// Returns the outcomes of the first jobs, or why the first one has none.
    async fn try_batch(
        &self,
        run: &Run,
        automation: &Automation,
        events: &[ChainedEvent],
        has_vanished: bool,
    ) -> Result<Vec<Option<OutcomeReport>>, Delay> {
        let event = &events[0];
        let is_delivered = run.state().pending_file(&run.id, event.number).is_some_and(|file| file.is_delivered);
        let failed = |report| Ok(vec![(!is_delivered).then_some(OutcomeReport { outcome: Outcome::Failed, ..report })]);

        // These reports name no file, because the user's name may now be somebody else's.
        // A directory's refusal is retried like its outage, until the job's time for retries is over.
        recheck_user(run, automation, event).await.map_err(Delay::failure)?;
        if let Err(reason) = run.check_user(automation, event) {
            return failed(OutcomeReport { reason, ..OutcomeReport::default() });
        }
        let user = event.fact.username().and_then(|name| run.state().user(name).cloned());
        if event.job_file().is_none() {
            let reason = resolve_doubt(run, automation, user.as_deref()).await;
            return Ok(vec![reason.map(|reason| OutcomeReport { outcome: Outcome::Unknown, reason, ..about(event) })]);
        }
        let Some(user) = user else {
            return failed(OutcomeReport { reason: "the user was removed".into(), ..OutcomeReport::default() });
        };

        if matches!(event.fact, EventKind::FileFound { .. }) && version_in(&event.details).is_none() {
            let reason = format!("{}; `automation run` queues the other files", reason_in(event));
            return Ok(vec![Some(OutcomeReport { outcome: Outcome::Unknown, reason, ..about(event) })]);
        }

        // Apply lets a job's session into a folder only for a selected user.
        let needs_folder = automation.spec.destinations().any(|to| to.folder.is_some());
        if needs_folder && !is_delivered && !automation.spec.selects(&user) {
            return failed(OutcomeReport { reason: "the user no longer meets the filter".into(), ..about(event) });
        }
        self.deliver(run, automation, events, &user, has_vanished).await
    }
}

impl Worker for Files {
    const GIVEN_UP: Outcome = Outcome::Failed;

    async fn attempt(
        &self,
        run: &Run,
        automation: &Automation,
        events: &[ChainedEvent],
        has_vanished: bool,
    ) -> Vec<Tried> {
        match self.try_batch(run, automation, events, has_vanished).await {
            Ok(reports) => reports.into_iter().map(Ok).collect(),
            Err(delay) => vec![Err(delay)],
        }
    }

    fn tidy(&self) {
        let mut sessions = self.sessions.lock();
        sessions.retain(|_, (shared, used)| Arc::strong_count(shared) > 1 || used.elapsed() < SESSION_IDLE_TIME);
    }
}

/// Returns how many jobs go together. The checks of the first one hold for the later ones too, if their user is the same.
fn batch_length(run: &Run, automation: &Automation, events: &[ChainedEvent]) -> usize {
    let state = run.state();
    if state.pending_file(&run.id, events[0].number).is_some_and(|file| file.is_delivered) {
        return 1;
    }

    let mut bytes = 0_u64;
    for (at, event) in events.iter().enumerate().skip(1) {
        let Some(version) = version_in(&event.details) else { return at };
        bytes = bytes.saturating_add(version.size);
        if bytes > MAX_BATCH_BYTES || run.check_user(automation, event).is_err() {
            return at;
        }
    }
    events.len()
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

/// Looks for the files that a node's death has left without a job. Returns what to report, unless there is none.
async fn resolve_doubt(run: &Run, automation: &Automation, user: Option<&User>) -> Option<String> {
    let unresolved = Some(format!("{DOUBT}, so a file may have no job"));
    let Some(user) = user.filter(|_| automation.spec.trigger == Trigger::Arrival) else {
        return unresolved;
    };
    let Ok(Ok(found)) = timeout(SEARCH_TIMEOUT, run.core.existing_files(automation, user)).await else {
        return unresolved;
    };

    // Only a move takes its files away. Any other automation has had a job for each file with an event.
    let lacks_job = |file: &&ExistingFile| match file.standing {
        Standing::Undelivered | Standing::Shared => !file.is_recorded || automation.spec.move_to.is_some(),
        Standing::SetAside | Standing::InDoubt => true,
        Standing::GivenUp | Standing::Delivered | Standing::Unknown | Standing::Unfinished => false,
    };
    // The newest files may be uploads that run right now. So the notice names the oldest, and gives no count.
    let Some(oldest) = found.files.iter().find(lacks_job) else { return unresolved.filter(|_| found.is_cut_short) };

    // The file may be another user's, or one whose upload the node has not finished.
    let named = match oldest.standing {
        Standing::Shared => String::new(),
        _ => format!(", such as {}", text::path(&oldest.report.event.path)),
    };
    let advice = "check that they are complete, and see `automation run --dry-run`";
    Some(format!("{DOUBT}, and files have no job{named}; {advice}"))
}

/// Returns whether the file of a failed job may still be there.
pub(super) async fn still_stands(run: &Run, job: u64) -> bool {
    let state = run.state();
    let Some((automation, file)) = state.automation(&run.id).zip(state.pending_file(&run.id, job)) else {
        return false;
    };
    let Some(user) = state.user(&file.username) else { return false };
    let Some(event) = run.event(job).await else { return true };
    if run.check_user(automation, &event).is_err() {
        return false;
    }
    if !file.is_at_name() {
        return true;
    }
    let Some(path) = event.job_file().map(file_of) else { return true };

    let look = async {
        let (mount, within) = user.rules.mount_of(path).unzip();
        let folder = UserFolder::open(&run.core.services, user, mount).await?.ok_or(VfsError::NotFound)?;
        let within = VPath::parse(within.unwrap_or(path)).map_err(|_| VfsError::NotFound)?;
        folder.root.stat(within.as_bytes(), false, &NoGuard::shared()).await
    };
    match timeout(SEARCH_TIMEOUT, look).await {
        Ok(Ok(found)) => {
            let is_other_file = file.version.birth_ns != 0 && found.inode.birth_ns != file.version.birth_ns;
            let root = event.job_file().map(|arrival| arrival.locate(path).0);
            let is_copy = root.is_some_and(|root| may_be_copy(&state, root, job, &found));
            found.size == file.version.size && (!is_other_file || is_copy)
        }
        Ok(Err(VfsError::NotFound | VfsError::NotDirectory)) => false,
        Ok(Err(_)) | Err(_) => true,
    }
}
