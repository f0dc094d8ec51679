//! Reads one page of events, and finds out what that page may lack.

use flotilla_api::ApiError;
use flotilla_api::service::activity::events::{EventCursor, EventPage, EventSearch, PageOptions, Position};
use maud::{Html, html};

use super::coverage::Coverage;
use super::entry::number;
use crate::context::Context;
use crate::ui;

/// The values of `kind` that stand for several kinds, with their labels.
pub const KIND_GROUPS: [(&str, &str); 4] =
    [("", "All"), ("files", "Files"), ("logins", "Logins"), ("changes", "Changes")];
const FILE_KINDS: &str = "upload,download,delete,rename,truncate,mkdir,rmdir,symlink,hardlink,ssh_cmd";
const LOGIN_KINDS: &str = "session_opened,session_refused,session_cut,session_closed";
const IN_DOUBT: &str = "file_events_in_doubt";
const MAX_DOUBTS: usize = 1_000;

/// A search for the newest matching events.
pub struct Query {
    pub search: EventSearch,
    pub changes_only: bool,
    /// Only events with a smaller number, unless it is 0.
    pub before: u64,
    pub limit: usize,
}

pub struct Found {
    pub page: EventPage,
    pub coverage: Coverage,
    /// Whether the search asked for certain files, so that each must be listed.
    pub names_files: bool,
    /// Whether the search asked for certain kinds of events.
    pub names_kinds: bool,
}

impl Query {
    /// Builds a query. `kind` is one of [`KIND_GROUPS`], or kinds separated by commas.
    pub fn new(mut search: EventSearch, kind: &str, limit: usize) -> Query {
        let kinds = match kind {
            "files" => FILE_KINDS,
            "logins" => LOGIN_KINDS,
            "changes" => "",
            kinds => kinds,
        };
        search.kinds.extend(kinds.split_terminator(',').map(String::from));
        Query { search, changes_only: kind == "changes", before: 0, limit }
    }

    pub async fn run(self, cx: &Context) -> Result<Found, ApiError> {
        let doubt = async { if self.hides_doubts() { doubt(cx, &self.search).await } else { None } };
        let (page, doubt) = futures::join!(self.read(cx), doubt);
        let (page, mut coverage) = (page?, Coverage::new(cx, self.search.from_time));
        coverage.missing.clone_from(&page.missing);
        coverage.warnings.extend(doubt);
        coverage.is_continued = self.before != 0;
        if page.more {
            coverage.cut_at(page.events.last().map(|event| event.timestamp));
        }
        let EventSearch { name, name_part, path, link, .. } = &self.search;
        let names_files = [name, name_part, path, link].iter().any(|text| !text.is_empty());
        Ok(Found { page, coverage, names_files, names_kinds: !self.search.kinds.is_empty() })
    }

    pub async fn read(&self, cx: &Context) -> Result<EventPage, ApiError> {
        let from = EventCursor { changes_only: self.changes_only, position: Position::Beginning };
        let Query { limit, before, .. } = *self;
        let options = PageOptions {
            limit,
            before,
            with_groups: self.search.kinds.is_empty(),
            newest_first: true,
            allow_short_page: true,
            ..Default::default()
        };
        Ok(cx.service.events(&cx.caller, from, self.search.clone(), options).await?.1)
    }

    /// Returns whether the search can match file events, but may skip the events that put them in doubt.
    fn hides_doubts(&self) -> bool {
        let EventSearch { kinds, name, name_part, path, status, address, link, until_time, .. } = &self.search;
        let is_narrowed =
            *until_time != 0 || [name, name_part, path, status, address, link].iter().any(|text| !text.is_empty());
        let is_file_kind = |kind: &String| FILE_KINDS.split(',').any(|verb| kind.starts_with(verb));
        !self.changes_only && (kinds.is_empty() && is_narrowed || kinds.iter().any(is_file_kind))
    }
}

/// Returns a warning if a failed node may have lost file events of the search's user and times.
pub async fn doubt(cx: &Context, search: &EventSearch) -> Option<Html> {
    let doubts = EventSearch { username: search.username.clone(), from_time: search.from_time, ..Default::default() };
    let page = Query::new(doubts, IN_DOUBT, MAX_DOUBTS).read(cx).await.ok();
    let mut events = page.iter().flat_map(|page| &page.events);
    let newest = events.find(|event| search.until_time == 0 || number(event, "since") < search.until_time);
    (newest.is_some() || page.as_ref().is_none_or(|page| page.more)).then(|| {
        html! {
            @if let Some(event) = newest {
                "File events may be missing, because a node failed during a session from "
                (ui::time(number(event, "since"))) " to " (ui::time(event.timestamp)) ". "
            } @else {
                "File events may be missing: the search for sessions on failed nodes did not finish. "
            }
            a href=(ui::url("/history", &[("user", &search.username), ("kind", IN_DOUBT)])) { "List such sessions" }
        }
    })
}
