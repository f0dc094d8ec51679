//! What administrators changed outlives the window: kept by age, however many logins come behind it.

use std::sync::Arc;

use imbl::OrdMap;

use super::EventsBefore;
use crate::event::Fact;
use crate::{CutReason, Event, RecordKind, Token, WallTime};

/// Changes kept beyond the window, whatever their age: a load of many users must not end the memory of the others.
const MOST: usize = 50_000;
/// How long a change is kept, by the leaders' wall clocks: a year and the time to notice.
const KEPT_MS: u64 = 400 * 24 * 60 * 60 * 1_000;

/// Changes that have left the window, by number.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Changes {
    /// The last change that is no longer kept; at first the last event before any was kept.
    pub before: EventsBefore,
    pub rows: OrdMap<u64, Arc<Event>>,
}

impl Changes {
    /// Takes an event that leaves the window, if it is a change.
    pub fn take(&mut self, event: &Arc<Event>) {
        if event.fact.is_change() {
            self.rows.insert(event.number, Arc::clone(event));
        }
    }

    /// Forgets the oldest if it is too old, or one too many.
    pub fn forget_one(&mut self, now: WallTime) -> bool {
        let Some((number, event)) = self.rows.get_min() else { return false };
        if self.rows.len() <= MOST && now.0.saturating_sub(event.wall.0) < KEPT_MS {
            return false;
        }
        let number = *number;
        self.before = EventsBefore { number, hash: event.hash };
        self.rows.remove(&number);
        true
    }
}

impl Fact {
    /// Whether somebody changed something. The others come with each login, or by themselves.
    pub fn is_change(&self) -> bool {
        use Fact::*;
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
            // Every admin may end their own login, as often as they log in.
            RecordDeleted { kind, name, .. } => *kind != RecordKind::Token || !Token::is_made_name(name),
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
