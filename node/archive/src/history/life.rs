//! Follows one file through the history: over renames of it and of its folders, over automations' copies and moves,
//! and across the users who see it.
//!
//! A life begins when the file's name comes into use. It ends when the file is removed or another is renamed over it.

mod deliveries;
mod stays;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flotilla_model::{FileEvent, FileStatus, FileVerb, State, Username};

use super::{Gap, History};
use crate::{ChainedEvent, EventFilter, Numbers, Outcome, Search, place, text};

/// The number of events at which a walk forwards or backwards ends.
const MAX_WALK_EVENTS: usize = 500;
const MAX_SEARCHES: usize = 100;
const PAGE_EVENTS: usize = 100;

/// The events of one file, in the order in which they happened.
#[derive(Debug, Default)]
pub struct FileLife {
    pub events: Vec<ChainedEvent>,
    pub missing: Vec<Gap>,
    /// Whether the file has more events than these.
    pub is_cut: bool,
}

/// The effect of an operation on a place.
#[derive(PartialEq)]
enum Effect {
    None,
    Used,
    /// The file was renamed to another place, or removed.
    Left(Option<Vec<u8>>),
    /// A file was renamed here from another place.
    Arrived(Vec<u8>),
}

/// The direction of a walk through the history.
#[derive(Clone, Copy, PartialEq)]
enum Walk {
    Forwards,
    Backwards,
    /// Backwards, but not to the versions that the last upload has replaced.
    BackToUpload,
}

impl History {
    /// Returns the life of the last file that the filter's user had at its path before `until_time`. Only the events of
    /// the filter's role are followed.
    pub async fn file_life(&self, state: &Arc<State>, filter: EventFilter) -> FileLife {
        let EventFilter { username, role, path, until_time, .. } = filter;
        let (events, places, life) = Default::default();
        let mut tracer = Tracer { history: self, state, role, searches: 0, events, places, life };
        if let Some(place) = tracer.locate(username, path, until_time).await {
            tracer.trace_over_deliveries(place, until_time).await;
        }
        let mut events = Vec::from_iter(tracer.events.into_values());
        // Nodes log in batches, so the numbers order only the events of one node.
        events.sort_by_key(|event| event.file().map_or(event.wall.0, |file| file.at_ms));
        FileLife { events, ..tracer.life }
    }
}

struct Tracer<'a> {
    history: &'a History,
    state: &'a Arc<State>,
    role: String,
    searches: usize,
    events: BTreeMap<u64, ChainedEvent>,
    /// The places of the file whose deliveries are still to be searched.
    places: BTreeSet<Vec<u8>>,
    life: FileLife,
}

impl Tracer<'_> {
    /// Returns the place of a user's path, as it was when the user last used it, or else as it is now.
    async fn locate(&mut self, username: String, path: String, until_time: u64) -> Option<Vec<u8>> {
        let user = Username::parse(&username).ok().and_then(|username| self.state.user(&username));
        let user = user
            .filter(|user| self.role.is_empty() || user.role.as_ref().is_some_and(|role| role.as_str() == self.role));
        let bytes = text::path_bytes(path.as_bytes());
        let used =
            self.find(EventFilter { username, path, until_time, ..Default::default() }, 1..=u64::MAX, true).await;
        if let Some(file) = used.iter().find_map(|event| event.file()) {
            return Some(place::in_event(file, &bytes));
        }
        let user = user?;
        match user.rules.mount_of(&bytes) {
            Some((mount, within)) => Some(place::of(&self.state.mounted_root(user, mount)?, within)),
            None => Some(place::of(&user.home, &bytes)),
        }
    }

    async fn trace(&mut self, place: Vec<u8>, until_time: u64) {
        let kinds = [FileVerb::Upload, FileVerb::Rename, FileVerb::Delete].map(|verb| verb.name().to_owned()).into();
        let filter = EventFilter {
            places: with_folders(&place),
            kinds,
            until_time,
            outcome: Some(Outcome::Ok),
            ..Default::default()
        };
        let changes = self.find(filter, 1..=u64::MAX, true).await;
        let mut changes = Vec::from_iter(changes.iter().filter_map(|event| Some((event.file()?, event.number))));
        changes.sort_by_key(|(file, number)| (file.at_ms, *number));
        // Each start is an event right after which the file may have been at the place. A renamed folder need not have
        // held it, so older starts are tried too.
        let starts = changes
            .iter()
            .rev()
            .map(|(file, number)| number - u64::from(matches!(effect(file, &place), Effect::Left(_))));
        for start in Vec::from_iter(starts.chain([self.state.last_event_number()])) {
            let has_future = self.follow(place.clone(), start + 1..=u64::MAX, Walk::Forwards).await;
            if self.follow(place.clone(), 1..=start, Walk::Backwards).await || has_future {
                return;
            }
            self.events.clear();
        }
    }

    /// Follows the file from a place, forwards or backwards. Returns whether any event named the file itself rather
    /// than one of its folders.
    async fn follow(&mut self, mut place: Vec<u8>, mut numbers: Numbers, walk: Walk) -> bool {
        let backwards = walk != Walk::Forwards;
        let (mut is_known, most) = (false, self.events.len() + MAX_WALK_EVENTS);
        'search: loop {
            if self.events.len() >= most {
                self.life.is_cut = true;
                return is_known;
            }
            self.places.insert(place.clone());

            let filter = EventFilter { places: with_folders(&place), ..Default::default() };
            let events = self.find(filter, numbers.clone(), backwards).await;
            for event in &events {
                numbers = if backwards { 1..=event.number - 1 } else { event.number + 1..=u64::MAX };
                // A delivery replaces no file, so the events on its other side are another file's.
                if stays::is_delivery_to(event, &place) {
                    return is_known;
                }

                let Some(file) = event.file() else { continue };
                let effect = effect(file, &place);
                match effect {
                    Effect::None => continue,
                    Effect::Left(_) if backwards => {
                        // An earlier file of this name ended here, and the late transfers are that file's.
                        self.events.retain(|_, later| !is_late(later, &place, file.at_ms));
                        return is_known;
                    }
                    _ => self.events.insert(event.number, event.clone()),
                };
                is_known |= names(file, &place);
                if walk == Walk::BackToUpload && is_upload(file) {
                    return is_known;
                }

                let (left, next) = match effect {
                    Effect::Arrived(from) if backwards => (from.clone(), Some(from)),
                    Effect::Arrived(_) => (place, None),
                    Effect::Left(to) => (place, to),
                    _ => continue,
                };
                self.add_late(left, event.number, file.at_ms).await;
                let Some(next) = next else { return is_known };
                place = next;
                continue 'search;
            }
            if events.len() < PAGE_EVENTS {
                return is_known;
            }
        }
    }

    /// Adds the transfers that began before the file left a place, but were logged after the event `number`.
    async fn add_late(&mut self, place: Vec<u8>, number: u64, left_at: u64) {
        let later = self
            .find(EventFilter { places: vec![place.clone()], ..Default::default() }, number + 1..=u64::MAX, false)
            .await;

        self.events.extend(
            later.into_iter().filter(|event| is_late(event, &place, left_at)).map(|event| (event.number, event)),
        );
    }

    async fn find(&mut self, filter: EventFilter, numbers: Numbers, newest_first: bool) -> Vec<ChainedEvent> {
        self.searches += 1;
        if self.searches > MAX_SEARCHES {
            self.life.is_cut = true;
            return Vec::new();
        }
        let filter = EventFilter { role: self.role.clone(), ..filter };
        let page = self.history.collect(self.state, Search { filter, numbers, newest_first, limit: PAGE_EVENTS }).await;
        self.life.missing.extend(page.missing);
        self.life.missing.sort_by_key(|gap| gap.first);
        self.life.missing.dedup();
        page.events
    }
}

/// Returns whether the event is a transfer of the file that left a place at the time `left_at`.
fn is_late(event: &ChainedEvent, place: &[u8], left_at: u64) -> bool {
    event.file().filter(|file| names(file, place)).is_some_and(|file| match file.verb {
        FileVerb::Download => file.at_ms.saturating_sub(file.elapsed_ms) < left_at,
        verb => verb == FileVerb::Upload && file.at_ms < left_at,
    })
}

fn is_upload(file: &FileEvent) -> bool {
    file.verb == FileVerb::Upload && file.status == FileStatus::Ok
}

/// Returns a place and the places of all folders above it.
fn with_folders(place: &[u8]) -> Vec<Vec<u8>> {
    (1..=place.len())
        .filter(|end| place.get(*end).is_none_or(|byte| *byte == b'/'))
        .map(|end| place[..end].to_vec())
        .collect()
}

/// Returns whether the operation's path or target is exactly this place.
fn names(file: &FileEvent, place: &[u8]) -> bool {
    place::paths(file).any(|path| place::in_event(file, path) == place)
}

fn effect(file: &FileEvent, place: &[u8]) -> Effect {
    let (path, target) = (place::in_event(file, &file.path), place::in_event(file, &file.target));
    let moved = |from: &[u8], to: &[u8]| {
        place
            .strip_prefix(from)
            .filter(|rest| rest.first().is_none_or(|byte| *byte == b'/'))
            .map(|rest| [to, rest].concat())
    };
    match (file.verb, file.status) {
        (FileVerb::Rename, FileStatus::Ok) if path != target => {
            let left = moved(&path, &target).map(|to| Effect::Left(Some(to)));
            left.or_else(|| moved(&target, &path).map(Effect::Arrived)).unwrap_or(Effect::None)
        }
        (FileVerb::Delete, FileStatus::Ok) if path == place => Effect::Left(None),
        _ if names(file, place) => Effect::Used,
        _ => Effect::None,
    }
}
