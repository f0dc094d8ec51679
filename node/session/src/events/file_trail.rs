//! Reads from the history how a user's files have come to their names.

use std::ops::RangeInclusive;
use std::sync::Arc;

use flotilla_archive::{ChainedEvent, EventFilter, History, Search, text};
use flotilla_model::event::{Detail, EventKind};
use flotilla_model::{Event, FilePlace, FileStatus, FileVerb, State, User, WallTime, file_of};

const MAX_RENAMES: usize = 4;
/// The number of folders above a file whose renames are followed.
const MAX_FOLDERS_ABOVE: usize = 8;
/// The number of later events at a name after which nobody knows which file is there.
const MAX_LATER_EVENTS: usize = 1_000;
const MAX_DOUBTS: usize = 100;
/// The most users near a folder that are looked at. With more, any of them may have changed its files.
pub(crate) const MAX_NEIGHBOURS: usize = 1_000;
/// The number of a path's newest events among which its last change is looked for.
const EVENTS_PER_STEP: usize = 8;
/// How much later than its outcome a storage's clock may date a file's last change.
pub(super) const CTIME_SLACK_SECONDS: i64 = 2;
/// The kinds of events that can change which file has a name.
const CHANGES: [&str; 4] = ["upload", "rename", "delete", "file_found"];

/// Returns the renames that brought a file to `path` before the event `number`, and then its upload. The newest comes
/// first. The list ends early where the history has no more.
pub(crate) async fn trace_back(
    history: &History,
    state: &Arc<State>,
    user: &User,
    path: &[u8],
    number: u64,
) -> Vec<ChainedEvent> {
    let mut trail = Vec::<ChainedEvent>::new();
    let mut path = path.to_vec();

    while trail.len() <= MAX_RENAMES {
        let before = trail.last().map_or(number, |event| event.number);
        let events = newest_before(history, state, filter_for(user, &path, &CHANGES), before, EVENTS_PER_STEP).await;

        let Some(last) = events.into_iter().find(|event| is_own_change(event, user)) else { break };
        let Some(file) = last.job_file().filter(|file| file_of(file) == path) else { break };
        let verb = file.verb;
        path.clone_from(&file.path);

        if matches!(verb, FileVerb::Upload | FileVerb::Rename) {
            trail.push(last);
        }
        if verb != FileVerb::Rename {
            break;
        }
    }
    trail
}

/// Returns the paths that the file at `path` had before the event `number`. It follows the renames of folders too.
pub(crate) async fn earlier_paths(
    history: &History,
    state: &Arc<State>,
    user: &User,
    path: &[u8],
    mut number: u64,
) -> Vec<Vec<u8>> {
    let mut paths = vec![path.to_vec()];

    while paths.len() <= 2 * MAX_RENAMES {
        let path = paths.last().expect("the list begins with one path");
        let Some(event) = last_change_at_or_above(history, state, user, path, number).await else { break };
        let Some(file) = event.job_file() else { break };
        if file.verb != FileVerb::Rename {
            break;
        }

        let Some(below) = path.strip_prefix(&file.target[..]) else { break };
        paths.push([&file.path, below].concat());
        number = event.number;
    }
    paths
}

/// Returns whether a client may have put another file at the event's path since, or taken the file away.
pub(crate) async fn has_changed_since(history: &History, state: &Arc<State>, event: &Event) -> bool {
    let Some(file) = event.job_file() else { return true };
    let Some(user) = state.user(&file.username) else { return true };
    let path = file_of(file);
    if state.has_loss_after(event.number) {
        return true;
    }

    let is_own = |later: &Event| is_own_change(later, user);
    if has_event_after(history, state, filter_for(user, path, &CHANGES), event.number, is_own).await {
        return true;
    }

    // Other users see the file under other paths.
    let place = FilePlace::in_event(file, path);
    let name = text::path(path.rsplit(|byte| *byte == b'/').next().unwrap_or(path));
    let others = state.users_near(file.locate(path).0).filter(|other| other.username != user.username);
    let others = Vec::from_iter(others.take(MAX_NEIGHBOURS));
    if others.len() == MAX_NEIGHBOURS {
        return true;
    }

    for other in others {
        let filter = EventFilter { name: name.clone(), ..filter_for(other, b"", &CHANGES) };
        let is_meant = |later: &Event| is_own_change(later, other) && concerns(later, place);
        if has_event_after(history, state, filter, event.number, is_meant).await {
            return true;
        }
    }

    let above = last_change_at_or_above(history, state, user, path, state.last_event_number() + 1).await;
    above.is_some_and(|above| above.number > event.number && !is_failed_upload(&above))
}

/// Returns whether a matching event after the event `number` is meant, or too many match to tell.
async fn has_event_after(
    history: &History,
    state: &Arc<State>,
    filter: EventFilter,
    number: u64,
    is_meant: impl Fn(&Event) -> bool,
) -> bool {
    let search = Search { filter, numbers: number + 1..=u64::MAX, newest_first: true, limit: MAX_LATER_EVENTS };
    let later = history.collect(state, search).await.events;
    later.len() == MAX_LATER_EVENTS || later.iter().any(|event| is_meant(event))
}

fn concerns(event: &Event, place: FilePlace) -> bool {
    let Some(file) = event.job_file() else { return false };
    [&file.path, file_of(file)].into_iter().any(|path| FilePlace::in_event(file, path) == place)
}

/// Like [`last_change`], but the rename of a folder above `path` counts too.
async fn last_change_at_or_above(
    history: &History,
    state: &Arc<State>,
    user: &User,
    path: &[u8],
    number: u64,
) -> Option<ChainedEvent> {
    let own = last_change(history, state, user, path, number).await;
    let mut changes = Vec::from_iter(own.filter(|event| event.job_file().is_some()));

    let folder_ends = (1..path.len()).rev().filter(|at| path[*at] == b'/');
    for end in Vec::from_iter(folder_ends.take(MAX_FOLDERS_ABOVE)) {
        changes.extend(last_rename_to(history, state, user, &path[..end], number).await);
    }
    changes.into_iter().max_by_key(|event| event.number)
}

/// Returns the user's last upload, rename or removal at `path` before the event `number`. A failed upload counts too.
pub(crate) async fn last_change(
    history: &History,
    state: &Arc<State>,
    user: &User,
    path: &[u8],
    number: u64,
) -> Option<ChainedEvent> {
    let events = newest_before(history, state, filter_for(user, path, &CHANGES), number, EVENTS_PER_STEP).await;
    events.into_iter().find(|event| is_own_change(event, user) || is_failed_upload(event))
}

async fn last_rename_to(
    history: &History,
    state: &Arc<State>,
    user: &User,
    folder: &[u8],
    number: u64,
) -> Option<ChainedEvent> {
    let name = text::path(folder.rsplit(|byte| *byte == b'/').next()?);
    let filter = EventFilter { name, ..filter_for(user, folder, &["rename"]) };

    let is_to_folder = |event: &ChainedEvent| event.job_file().is_some_and(|file| file.target == folder);
    let events = newest_before(history, state, filter, number, EVENTS_PER_STEP).await;
    events.into_iter().find(|event| is_own_change(event, user) && is_to_folder(event))
}

/// Returns the seconds since 1970 in which a node may have lost the user's last events.
pub(crate) async fn periods_in_doubt(history: &History, state: &Arc<State>, user: &User) -> Vec<RangeInclusive<i64>> {
    let filter = filter_for(user, b"", &["file_events_in_doubt"]);
    let doubts = newest_before(history, state, filter, state.last_event_number() + 1, MAX_DOUBTS).await;

    let mut periods = Vec::new();
    for event in doubts {
        if let EventKind::FileEventsInDoubt { since, .. } = &event.fact {
            periods.push(seconds_between(*since, event.wall));
        }
    }
    periods
}

/// Returns the seconds since 1970 that a storage's clock may have shown between two times.
pub(crate) fn seconds_between(from: WallTime, until: WallTime) -> RangeInclusive<i64> {
    let first = (from.0 / 1_000).cast_signed();
    let last = (until.0 / 1_000).cast_signed();
    first - CTIME_SLACK_SECONDS..=last
}

/// Returns whether the event is an upload that may have written something, and has failed.
pub(crate) fn is_failed_upload(event: &Event) -> bool {
    let has_failed = event.file().is_some_and(|file| file.verb == FileVerb::Upload && file.status != FileStatus::Ok);
    has_failed && !event.details.contains(&Detail::Refused)
}

/// Returns whether the event is a successful operation of this user, or the part of one that concerns one file.
pub(crate) fn is_own_change(event: &Event, user: &User) -> bool {
    let is_of_others = matches!(event.fact, EventKind::FileFound { automation: Some(_), .. });
    let has_succeeded = event.job_file().is_some_and(|file| file.status == FileStatus::Ok);
    has_succeeded && !is_of_others && event.index >= user.incarnation
}

/// Returns the newest events before the event `number`. The newest comes first.
pub(super) async fn newest_before(
    history: &History,
    state: &Arc<State>,
    filter: EventFilter,
    number: u64,
    limit: usize,
) -> Vec<ChainedEvent> {
    let search = Search { filter, numbers: 1..=number - 1, newest_first: true, limit };
    history.collect(state, search).await.events
}

pub(crate) fn filter_for(user: &User, path: &[u8], kinds: &[&str]) -> EventFilter {
    EventFilter {
        username: user.username.to_string(),
        path: text::path(path),
        kinds: kinds.iter().map(ToString::to_string).collect(),
        ..EventFilter::default()
    }
}
