//! Retains administrative events after they leave the history's window of recent events. They expire by age, so a flood
//! of login events cannot evict them.

use std::sync::Arc;

use imbl::OrdMap;

use super::{EventsBefore, MAX_LONG_BYTES, long_bytes};
use crate::event::EventKind;
use crate::{CutReason, Event, RecordKind, Token, WallTime};

/// The maximum number of administrative events retained beyond the window of recent events. It is large, so that the
/// events from loading many users do not evict all others.
const MAX_CHANGES: usize = 50_000;
/// How long an administrative event is retained, by the leaders' wall clocks: a year, plus a margin.
const RETENTION_MS: u64 = 400 * 24 * 60 * 60 * 1_000;

/// The administrative events that have left the history's window of recent events, by event number.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Changes {
    /// The newest administrative event that is no longer retained. Initially, it is the last event of any kind that was
    /// evicted before this list was created.
    pub before: EventsBefore,
    pub rows: OrdMap<u64, Arc<Event>>,
    /// The total size of the long field values in `rows`.
    pub long_bytes: usize,
}

impl Changes {
    pub fn after(before: EventsBefore) -> Self {
        Changes { before, ..Changes::default() }
    }

    pub fn insert(&mut self, event: Arc<Event>) {
        self.long_bytes += long_bytes(&event);
        self.rows.insert(event.number, event);
    }

    /// Receives an event that is leaving the window of recent events, and retains it if it records an administrative
    /// change.
    pub fn take(&mut self, event: &Arc<Event>) {
        if event.fact.is_change() {
            self.insert(Arc::clone(event));
        }
    }

    /// Evicts the oldest change if it has expired or there are too many. Returns whether it did.
    pub fn evict_one(&mut self, now: WallTime) -> bool {
        let Some((number, event)) = self.rows.get_min() else { return false };
        let has_room = self.rows.len() <= MAX_CHANGES && self.long_bytes <= MAX_LONG_BYTES;
        if has_room && now.0.saturating_sub(event.wall.0) < RETENTION_MS {
            return false;
        }
        let number = *number;
        self.before = EventsBefore { number, hash: event.hash };
        self.long_bytes -= long_bytes(event);
        self.rows.remove(&number);
        true
    }
}

impl EventKind {
    /// Returns whether the event records an administrative change, as opposed to a login or automatic activity.
    pub fn is_change(&self) -> bool {
        use EventKind::*;
        match self {
            ClusterInitialised { .. }
            | NodeAdded { .. }
            | NodeRemoved { .. }
            | JoinTokenMade
            | UserCreated { .. }
            | UserUpdated { .. }
            | UserDeleted { .. }
            | SecretChanged { .. }
            | RecordCreated { .. }
            | RecordUpdated { .. }
            | StorageAdopted { .. }
            | Import { .. }
            | Move { .. }
            | ActionsResent { .. }
            | ActionsDismissed { .. }
            | UploadRemoved { .. }
            | Login(_)
            | Noted(_) => true,
            // The run's own events stand for these, so that a large import does not evict all other changes.
            UserImported { .. } | UserImportUndone { .. } => false,
            // A logout is not a change, because any admin can cause one per login.
            RecordDeleted { kind, name, .. } => *kind != RecordKind::Token || !Token::is_generated_name(name),
            Rules { event, .. } => !matches!(event, crate::command::RulesEvent::RetentionFinished { .. }),
            Automation { report, .. } => matches!(report.outcome, crate::Outcome::Resent | crate::Outcome::Dismissed),
            SessionCut { reason, .. } => *reason == CutReason::Killed,
            NodeUp { .. }
            | NodeDown { .. }
            | SessionOpened { .. }
            | SessionRefused { .. }
            | SessionClosed { .. }
            | AdminLoggedIn { .. }
            | File(_)
            | FileFound { .. }
            | ClockSetBack { .. }
            | Link { .. }
            | FileEventsLost { .. }
            | FileEventsInDoubt { .. }
            | ActionGivenUp { .. }
            | AccountScanned { .. }
            | ScanGivenUp { .. }
            | AccountMarked { .. }
            | EpochFenced { .. }
            | AccountRemoved { .. }
            | ScanAsked { .. } => false,
        }
    }
}
