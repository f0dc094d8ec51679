//! Selects events by user, file, kind, outcome, address and time.

use std::net::{IpAddr, SocketAddr};

use flotilla_model::command::LinkEvent;
use flotilla_model::event::{Detail, EventKind};
use flotilla_model::{Event, FileEvent, FileStatus, FileVerb, RecordKind, rights};
use serde::{Deserialize, Serialize};

use crate::{LinkSelection, NamePart, Numbers, name_part, place, text};

/// The operations that give an uploaded file its final name.
const NAMING_VERBS: [FileVerb; 2] = [FileVerb::Rename, FileVerb::Hardlink];

/// An event filter. An event must meet all conditions, and a field at its default sets none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventFilter {
    pub username: String,
    /// The role that the event's user had at the time.
    pub role: String,
    /// A file, or a folder and everything below it, as [`text::path`] shows it.
    pub path: String,
    /// A file's name without its folder. `*`, `?` and `[…]` make it a pattern.
    pub name: String,
    /// Any of these kinds. A file operation's kind, such as `upload`, includes its failures and refusals.
    ///
    /// With a name or a path, `upload` also includes an operation that brings a file to that name or path. Many clients
    /// upload under a temporary name.
    pub kinds: Vec<String>,
    pub outcome: Option<Outcome>,
    /// The address of the client or admin.
    pub address: Option<IpAddr>,
    /// The start of the time range, in ms since 1970. The end, `until_time`, is exclusive.
    pub from_time: u64,
    pub until_time: u64,
    /// Selects only administrative changes.
    pub changes_only: bool,
    /// Any of these exact places on a storage, each as `STORAGE/HOME/PATH`.
    pub places: Vec<Vec<u8>>,
    #[serde(skip)]
    pub newer: NewerConditions,
}

/// The conditions that earlier versions lack. They travel in a request of their own, which such a peer cannot answer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewerConditions {
    pub name_part: NamePart,
    /// The changes of these groups, each within a range of events. With a user, its own events match too.
    pub groups: Vec<(String, Numbers)>,
    /// The versions that know the other conditions may lack this one, so it travels in yet another request.
    #[serde(skip)]
    pub links: LinkSelection,
}

/// How a file operation or a login ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    Ok,
    /// Any failure, including the two below.
    Failed,
    Refused,
    QuotaExceeded,
}

impl Outcome {
    pub(crate) fn matches(self, event: &Event) -> bool {
        let (status, is_refused) = match &event.fact {
            EventKind::File(file) => (file.status, event.details.contains(&Detail::Refused)),
            EventKind::SessionOpened { .. } => (FileStatus::Ok, false),
            EventKind::SessionRefused { .. } | EventKind::Link { event: LinkEvent::Refused { .. }, .. } => {
                (FileStatus::Failed, true)
            }
            _ => return false,
        };
        match self {
            Outcome::Ok => status == FileStatus::Ok,
            Outcome::Failed => status != FileStatus::Ok,
            Outcome::Refused => is_refused,
            Outcome::QuotaExceeded => status == FileStatus::QuotaExceeded,
        }
    }
}

impl EventFilter {
    pub fn matches(&self, event: &Event) -> bool {
        self.overlaps(event.wall.0, event.wall.0)
            && self.matches_subject(event)
            && (self.role.is_empty() || event.role().is_some_and(|role| role.as_str() == self.role))
            && (!self.changes_only || event.fact.is_change())
            && self.outcome.is_none_or(|outcome| outcome.matches(event))
            && self.address.is_none_or(|wanted| address(event) == Some(wanted.to_canonical()))
            && self.matches_file(event)
            && self.newer.links.matches(event)
            && (self.kinds.is_empty() || kinds(event).any(|kind| self.kinds.contains(&kind)) || self.is_arrival(event))
    }

    fn matches_subject(&self, event: &Event) -> bool {
        use EventKind::{RecordCreated, RecordDeleted, RecordUpdated};
        let groups = &self.newer.groups;
        match &event.fact {
            _ if self.username.is_empty() && groups.is_empty() => true,
            RecordCreated { kind: RecordKind::Group, name, .. }
            | RecordUpdated { kind: RecordKind::Group, name, .. }
            | RecordDeleted { kind: RecordKind::Group, name, .. } => {
                groups.iter().any(|(group, numbers)| group == name.as_str() && numbers.contains(&event.number))
            }
            fact => fact.username().is_some_and(|name| name.as_str() == self.username),
        }
    }

    fn names_files(&self) -> bool {
        !self.name.is_empty() || !self.path.is_empty() || !self.newer.name_part.is_empty()
    }

    /// Returns the operations that match as arrivals, although they may not be among the filter's kinds.
    pub(crate) fn arrival_verbs(&self) -> &'static [FileVerb] {
        if self.names_files() && self.kinds.iter().any(|kind| kind == FileVerb::Upload.name()) {
            &NAMING_VERBS
        } else {
            &[]
        }
    }

    /// Returns whether the event brings a file to the filter's name and path from elsewhere.
    fn is_arrival(&self, event: &Event) -> bool {
        event.file().is_some_and(|file| {
            self.arrival_verbs().contains(&file.verb)
                && file.status == FileStatus::Ok
                && self.matches_path(file, &file.target)
                && !self.matches_path(file, &file.path)
        })
    }

    /// Returns whether the time range includes any moment from `earliest` through `latest`.
    pub(crate) fn overlaps(&self, earliest: u64, latest: u64) -> bool {
        latest >= self.from_time && (self.until_time == 0 || earliest < self.until_time)
    }

    pub(crate) fn has_pattern(&self) -> bool {
        self.name.contains(['*', '?', '['])
    }

    /// Returns the longest text that every name matching the pattern must contain.
    pub(crate) fn literal(&self) -> &str {
        if self.has_pattern() { name_part::literal_of(&self.name) } else { "" }
    }

    /// Returns a text that each matching path contains once it is folded. It is empty where the index does better.
    pub(crate) fn folded_literal(&self) -> String {
        let of_pattern = name_part::fold(self.literal().as_bytes());
        std::cmp::max_by_key(of_pattern, self.newer.name_part.literal().to_owned(), String::len)
    }

    fn matches_file(&self, event: &Event) -> bool {
        if !self.names_files() && self.places.is_empty() {
            return true;
        }
        if self.places.is_empty() && place::further_paths(event).iter().any(|path| self.matches_names(path)) {
            return true;
        }
        if !self.names_files() && place::of_delivery(event).any(|place| self.places.contains(&place)) {
            return true;
        }
        if let Some(path) = place::of_job(event) {
            return self.places.is_empty() && self.matches_names(path);
        }

        let Some(file) = event.file() else { return false };
        [&file.path, &file.target].into_iter().any(|path| self.matches_path(file, path))
    }

    fn matches_path(&self, file: &FileEvent, path: &[u8]) -> bool {
        self.matches_names(path)
            && (self.places.is_empty() || !path.is_empty() && self.places.contains(&place::in_event(file, path)))
    }

    fn matches_names(&self, path: &[u8]) -> bool {
        self.is_below(path)
            && self.newer.name_part.matches(path)
            && (self.name.is_empty() || place::names(path).last().is_some_and(|name| self.is_named(name)))
    }

    fn is_below(&self, path: &[u8]) -> bool {
        let mut names = place::names(path);
        place::names(self.path.as_bytes()).all(|wanted| names.next().is_some_and(|name| is_same(wanted, name)))
    }

    fn is_named(&self, name: &[u8]) -> bool {
        is_same(self.name.as_bytes(), name) || self.has_pattern() && rights::fits(&self.name, name)
    }
}

/// Returns whether the typed text is the file name, as it is or as it is shown.
fn is_same(typed: &[u8], name: &[u8]) -> bool {
    typed == name || typed.contains(&b'\\') && text::path_bytes(typed) == name
}

/// Returns the kinds under which a filter finds the event.
pub(crate) fn kinds(event: &Event) -> impl Iterator<Item = String> {
    let verb = event.file().map(|file| file.verb.name().to_owned());
    let is_plain = event.file().is_some_and(|file| file.status == FileStatus::Ok);
    verb.into_iter().chain((!is_plain).then(|| text::EventText::of(event).kind))
}

/// Returns the address of the client or admin that caused the event.
pub(crate) fn address(event: &Event) -> Option<IpAddr> {
    let text = match &event.fact {
        EventKind::SessionOpened { remote, .. } | EventKind::SessionRefused { remote, .. } => remote,
        _ => event.actor.rsplit_once(" from ")?.1,
    };
    let address = text.parse().or_else(|_| text.parse().map(|socket: SocketAddr| socket.ip()));
    address.ok().map(|address: IpAddr| address.to_canonical())
}
