//! Updates an account when a session begins or ends its use of it (protocol rules 4.4 and 17.4).

use super::decide::decide;
use super::update::{AccountUpdate, Sender, edit};
use super::{Scope, grant, scan_live};
use crate::reply::{AccountOutput, AccountRefusal};
use crate::{AccountId, Amount, Epoch, FirstGrant, Holder, NodeId, Refusal, Session, SessionId, State};

/// The number of ended node leases whose quota reservations an account tracks separately. Beyond it, the reservations
/// of those that can no longer write are counted as used. That may over-count until a scan, but never under-counts.
const MAX_TRACKED_ENDED: usize = 64;
/// The maximum number of ended node leases whose processes may still write to one account. At this number, only nodes
/// that already use the account may open sessions in it.
pub(crate) const MAX_ENDED: usize = 256;

/// Refuses a node's first session in an account that already has [`MAX_ENDED`] ended leases awaiting cleanup. This
/// bounds the size of the account's record.
pub(in crate::apply) fn may_open(state: &State, account: AccountId, node: NodeId, epoch: Epoch) -> Result<(), Refusal> {
    let Some(row) = state.account(account) else { return Ok(()) };
    // The other dead holders can be folded into the usage when the session opens.
    let count = state.dead_holders(row).filter(|(node, _, holder)| !is_over(state, *node, holder)).count();
    if count < MAX_ENDED || row.holders.contains_key(&(node, epoch)) {
        return Ok(());
    }
    Err(Refusal::Account(AccountRefusal::TooManyEnded { count: count as u64 }))
}

/// Returns whether a node that lost its lease can no longer write or complete an upload in the account.
fn is_over(state: &State, node: NodeId, holder: &Holder) -> bool {
    holder.fenced && state.process_is_over(node, holder)
}

/// Drops the account's records of the oldest ended leases beyond [`MAX_TRACKED_ENDED`], and counts their reserved quota
/// as used. Leases whose processes may still write are skipped.
pub(super) fn fold_ended_epochs(update: &mut AccountUpdate<'_>) {
    let mut over: Vec<(Epoch, NodeId)> = Vec::new();
    let mut kept = 0;
    for (node, epoch, holder) in update.state().dead_holders(&update.row) {
        kept += 1;
        if is_over(update.state(), node, holder) {
            over.push((epoch, node));
        }
    }
    over.sort_unstable();
    for (epoch, node) in over.into_iter().take(usize::saturating_sub(kept, MAX_TRACKED_ENDED)) {
        if let Some(holder) = update.row.holders.remove(&(node, epoch)) {
            update.row.used += holder.outstanding();
            update.row.uncertain |= holder.unlimited && !holder.settled;
            scan_live::note_gone(update, (node, epoch));
            update.mark("too many ended epochs to keep apart");
        }
    }
}

/// Counts a new session in its quota account. Returns the quota reserved for its first writes, at most `wanted`.
pub(in crate::apply) fn session_opened(scope: &mut Scope<'_>, session: &Session, wanted: Amount) -> Option<FirstGrant> {
    let SessionId { node, epoch, number } = session.id;
    let mut first = None;
    let _ = edit(scope, session.account, |update| {
        enter(update, session.id);
        first = grant::first(update, Sender { node, epoch, number }, session, wanted);
        Ok(AccountOutput::Nothing)
    });
    first
}

/// Counts a session or a visit in the account.
pub(super) fn enter(update: &mut AccountUpdate<'_>, SessionId { node, epoch, .. }: SessionId) {
    let start = update.state().node(node).map_or(0, |node| node.start);
    fold_ended_epochs(update);
    let limited = update.row.is_limited();
    let (index, limited_since) = (update.index, update.row.limited_since);
    let holder = update.row.holders.entry((node, epoch)).or_insert_with(|| Holder {
        since: index,
        start,
        sessions: 0,
        outstanding: Default::default(),
        settled_total: Default::default(),
        last_grant: 0,
        confirmed: if limited { limited_since } else { 0 },
        unlimited: false,
        answer: None,
        settled_through: index,
        fenced: false,
        settled: false,
    });
    holder.sessions += 1;
    holder.unlimited |= !limited;
    update.row.activity = index;
}

/// Stops counting a closed session in its quota account, unless its node's lease has ended. The usage does not change,
/// because the node reports it before the close.
pub(in crate::apply) fn session_closed(scope: &mut Scope<'_>, session: &Session) {
    if scope.state.epoch_alive(session.id.node, session.id.epoch) {
        leave(scope, session.account, session.id);
    }
}

/// Stops counting a session or a visit in the account.
pub(super) fn leave(scope: &mut Scope<'_>, account: AccountId, SessionId { node, epoch, .. }: SessionId) {
    let _ = edit(scope, account, |update| {
        if let Some(holder) = update.row.holders.get_mut(&(node, epoch)) {
            holder.sessions = holder.sessions.saturating_sub(1);
        }
        update.row.activity = update.index;
        update.drop_holder_if_empty(node, epoch);
        decide(update);
        Ok(AccountOutput::Nothing)
    });
}

/// The hook for deleting a session whose node lost its lease. It deliberately leaves the quota account unchanged, so
/// that the node's reservations stay charged.
pub(in crate::apply) fn session_swept(_scope: &mut Scope<'_>, _session: &Session) {}
