//! Tries an automation against the history with the code that runs it, and sends trial notices.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use flotilla_archive::{ChainedEvent, DAY_MS, EventFilter, Gap, Search};
use flotilla_model::command::WriteCondition;
use flotilla_model::event::EventKind;
use flotilla_model::{
    Automation, AutomationSpec, Command, CommandId, Deadline, FileEvent, FileVerb, LogIndex, Outcome, OutcomeReport,
    SUPERSEDED_WITHIN, State, Trigger, file_of,
};
use flotilla_proto::admin::v1;
use flotilla_session::events::notices::{Mail, Notice};
use flotilla_session::jobs::automations::deadline;
use flotilla_session::jobs::automations::evidence::Evidence;
use flotilla_session::jobs::automations::{digest, thresholds};
use schemars::JsonSchema;
use serde::Deserialize;
use tokio::time::Instant;

use super::{authorize_change, status};
use crate::clock::wall_ms;
use crate::error::{ApiError, Code};
use crate::human::date;
use crate::service::records::dry_run::apply_to_clone;
use crate::service::records::reach::Changed;
use crate::service::request::request_context;
use crate::service::{Caller, Service};

const DEFAULT_SPAN_MS: u64 = 7 * DAY_MS;
const MAX_SPAN_MS: u64 = 400 * DAY_MS;
const MAX_TIME: Duration = Duration::from_secs(20);
const MAX_FIRINGS: usize = 1_000;
const MAX_GAPS: usize = 20;

/// What to try of a stored automation. Without `event` and `send`, it is the history.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TestRequest {
    /// The start of the history to try, in milliseconds since 1970. The default is 7 days ago.
    pub from_time: u64,
    /// Says whether this one event matches, and which filter it fails.
    pub event: u64,
    /// Sends a test notice. This needs `manage_automations`.
    pub send: bool,
}

/// The findings so far.
#[derive(Default)]
struct Trial {
    count: u64,
    firings: VecDeque<Notice>,
    gaps: BTreeSet<String>,
}

impl Trial {
    fn add(&mut self, notice: Notice) {
        self.count += 1;
        self.firings.push_back(notice);
        self.firings.drain(..self.firings.len().saturating_sub(MAX_FIRINGS));
    }

    fn add_report(&mut self, at_ms: u64, report: OutcomeReport) {
        self.add(Notice { at_ms, outcome: report.outcome.word(), report, ..Notice::default() });
    }

    fn end(mut self, summary: String) -> v1::AutomationTrial {
        self.firings.make_contiguous().sort_by_key(|notice| notice.at_ms);
        let (firings, gaps) =
            (self.firings.into_iter().map(status::outcome).collect(), self.gaps.into_iter().take(MAX_GAPS).collect());
        v1::AutomationTrial { summary, count: self.count, firings, gaps, warnings: request_context::warnings() }
    }
}

fn check_time(deadline: Instant) -> Result<(), ApiError> {
    let text = "from_time: the search takes too long: choose a shorter period, or fewer users";
    if Instant::now() < deadline { Ok(()) } else { Err(ApiError::new(Code::TooLarge, text)) }
}

impl Service {
    /// Checks an automation as saving it would, and tries it against the history.
    pub async fn preview_automation(
        &self,
        caller: &Caller,
        given: v1::Automation,
        creates: bool,
        from_time: u64,
    ) -> Result<(LogIndex, v1::AutomationTrial), ApiError> {
        authorize_change(caller)?;
        let (state, expected) =
            (self.state(false).await?, if creates { WriteCondition::Absent } else { WriteCondition::Present });
        let put = self.checked_put(caller, &state, given, expected)?;
        let after = apply_to_clone(&state, CommandId::Unnumbered, Command::PutAutomation(Box::new(put.clone())))?;
        self.warn_of_reach(caller, &state, &after, Changed::Automation(put.name.clone())).await;
        self.warn_of_automation(&after, &put.name);
        Ok((state.applied_index(), self.try_history(&state, &put.spec, from_time).await?))
    }

    pub async fn test_automation(
        &self,
        caller: &Caller,
        name: &str,
        request: TestRequest,
    ) -> Result<(LogIndex, v1::AutomationTrial), ApiError> {
        let (state, row) = self.record::<AutomationSpec>(caller, name, false).await?;
        let trial = match request {
            TestRequest { from_time, event: 0, send: false } => self.try_history(&state, &row.spec, from_time).await?,
            TestRequest { from_time: 0, event, send: false } => self.try_event(&state, &row, event).await?,
            TestRequest { from_time: 0, event: 0, send: true } => self.send_trial(caller, &row).await?,
            _ => return Err(ApiError::invalid("give only one of from_time, event and send")),
        };
        Ok((state.applied_index(), trial))
    }

    async fn try_history(
        &self,
        state: &Arc<State>,
        spec: &AutomationSpec,
        from_time: u64,
    ) -> Result<v1::AutomationTrial, ApiError> {
        let (now, end) = (wall_ms(), Instant::now() + request_context::cap_timeout(MAX_TIME));
        let from = if from_time == 0 { now - DEFAULT_SPAN_MS } else { from_time };
        if !(now.saturating_sub(MAX_SPAN_MS)..=now).contains(&from) {
            return Err(ApiError::field("from_time", "give a time in the last 400 days"));
        }
        match &spec.trigger {
            Trigger::Missing(deadline) => self.try_deadlines(state, (spec, deadline), from, end).await,
            Trigger::Quota { .. } | Trigger::Expiry { .. } => {
                let (state, spec) = (Arc::clone(state), spec.clone());
                let walk = tokio::task::spawn_blocking(move || {
                    let mut trial = Trial::default();
                    thresholds::findings(&state, &spec, now)
                        .filter_map(|found| found.report)
                        .for_each(|report| trial.add_report(now, report));
                    trial
                });
                let trial = walk.await.map_err(|error| ApiError::new(Code::Internal, error.to_string()))?;
                let summary = format!(
                    "this would fire for {} now",
                    if trial.count == 0 { "nobody".into() } else { trial.count.to_string() }
                );
                Ok(trial.end(summary))
            }
            _ => self.try_events(state, spec, from, end).await,
        }
    }

    async fn try_events(
        &self,
        state: &Arc<State>,
        spec: &AutomationSpec,
        from_time: u64,
        end: Instant,
    ) -> Result<v1::AutomationTrial, ApiError> {
        let kinds = match spec.trigger {
            Trigger::Download => &["download"][..],
            Trigger::Delete => &["delete"],
            _ => &["upload", "rename", "file_found"],
        };
        let filter = EventFilter {
            username: if let [user] = &spec.users[..] { user.to_string() } else { String::new() },
            role: spec.owner.as_ref().or(spec.role.as_ref()).map(ToString::to_string).unwrap_or_default(),
            kinds: kinds.iter().map(ToString::to_string).collect(),
            from_time,
            ..EventFilter::default()
        };
        let (mut trial, mut waiting) = (Trial::default(), VecDeque::<ChainedEvent>::new());
        trial.gaps.extend(Gap::lost_periods(state, &filter).iter().map(deadline::describe));
        let mut search = Search { filter, limit: 10_000, ..Search::of(1..=state.last_event_number()) };
        while !search.numbers.is_empty() {
            check_time(end)?;
            let page = self.history.search(state, search.clone()).await;
            trial.gaps.extend(page.missing.iter().map(deadline::describe));
            for event in page.events.into_iter().filter(|event| mismatch(state, spec, event).is_none()) {
                if !supersede(state, spec, &event, &mut waiting) {
                    continue;
                }
                let begun = waiting.iter().take_while(|earlier| spec.due_at(earlier) <= event.wall.0).count();
                let settled = waiting.drain(..begun.max((waiting.len() + 1).saturating_sub(SUPERSEDED_WITHIN)));
                settled.filter_map(|event| Notice::of(spec, &event)).for_each(|notice| trial.add(notice));
                waiting.push_back(event);
            }
            search.numbers = page.rest;
        }
        waiting.iter().filter_map(|event| Notice::of(spec, event)).for_each(|notice| trial.add(notice));
        let times = if trial.count == 1 { "once".into() } else { format!("{} times", trial.count) };
        Ok(trial.end(format!("this would have fired {times} since {}", date::display(from_time))))
    }

    async fn try_deadlines(
        &self,
        state: &Arc<State>,
        (spec, deadline): (&AutomationSpec, &Deadline),
        from: u64,
        end: Instant,
    ) -> Result<v1::AutomationTrial, ApiError> {
        let (now, mut trial, mut fired) = (wall_ms(), Trial::default(), BTreeSet::new());
        let users = Vec::from_iter(state.users_selected_by(spec));
        let first_user = users.iter().map(|user| user.created_at).min().unwrap_or(0);
        let (from, cause) =
            if first_user > from { (first_user, ", when its first user was created") } else { (from, "") };
        let windows = Vec::from_iter(
            deadline::due_times(deadline, from)
                .take_while(|due| *due <= now)
                .map(|due| deadline::window(deadline, due)),
        );
        for user in users.iter().filter(|_| !windows.is_empty()) {
            check_time(end)?;
            let numbers = 1..=state.last_event_number();
            let evidence = Evidence::gather(&self.history, state, spec, user, windows[0].start..now, numbers).await;

            let mut missed = None;
            for window in windows.iter().filter(|window| user.created_at < window.end) {
                let verdict = evidence.verdict(deadline, window.end, missed.as_ref()).await;
                missed = (verdict.outcome != Outcome::OnTime).then(|| deadline::late_period(deadline, window.end));
                trial.gaps.extend((verdict.outcome == Outcome::Unknown).then(|| verdict.reason.clone()));
                if verdict.outcome != Outcome::OnTime {
                    fired.insert(window.end);
                    trial.add_report(window.end, verdict);
                }
            }
        }
        Ok(trial.end(format!(
            "this would have fired at {} of {} due times since {}{cause}",
            fired.len(),
            windows.len(),
            date::display(from)
        )))
    }

    async fn try_event(
        &self,
        state: &Arc<State>,
        row: &Automation,
        number: u64,
    ) -> Result<v1::AutomationTrial, ApiError> {
        let is_seen = |event: &ChainedEvent| match &row.spec.owner {
            Some(owner) => event.role() == Some(owner) && event.index >= state.role_since(owner.as_str()),
            None => true,
        };
        let event = self.bounded_history().get(state, number).await.filter(is_seen);
        let event = event.ok_or_else(|| ApiError::not_found(format!("event {number} is not in the history")))?;
        let mut trial = Trial::default();
        if let Some(why) = mismatch(state, &row.spec, &event) {
            return Ok(trial.end(format!("event {number} does not match ({why})")));
        }
        if repeats_arrival(&row.spec, &event) {
            let summary =
                format!("event {number} renames a file that has arrived before, so only a waiting job follows it");
            return Ok(trial.end(summary));
        }
        if let Trigger::Missing(deadline) = &row.spec.trigger
            && let Some(file) = event.job_file()
            && let Some(due) = deadline::due_times(deadline, event.wall.0).next()
            && !deadline::has_date_of(&row.spec, file_of(file), due)
        {
            let names = deadline::dated_names(&row.spec, due);
            return Ok(trial.end(format!("event {number} does not match the next due time (names: it needs {names})")));
        }
        Notice::of(&row.spec, &event).into_iter().for_each(|notice| trial.add(notice));
        let caveat = match () {
            () if event.index < row.incarnation => ", but it is older than the automation",
            () if row.spec.is_disabled => ", but the automation is disabled",
            () if event.index < row.revision => ", but the automation has changed since",
            () => "",
        };
        Ok(trial.end(format!("event {number} matches{caveat}")))
    }

    async fn send_trial(&self, caller: &Caller, row: &Automation) -> Result<v1::AutomationTrial, ApiError> {
        authorize_change(caller)?;
        let failed = |field, why: &dyn std::fmt::Display| {
            ApiError::new(Code::Conflict, format!("{field}: the trial has failed: {why}"))
        };
        let (notifier, mut sent) = (self.notifier().map_err(|why| failed("send", &why))?, Vec::new());
        let notice = Notice { at_ms: wall_ms(), outcome: "trial", ..Notice::default() };
        if !row.spec.call.is_empty() {
            notifier.call(row, &notice).await.map_err(|error| failed("call", &error))?;
            sent.push(row.spec.call.as_str());
        }
        for address in row.spec.mail.iter().filter(|address| *address != AutomationSpec::THE_USER) {
            let (subject, body) = digest::compose(row, &[&notice], false);
            notifier
                .mail(Mail {
                    to: address.clone(),
                    id: format!("{:032x}", flotilla_cluster::new_request_id().0),
                    subject,
                    body,
                })
                .await
                .map_err(|error| failed("mail", &format!("{address}: {error}")))?;
            sent.push(address);
        }
        if sent.is_empty() {
            return Err(ApiError::field("send", "the automation has no receiver and no fixed address"));
        }
        Ok(Trial::default().end(format!("a test notice was accepted for {}", sent.join(", "))))
    }
}

fn mismatch(state: &State, spec: &AutomationSpec, event: &ChainedEvent) -> Option<&'static str> {
    let Some(file) = event.job_file() else { return Some("on: it is no file operation") };
    if matches!(event.fact, EventKind::FileFound { automation: Some(_), .. }) {
        let is_announced = spec.announces_files() && file.session.epoch.0 > 0;
        if !is_announced {
            return Some("on: the user has not stored the file");
        }
    }

    let user = state.user(&file.username).map(Arc::as_ref);
    if !spec.users.is_empty() && user.is_some_and(|user| user.incarnation > event.index) {
        return Some("users: it is an earlier user of that name");
    }
    state.mismatch(spec, file, &event.details)
}

fn repeats_arrival(spec: &AutomationSpec, event: &ChainedEvent) -> bool {
    let has_seen = |file| spec.has_seen_source_of(file, event.file().is_none());
    spec.waits_for_arrivals() && event.job_file().is_some_and(has_seen)
}

/// Removes the waiting events whose place `event` takes, and returns whether it gets a job. Apply knows which jobs still
/// wait, and here that is told by the automation's wait.
fn supersede(state: &State, spec: &AutomationSpec, event: &ChainedEvent, waiting: &mut VecDeque<ChainedEvent>) -> bool {
    let level = state.feature_level();
    let Some(file) = event.job_file() else { return false };
    let newest_at = |waiting: &VecDeque<ChainedEvent>, path: &[u8]| {
        let is_there = |other: &FileEvent| other.username == file.username && file_of(other) == path;
        let at = waiting.iter().rposition(|earlier| earlier.job_file().is_some_and(is_there))?;
        spec.supersedes(event, &waiting[at], level).then_some(at)
    };

    if file.verb == FileVerb::Rename {
        match newest_at(waiting, &file.path) {
            Some(at) => _ = waiting.remove(at),
            None if repeats_arrival(spec, event) => return false,
            None => {}
        }
    }
    if let Some(at) = newest_at(waiting, file_of(file)) {
        waiting.remove(at);
    }
    true
}
