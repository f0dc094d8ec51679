//! Filters events by user, path and time.

use flotilla_model::Event;
use flotilla_model::event::EventKind;

use super::text::EventText;

/// An event filter. An empty string or 0 matches everything.
#[derive(Clone, Debug, Default)]
pub struct EventFilter {
    pub username: String,
    /// A file, or a folder and everything below it.
    pub path: String,
    /// The start of the time range, in ms since 1970. The end, `until_time`, is exclusive.
    pub from_time: u64,
    pub until_time: u64,
}

impl EventFilter {
    pub(super) fn matches(&self, event: &Event) -> bool {
        let is_in_time = event.wall.0 >= self.from_time && (self.until_time == 0 || event.wall.0 < self.until_time);
        is_in_time
            && (self.path.is_empty() || self.is_at_path(&event.fact))
            && (self.username.is_empty() || self.is_of_user(&event.fact))
    }

    fn is_at_path(&self, fact: &EventKind) -> bool {
        let EventKind::File(file) = fact else { return false };
        let is_below = |path: &[u8]| {
            let mut names = path.split(|byte| *byte == b'/').skip(1);
            self.path.split('/').filter(|name| !name.is_empty()).all(|name| names.next() == Some(name.as_bytes()))
        };
        is_below(&file.path) || is_below(&file.target)
    }

    fn is_of_user(&self, fact: &EventKind) -> bool {
        let event_text = EventText::of(fact);
        let is_object = event_text.object_type == "user" && event_text.object_name == self.username;
        is_object || event_text.details.iter().any(|(name, value)| *name == "username" && *value == self.username)
    }
}
