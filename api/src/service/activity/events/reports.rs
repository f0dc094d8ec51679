//! Derives reports from the history: the life of a file, daily totals, and a user at some time.

use std::collections::BTreeMap;

use flotilla_archive::{EventFilter, Gap, PastUserError, Total, text};
use flotilla_model::{LogIndex, State, Username};
use schemars::JsonSchema;
use serde::Serialize;

use super::gaps::compacted;
use super::page::in_time;
use super::view::Viewer;
use super::{EventSearch, EventView, MAX_PARTIAL_BYTES, MissingEvents};
use crate::access::Verb;
use crate::error::{ApiError, Code};
use crate::human::date;
use crate::service::{Caller, Service};

const MAX_PATH_BYTES: usize = 4_096;

/// The events of one file, over renames and across the users who see it.
#[derive(Serialize, JsonSchema)]
pub struct FileLife {
    /// In the order in which they happened.
    pub events: Vec<EventView>,
    pub missing: Vec<MissingEvents>,
    /// Whether the file has more events than these.
    pub truncated: bool,
}

/// The sums of logins and transfers, ordered by day and user.
#[derive(Serialize, JsonSchema)]
pub struct Totals {
    pub totals: Vec<DayTotal>,
    /// The ranges that the sums lack.
    pub missing: Vec<MissingEvents>,
}

/// The sums of one user's day.
#[derive(Serialize, JsonSchema)]
pub struct DayTotal {
    /// The date in UTC, such as 2027-01-31.
    pub day: String,
    pub username: String,
    pub logins: u64,
    pub uploads: u64,
    pub bytes_uploaded: u64,
    pub downloads: u64,
    pub bytes_downloaded: u64,
    /// Failed and refused file operations and sessions. The other sums leave them out.
    pub failures: u64,
}

impl Service {
    /// Returns the life of the last file that the search's user had at its path before `until_time`.
    pub async fn file_life(
        &self,
        caller: &Caller,
        search: EventSearch,
        stale: bool,
    ) -> Result<(LogIndex, FileLife), ApiError> {
        let filter = caller.event_filter(search, false)?;
        Username::parse(&filter.username)?;
        if !(1..=MAX_PATH_BYTES).contains(&text::path_bytes(filter.path.as_bytes()).len()) {
            return Err(ApiError::field("path", format_args!("1 to {MAX_PATH_BYTES} bytes")));
        }
        let state = self.state(stale).await?;
        let viewer = Viewer::new(&state, &filter, false);
        let life = in_time(self.bounded_history().file_life(&state, filter.clone())).await?;
        let mut bytes = 0;
        let events = Vec::from_iter(life.events.iter().map(|event| viewer.show(event)).take_while(|event| {
            bytes += event.size();
            bytes <= MAX_PARTIAL_BYTES
        }));
        let truncated = life.is_cut || events.len() < life.events.len();
        let missing = MissingEvents::of([life.missing, lost_from_life(&state, &events, filter.until_time)].concat());
        Ok((state.applied_index(), FileLife { events, missing, truncated }))
    }

    /// Returns the totals for the search's user and times.
    pub async fn totals(
        &self,
        caller: &Caller,
        search: EventSearch,
        stale: bool,
    ) -> Result<(LogIndex, Totals), ApiError> {
        let filter = caller.event_filter(search, false)?;
        let state = self.state(stale).await?;
        let found = in_time(self.bounded_history().totals(&state, filter)).await?;
        let (by_role, gaps) = found.map_err(|error| ApiError::new(Code::TooLarge, error.to_string()))?;
        let mut merged = BTreeMap::<_, Total>::new();
        for (key, total) in by_role.0 {
            let sum = merged.entry((key.day, key.username)).or_default();
            *sum = sum.plus(total);
        }
        let totals = merged.into_iter().map(|((day, username), total)| {
            let Total { logins, uploads, bytes_uploaded, downloads, bytes_downloaded, failures } = total;
            let day = format!("{:.10}", date::display(day));
            DayTotal { day, username, logins, uploads, bytes_uploaded, downloads, bytes_downloaded, failures }
        });
        Ok((state.applied_index(), Totals { totals: totals.collect(), missing: MissingEvents::of(gaps) }))
    }

    /// Returns a user's fields just before `time`, as JSON text.
    /// These are the user's own values, without the settings of its groups.
    pub async fn past_user(
        &self,
        caller: &Caller,
        username: &str,
        time: u64,
        stale: bool,
    ) -> Result<(LogIndex, BTreeMap<String, String>), ApiError> {
        caller.authorize(Verb::ReadEvents)?;
        let username = Username::parse(username)?;
        if time == 0 {
            return Err(ApiError::field("time", "a time is needed"));
        }
        let state = self.state(stale).await?;
        let found = in_time(self.bounded_history().user_at(&state, &username, time)).await?;
        let role = found.as_ref().ok().and_then(|fields| serde_json::from_str::<String>(fields.get("role")?).ok());
        let own_role = caller.role.as_ref().and_then(|name| state.record::<flotilla_model::RoleSpec>(name));
        let is_of_own_role = role == Some(caller.role_name()) && own_role.is_some_and(|row| row.created_at <= time);
        let at = date::display(time);
        match found {
            // One error covers all causes, because their difference would reveal the users of other roles.
            _ if caller.role.is_some() && !is_of_own_role => Err(ApiError::not_found(format!(
                "your role had no user {username} at {at}, or the history since then is incomplete"
            ))),
            Ok(mut fields) => {
                // Events leave out a value of 0, which for the status means disabled.
                fields.entry("status".into()).or_insert_with(|| "0".into());
                Ok((state.applied_index(), fields))
            }
            Err(PastUserError::DidNotExist) => {
                Err(ApiError::not_found(format!("user {username} did not exist at {at}")))
            }
            Err(error @ (PastUserError::Missing(gap) | PastUserError::Lost(gap))) => {
                Err(ApiError { message: error.to_string(), ..compacted(&gap, false) })
            }
        }
    }
}

/// Returns the lost periods that may hold events of a file, of which `events` were found.
fn lost_from_life(state: &State, events: &[EventView], until_time: u64) -> Vec<Gap> {
    let times = match events.first() {
        None => EventFilter { until_time, ..EventFilter::default() },
        Some(first) if first.kind == "upload" => EventFilter { from_time: first.timestamp, ..EventFilter::default() },
        Some(_) => EventFilter::default(),
    };
    Gap::lost_periods(state, &times)
}
