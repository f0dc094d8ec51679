//! Validates a client's search, and restricts it to the events that the caller may see.

use flotilla_archive::{EventFilter, NamePart, NewerConditions, Outcome, text};

use crate::access::Verb;
use crate::error::ApiError;
use crate::service::Caller;
use crate::service::request::checks::optional_name;

const MAX_NAME_BYTES: usize = 1_024;
const MAX_PATH_BYTES: usize = 16 << 10;
const STATUSES: [(&str, Outcome); 4] = [
    ("ok", Outcome::Ok),
    ("failed", Outcome::Failed),
    ("refused", Outcome::Refused),
    ("quota_exceeded", Outcome::QuotaExceeded),
];

/// A search as the client sent it. An empty field matches everything.
pub type EventSearch = flotilla_proto::admin::v1::EventSearch;

impl Caller {
    /// Authorizes a search, and returns its filter with the caller's role. `Service::select_links` adds its link.
    pub(super) fn event_filter(&self, search: EventSearch, changes_only: bool) -> Result<EventFilter, ApiError> {
        self.authorize(Verb::ReadEvents)?;
        let EventSearch { username, path, from_time, until_time, name, kinds, status, address, name_part, group, link } =
            search;
        if let Some((field, _)) = [("name", &name), ("name_part", &name_part), ("link", &link)]
            .iter()
            .find(|(_, text)| text.len() > MAX_NAME_BYTES)
        {
            return Err(ApiError::field(*field, format_args!("at most {MAX_NAME_BYTES} bytes")));
        }
        let groups = Vec::from_iter(optional_name("group", &group)?.map(|name| (name.to_string(), 0..=u64::MAX)));
        let newer = NewerConditions { name_part: NamePart::new(&name_part), groups, ..NewerConditions::default() };
        if newer.name_part.is_empty() && !name_part.is_empty() {
            return Err(ApiError::field("name_part", "it has no letter to search for"));
        }
        if path.len() > MAX_PATH_BYTES {
            return Err(ApiError::field("path", format_args!("at most {MAX_PATH_BYTES} bytes")));
        }
        if name.contains('/') {
            return Err(ApiError::field("name", "a file's name has no \"/\": give its folder as the path"));
        }
        let address = (!address.is_empty()).then(|| address.parse()).transpose();
        let address = address.map_err(|_| ApiError::field("address", "expected one IP address, without a port"))?;
        let (role, kinds, outcome, places) = (self.role_name(), known_kinds(kinds)?, outcome(&status)?, Vec::new());
        Ok(EventFilter {
            username,
            role,
            path,
            name,
            kinds,
            outcome,
            address,
            from_time,
            until_time,
            changes_only,
            places,
            newer,
        })
    }

    /// Returns the caller's role, or an empty string.
    pub(super) fn role_name(&self) -> String {
        self.role.as_ref().map(ToString::to_string).unwrap_or_default()
    }
}

/// Returns each kind once, or fails at an unknown one.
fn known_kinds(mut kinds: Vec<String>) -> Result<Vec<String>, ApiError> {
    kinds.sort_unstable();
    kinds.dedup();
    match kinds.iter().find(|kind| !text::kinds().any(|known| known == *kind)) {
        Some(kind) => Err(unknown("kind", kind, text::kinds())),
        None => Ok(kinds),
    }
}

fn outcome(status: &str) -> Result<Option<Outcome>, ApiError> {
    match STATUSES.iter().find(|(name, _)| *name == status) {
        None if !status.is_empty() => Err(unknown("status", status, STATUSES.map(|(name, _)| name))),
        found => Ok(found.map(|(_, outcome)| *outcome)),
    }
}

/// Builds the error for an unknown word. The word is shortened, because gRPC sends errors in headers.
pub(super) fn unknown(field: &str, word: &str, known: impl IntoIterator<Item = &'static str>) -> ApiError {
    let (word, known) = (format!("{word:.40}"), Vec::from_iter(known).join(", "));
    ApiError::field(field, format_args!("{word:?} is unknown; choose from {known}"))
}
