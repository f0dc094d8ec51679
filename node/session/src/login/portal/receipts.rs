//! Reads a user's own file events from the history, for the user itself.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use flotilla_archive::{ChainedEvent, EventFilter, Gap, Search};
use flotilla_model::event::EventKind;
use flotilla_model::{AutomationSpec, FileEvent, FileStatus, FileVerb, Permission, User, file_of};

use super::{PortalRefusal, unavailable};
use crate::core::Core;
use crate::files::path::VPath;
use crate::login::verify::ELECTION_WAIT;
use crate::rules::patterns::NameAccess;
use crate::rules::rights::{StorageUser, allows};

const KINDS: [&str; 5] = ["upload", "download", "rename", "delete", "file_events_in_doubt"];

/// One page of a user's file events, newest first.
pub struct Receipts {
    pub events: Vec<ChainedEvent>,
    /// The periods whose events may be missing, in Unix milliseconds.
    pub gaps: Vec<RangeInclusive<u64>>,
    /// The `before` of the next page.
    pub next: Option<u64>,
}

impl Core {
    /// Returns at most `limit` of the events whose numbers are below `before`.
    pub async fn receipts(&self, user: &Arc<User>, before: u64, limit: usize) -> Result<Receipts, PortalRefusal> {
        self.services.cluster.barrier(ELECTION_WAIT).await.map_err(unavailable)?;
        let (state, username, kinds) = (self.state(), user.username.to_string(), KINDS.map(String::from).into());
        let filter = EventFilter { username, kinds, from_time: user.created_at, ..EventFilter::default() };
        let (lost, numbers) = (Gap::lost_periods(&state, &filter), 1..=before.saturating_sub(1));
        let page = self.services.history().search(&state, Search { filter, numbers, newest_first: true, limit }).await;
        let next = (!page.rest.is_empty()).then(|| page.rest.end() + 1);
        let lost = lost.into_iter().filter(|gap| (next.unwrap_or(0)..before).contains(&gap.first));
        let missing = page.missing.into_iter().chain(lost).filter(|gap| gap.until_time >= user.created_at);
        let mut gaps = Vec::from_iter(missing.map(|gap| gap.from_time.max(user.created_at)..=gap.until_time));
        // A name that one storage hides stays hidden on all, so case is ignored.
        let (view, mut events) = (StorageUser::new(Arc::clone(user), true), page.events);
        events.retain(|event| event.index >= user.incarnation);
        for event in &mut events {
            hide_target(&view, event);
        }
        let sent = sent_paths(&view, &events);
        events.retain(|event| {
            if let EventKind::FileEventsInDoubt { since, .. } = &event.fact {
                gaps.push(since.0..=event.wall.0);
            }
            event.file().is_some_and(|file| is_visible(&view, file) || is_move(file) && sent.contains(&file.path))
        });
        Ok(Receipts { events, gaps, next })
    }
}

fn is_move(file: &FileEvent) -> bool {
    matches!(file.verb, FileVerb::Rename | FileVerb::Delete) && file.protocol().name == AutomationSpec::PROTOCOL
}

/// Returns the paths to which the user has brought files. The user knows these names, even in a folder that it cannot list.
fn sent_paths(user: &StorageUser, events: &[ChainedEvent]) -> BTreeSet<Vec<u8>> {
    let is_sent = |file: &&FileEvent| {
        let is_arrival = matches!(file.verb, FileVerb::Upload | FileVerb::Rename) && file.status == FileStatus::Ok;
        is_arrival && !file.protocol().is_job() && is_visible(user, file)
    };
    events.iter().filter_map(|event| event.file()).filter(is_sent).map(|file| file_of(file).to_vec()).collect()
}

/// Shows an automation's move to a place that the user cannot see like a move out of the user's view. Otherwise the
/// file would leave its folder without a receipt.
fn hide_target(user: &StorageUser, event: &mut ChainedEvent) {
    let Some(file) = event.file() else { return };
    if !is_move(file) || is_visible(user, file) {
        return;
    }

    let removal = FileEvent { verb: FileVerb::Delete, target: Vec::new(), ..file.clone() };
    Arc::make_mut(&mut event.event).fact = EventKind::File(removal.into());
}

/// A job works on names that the user has not given, so the user must be able to list them.
fn is_visible(user: &StorageUser, file: &FileEvent) -> bool {
    let is_job = file.protocol().is_job();
    let may_see = |path: &Vec<u8>| {
        VPath::parse(path).is_ok_and(|path| {
            user.check_path(&path, NameAccess::Look).is_ok()
                && (!is_job || allows(user, &path.parent(), Permission::List))
        })
    };
    may_see(&file.path) && (file.verb != FileVerb::Rename || may_see(&file.target))
}
