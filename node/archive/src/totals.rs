//! Sums up logins and transfers by day and user. What jobs do is neither.

use std::collections::BTreeMap;

use flotilla_model::event::Detail;
use flotilla_model::{AutomationSpec, Event, FileVerb, StoredProtocol};
use serde::{Deserialize, Serialize};

use crate::{EventFilter, Outcome};

pub const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals(pub BTreeMap<TotalKey, Total>);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TotalKey {
    /// The start of the day in UTC, in ms since 1970.
    pub day: u64,
    pub username: String,
    /// The user's role at the time, or an empty string.
    pub role: String,
}

/// The sums of one user's day. Only `failures` counts failed or refused transfers and logins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Total {
    pub logins: u64,
    pub uploads: u64,
    /// The sum of the files' sizes after their uploads.
    pub bytes_uploaded: u64,
    pub downloads: u64,
    pub bytes_downloaded: u64,
    pub failures: u64,
}

impl Total {
    pub fn plus(self, other: Total) -> Total {
        Total {
            logins: self.logins.saturating_add(other.logins),
            uploads: self.uploads.saturating_add(other.uploads),
            bytes_uploaded: self.bytes_uploaded.saturating_add(other.bytes_uploaded),
            downloads: self.downloads.saturating_add(other.downloads),
            bytes_downloaded: self.bytes_downloaded.saturating_add(other.bytes_downloaded),
            failures: self.failures.saturating_add(other.failures),
        }
    }
}

impl TotalKey {
    pub(crate) fn matches(&self, filter: &EventFilter) -> bool {
        filter.overlaps(self.day, self.day)
            && (filter.username.is_empty() || filter.username == self.username)
            && (filter.role.is_empty() || filter.role == self.role)
    }
}

impl Totals {
    pub(crate) fn count(&mut self, event: &Event) {
        if is_of_job(event) {
            return;
        }
        let none = Total::default();
        let total = match event.file().map(|file| (file.verb, file.size)) {
            _ if Outcome::Failed.matches(event) => Total { failures: 1, ..none },
            Some((FileVerb::Upload, size)) => Total { uploads: 1, bytes_uploaded: size, ..none },
            Some((FileVerb::Download, size)) => Total { downloads: 1, bytes_downloaded: size, ..none },
            None if Outcome::Ok.matches(event) => Total { logins: 1, ..none },
            _ => return,
        };
        let username = event.fact.username().map(ToString::to_string).unwrap_or_default();
        let role = event.role().map(ToString::to_string).unwrap_or_default();
        self.add(TotalKey { day: event.wall.0 - event.wall.0 % DAY_MS, username, role }, total);
    }

    pub(crate) fn add(&mut self, key: TotalKey, total: Total) {
        let sum = self.0.entry(key).or_default();
        *sum = sum.plus(total);
    }
}

/// Returns whether an event opens a job's session, or is an automation's file event. A session without a method still
/// counts as a login, because stored totals include those, and a file's check compares them with its events.
fn is_of_job(event: &Event) -> bool {
    let is_job = |detail: &Detail| matches!(detail, Detail::Protocol(name) if StoredProtocol::parse(name).is_job());
    let has_method = || event.details.iter().any(|detail| matches!(detail, Detail::Method(_)));
    event.details.iter().any(is_job) && has_method()
        || event.file().is_some_and(|file| file.protocol().name == AutomationSpec::PROTOCOL)
}
