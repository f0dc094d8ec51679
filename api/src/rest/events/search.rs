//! The query parameters that select events.

use schemars::JsonSchema;
use serde::Deserialize;

use crate::error::ApiError;
use crate::human::date;
use crate::service::activity::events::EventSearch;

#[derive(Deserialize, JsonSchema)]
pub(crate) struct SearchQuery {
    /// Only events of this user.
    username: Option<String>,
    /// Only events for this file, or for files below this folder. Give the path as the SFTP user sees it.
    path: Option<String>,
    /// Only events for files of this name, in any folder. `*`, `?` and `[a-z]` make it a pattern.
    name: Option<String>,
    /// Only events for files whose name contains these words, in any case. A word with `/` is sought in the path.
    name_part: Option<String>,
    /// Only the changes of this group. With `username`, that user's events too.
    group: Option<String>,
    /// Only the events of the links with this id, or with these words in their labels.
    link: Option<String>,
    /// Only events of these kinds, separated by commas. A kind such as `upload` includes its failures and refusals.
    /// With `name` or `path`, `upload` also finds the rename or hard link that brought a file there.
    kind: Option<String>,
    /// Only file operations and logins that ended like this. `failed` includes `refused` and `quota_exceeded`.
    #[schemars(extend("enum" = ["ok", "failed", "refused", "quota_exceeded"]))]
    status: Option<String>,
    /// Only events from this IP address.
    address: Option<String>,
    /// Only events from this time on. Milliseconds since 1970.
    from_time: Option<u64>,
    /// Only events before this time.
    until_time: Option<u64>,
    /// `from_time` as text: `2027-01-31`, `2027-01-31T18:00Z`, `now`, `today`, `yesterday`, or an age such as `2h`.
    from: Option<String>,
    /// `until_time` as text. A day, in UTC, is included.
    until: Option<String>,
}

impl SearchQuery {
    pub(super) fn parse(self) -> Result<EventSearch, ApiError> {
        for (field, text, number) in [("from", &self.from, self.from_time), ("until", &self.until, self.until_time)] {
            if text.is_some() && number.is_some() {
                return Err(ApiError::field(field, format_args!("give either this or {field}_time")));
            }
        }
        Ok(EventSearch {
            username: self.username.unwrap_or_default(),
            path: self.path.unwrap_or_default(),
            name: self.name.unwrap_or_default(),
            name_part: self.name_part.unwrap_or_default(),
            group: self.group.unwrap_or_default(),
            link: self.link.unwrap_or_default(),
            kinds: self.kind.unwrap_or_default().split_terminator(',').map(|kind| kind.trim().to_owned()).collect(),
            status: self.status.unwrap_or_default(),
            address: self.address.unwrap_or_default(),
            from_time: self.from_time.unwrap_or(time("from", self.from, date::parse_from)?),
            until_time: self.until_time.unwrap_or(time("until", self.until, date::parse_until)?),
        })
    }
}

/// Parses a time parameter. An absent one is 0.
pub(super) fn time(field: &str, text: Option<String>, parse: fn(&str) -> Result<u64, String>) -> Result<u64, ApiError> {
    text.as_deref().map_or(Ok(0), parse).map_err(|why| ApiError::field(field, why))
}
