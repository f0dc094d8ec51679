//! Lists today's expected files. It is cheap enough to be read once a second.

use std::sync::Arc;

use flotilla_archive::{EventFilter, Search};
use flotilla_model::{
    Automation, AutomationSpec, Deadline, LogIndex, MarkValue, Outcome, Queue, RecordKind, State, Trigger, User,
};
use flotilla_proto::admin::v1;
use flotilla_session::jobs::automations::deadline::{day_of, due_times, missed_period, window};
use flotilla_session::jobs::automations::evidence::{Evidence, WITHDRAWAL_MS, period_of};

use crate::access::{RecordAction, Verb};
use crate::clock::wall_ms;
use crate::error::ApiError;
use crate::service::callers::visibility::sees_record;
use crate::service::{Caller, Service};

const MAX_EXPECTED: usize = 1_000;
const MAX_REMEMBERED: usize = 100_000;
const STATES: [&str; 5] = ["missing", "unknown", "late", "waiting", "come"];

impl Service {
    /// Returns each user's last verdict of today, and its next due time if that is today. A miss stays until the next
    /// verdict. Days are those of each deadline's zone.
    pub async fn expected_files(&self, caller: &Caller) -> Result<(LogIndex, Vec<v1::ExpectedFile>), ApiError> {
        caller.authorize(Verb::of_automation(RecordAction::List))?;
        let (state, now, mut files) = (self.state(false).await?, wall_ms(), Vec::new());
        self.early_arrivals.lock().retain(|(.., due), _| due + flotilla_archive::DAY_MS > now);
        let seen = |row: &&Arc<Automation>| {
            !row.spec.is_disabled && sees_record(caller, &state, RecordKind::Automation, &row.name)
        };
        for row in Vec::from_iter(state.records_after::<AutomationSpec>(None).filter(seen)) {
            let Trigger::Missing(deadline) = &row.spec.trigger else { continue };
            let (today, judged) = (day_of(deadline, now).unwrap_or_default(), state.queue(row, Queue::Clock).through);
            let next =
                due_times(deadline, judged.max(today.start.saturating_sub(1))).next().filter(|due| today.contains(due));
            for user in Vec::from_iter(state.users_selected_by(&row.spec).take(MAX_EXPECTED)) {
                let file = |due_at, state: &str| v1::ExpectedFile {
                    automation: row.name.to_string(),
                    username: user.username.to_string(),
                    due_at,
                    state: state.to_owned(),
                };
                let last = match state.automation_mark(&row.id(), user.username.as_str()) {
                    Some(&MarkValue::Verdict { due, outcome, .. }) => Some((due, outcome)),
                    _ => None,
                };
                files.extend(last.and_then(|(due, outcome)| match outcome {
                    Outcome::OnTime | Outcome::Late if !today.contains(&due) => None,
                    Outcome::Dismissed => None,
                    Outcome::OnTime => Some(file(due, "come")),
                    _ => Some(file(due, outcome.word())),
                }));
                if let Some(due) =
                    next.filter(|due| files.len() < MAX_EXPECTED && last.is_none_or(|(judged, _)| judged < *due))
                {
                    files.push(file(
                        due,
                        if self.has_come(&state, (row, deadline), user, due).await { "come" } else { "waiting" },
                    ));
                }
            }
        }
        files.sort_by_key(|file| (STATES.iter().position(|state| *state == file.state), file.due_at));
        files.truncate(MAX_EXPECTED);
        Ok((state.applied_index(), files))
    }

    async fn has_come(
        &self,
        state: &Arc<State>,
        (row, deadline): (&Automation, &Deadline),
        user: &User,
        due: u64,
    ) -> bool {
        let key = (row.revision, row.name.clone(), user.username.clone(), due);
        let (searched, had_come) = self.early_arrivals.lock().get(&key).copied().unwrap_or_default();
        let last = state.last_event_number();
        if searched >= last || wall_ms() < window(deadline, due).start {
            return had_come;
        }

        let history = self.bounded_history();
        let filter = EventFilter { username: user.username.to_string(), ..EventFilter::default() };
        let search = Search { filter, newest_first: true, limit: 1, numbers: searched + 1..=last };
        let has_news = searched == 0 || !history.collect(state, search).await.events.is_empty();

        let mut known = (last, had_come);
        if has_news {
            let missed = missed_period(state.automation_mark(&row.id(), user.username.as_str()));
            let period = period_of(deadline, due, missed.as_ref());
            let evidence = Evidence::gather(&history, state, &row.spec, user, period, 1..=last).await;
            known = match evidence.file_for(deadline, due, missed.as_ref()).await {
                // An empty file may still turn out to be a placeholder.
                Some(file) if !file.is_empty && file.at_ms + WITHDRAWAL_MS < wall_ms() => (u64::MAX, true),
                None if evidence.has_doubtful_date => (0, false),
                file => (last, file.is_some()),
            };
        }

        let mut all = self.early_arrivals.lock();
        if all.len() < MAX_REMEMBERED {
            all.insert(key, known);
        }
        known.1
    }
}
