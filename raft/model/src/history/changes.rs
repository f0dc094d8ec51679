//! Retains administrative events after they leave the history's window of recent events. They expire by age, so a flood
//! of login events cannot evict them.

use std::sync::Arc;

use imbl::OrdMap;

use super::EventsBefore;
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
}

impl Changes {
    /// Receives an event that is leaving the window of recent events, and retains it if it records an administrative
    /// change.
    pub fn take(&mut self, event: &Arc<Event>) {
        if event.fact.is_change() {
            self.rows.insert(event.number, Arc::clone(event));
        }
    }

    /// Evicts the oldest change if it has expired or there are too many. Returns whether it did.
    pub fn evict_one(&mut self, now: WallTime) -> bool {
        let Some((number, event)) = self.rows.get_min() else { return false };
        if self.rows.len() <= MAX_CHANGES && now.0.saturating_sub(event.wall.0) < RETENTION_MS {
            return false;
        }
        let number = *number;
        self.before = EventsBefore { number, hash: event.hash };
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
            | Noted(_) => true,
            // A logout is not a change, because any admin can cause one per login.
            RecordDeleted { kind, name, .. } => *kind != RecordKind::Token || !Token::is_generated_name(name),
            SessionCut { reason, .. } => *reason == CutReason::Killed,
            NodeUp { .. }
            | NodeDown { .. }
            | SessionOpened { .. }
            | SessionRefused { .. }
            | SessionClosed { .. }
            | AdminLoggedIn { .. }
            | File(_)
            | FileEventsLost { .. }
            | AccountScanned { .. }
            | ScanGivenUp { .. }
            | AccountMarked { .. }
            | EpochFenced { .. }
            | AccountRemoved { .. }
            | ScanAsked { .. } => false,
        }
    }
}
