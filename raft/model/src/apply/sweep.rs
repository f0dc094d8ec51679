//! Deletes the sessions, visits and stored replies of ended node leases, in one bounded batch after each log entry.
//!
//! This is only cleanup. The rows have had no effect since the lease ended.

use super::{Scope, account, automations, once};
use crate::event::EventKind;
use crate::{DeadEpoch, Session, SessionId};

/// The maximum number of sessions of ended node leases that are deleted after one log entry. Each deletion touches up
/// to 13 rows.
const SLICE: usize = 256;
/// If a log entry has touched more rows than this, the cleanup of ended node leases waits for a later entry.
const BUSY_ROWS: u64 = 16_000;

pub(super) fn sweep(scope: &mut Scope<'_>) {
    if scope.meter.rows() > BUSY_ROWS {
        return;
    }
    automations::sweep(scope);
    let mut left = SLICE;
    while left > 0 {
        let Some(dead) = scope.state.dead_epochs.first().cloned() else { return };
        scope.actor = "cluster".into();
        left = left.saturating_sub(sweep_sessions(scope, &dead, left));
        left = left.saturating_sub(sweep_visits(scope, &dead, left));
        left = left.saturating_sub(once::clear_answered(scope, dead.epoch, u64::MAX, left));
        if left > 0 {
            scope.remove::<DeadEpoch>(&dead.epoch);
        }
    }
}

fn sweep_sessions(scope: &mut Scope<'_>, dead: &DeadEpoch, at_most: usize) -> usize {
    let rows = scope.state.sessions_of_epoch(dead.node, dead.epoch).take(at_most);
    let ids: Vec<SessionId> = rows.map(|row| row.id).collect();
    for id in &ids {
        if let Some(row) = scope.remove::<Session>(id) {
            closed(scope, dead, &row);
        }
    }
    ids.len()
}

fn sweep_visits(scope: &mut Scope<'_>, dead: &DeadEpoch, at_most: usize) -> usize {
    let rows = scope.state.visits_of_epoch(dead.node, dead.epoch).take(at_most);
    let keys: Vec<_> = rows.map(|row| (row.session, row.number)).collect();
    for key in &keys {
        scope.remove::<crate::Visit>(key);
    }
    keys.len()
}

fn closed(scope: &mut Scope<'_>, dead: &DeadEpoch, row: &Session) {
    account::session_swept(scope, row);
    // A node closes a session only after it has logged the session's file events (protocol rule 12.1).
    if scope.has_full_history() {
        let (username, since) = (row.username.clone(), row.opened_wall);
        scope.session_event(row, EventKind::FileEventsInDoubt { session: row.id, username, since });
        automations::events_in_doubt(scope, row);
    }
    scope.session_event(
        row,
        EventKind::SessionClosed {
            session: row.id,
            username: row.username.clone(),
            reason: dead.end.text().to_owned(),
            bytes_uploaded: 0,
            bytes_downloaded: 0,
        },
    );
}
