//! Forcibly ends (cuts) sessions. It either flags each session, or raises `User::sessions_cut_through` to end all
//! sessions of a user at once.
//!
//! A cut is never undone (protocol rule 3.1).

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Scope;
use super::narrowing::RevokedCredentials;
use crate::event::EventKind;
use crate::{CutReason, Effect, NodeId, Session, User, Username};

/// The maximum number of sessions that one command terminates or reports one by one. Beyond it, all of the user's
/// sessions are terminated at once. Each session costs up to five rows, and a command may touch 2,000.
const MAX_MARKS: usize = 360;

/// Flags one session for termination, and emits its event.
pub(super) fn mark(scope: &mut Scope<'_>, row: &Session, reason: CutReason) {
    scope.put(Session { cut: Some(reason), ..row.clone() });
    report(scope, row, reason);
}

fn report(scope: &mut Scope<'_>, row: &Session, reason: CutReason) {
    scope.event(EventKind::SessionCut { session: row.id, username: row.username.clone(), reason });
    scope.effect(Effect::Session(row.id));
}

/// Emits a `SessionCut` event for each session of the user that is not terminated yet, unless there are too many. Call
/// this **before** the user's row is changed or removed.
pub(super) fn report_all(scope: &mut Scope<'_>, username: &Username, reason: CutReason) {
    let Some(sessions) = few_uncut(scope, username) else { return };
    for row in sessions {
        report(scope, &row, reason);
    }
}

/// Returns the user's sessions that are not terminated yet, newest first, or `None` if there are too many to examine.
pub(super) fn few_uncut(scope: &mut Scope<'_>, username: &Username) -> Option<Vec<Arc<Session>>> {
    let count: u32 = scope.state.user_slots(username).map(|(_, _, count)| count.sessions).sum();
    if count as usize > MAX_MARKS || !scope.heavy_allowed() {
        return None;
    }
    scope.meter.touch(u64::from(count));
    let mut sessions = scope.state.newest_sessions(username, MAX_MARKS);
    sessions.retain(|row| scope.state.session_mark(row).is_none());
    Some(sessions)
}

/// The sessions that must end because their user's `max_sessions` was lowered.
pub(super) enum Surplus {
    None,
    /// These sessions, newest first.
    Sessions(Vec<Arc<Session>>),
    /// All of the user's sessions, because there are too many to terminate one by one.
    All,
}

/// Returns the sessions that exceed a user's new limit, newest first. Sessions that are already cut do not count.
pub(super) fn surplus(scope: &mut Scope<'_>, user: &User, max_sessions: u32) -> Surplus {
    if let Some(uncut) = few_uncut(scope, &user.username) {
        let slots: u32 = uncut.iter().map(|row| row.slots).sum();
        return of_newest(uncut.into_iter(), slots.saturating_sub(max_sessions));
    }
    // With very many sessions, use the slot counts. They treat sessions cut by `sessions_cut_through` as uncut, so too
    // many sessions may end, but never too few.
    let uncut =
        scope.state.user_slots(&user.username).map(|(_, _, count)| count.slots - count.marked_slots).sum::<u32>();
    let over = uncut.saturating_sub(max_sessions);
    if over as usize > MAX_MARKS || !scope.heavy_allowed() {
        return if over == 0 { Surplus::None } else { Surplus::All };
    }
    let newest = scope.state.newest_sessions(&user.username, MAX_MARKS);
    scope.meter.touch(newest.len() as u64);
    let uncut = newest.into_iter().filter(|row| row.cut.is_none() && user.cuts(row.opened_index).is_none());
    match of_newest(uncut, over) {
        Surplus::Sessions(rows) if rows.iter().map(|row| row.slots).sum::<u32>() < over => Surplus::All,
        Surplus::None => Surplus::All,
        found => found,
    }
}

fn of_newest(uncut: impl Iterator<Item = Arc<Session>>, over: u32) -> Surplus {
    let mut left = over;
    let take = uncut.take_while(|row| {
        let wanted = left > 0;
        left = left.saturating_sub(row.slots);
        wanted
    });
    let rows: Vec<_> = take.collect();
    if rows.is_empty() { Surplus::None } else { Surplus::Sessions(rows) }
}

/// Flags these sessions for termination, and returns their nodes.
pub(super) fn mark_all(scope: &mut Scope<'_>, rows: &[Arc<Session>], reason: CutReason) -> BTreeSet<NodeId> {
    for row in rows {
        mark(scope, row, reason);
    }
    rows.iter().map(|row| row.id.node).collect()
}

/// Returns the user's sessions that logged in with one of the revoked credentials in `taken`. Returns `None` if the
/// user has too many sessions to examine.
pub(super) fn opened_by(
    scope: &mut Scope<'_>,
    username: &Username,
    taken: &RevokedCredentials<'_>,
) -> Option<Vec<Arc<Session>>> {
    let mut sessions = few_uncut(scope, username)?;
    sessions.retain(|row| row.is_opened_by(taken.password, &taken.keys));
    Some(sessions)
}
