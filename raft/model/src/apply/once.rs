//! Deduplicates commands. A repeated id gets the same reply and has no effect (protocol rule 2.4).

use super::{Scope, dispatch};
use crate::level::CORRECTS_DATES;
use crate::{
    AnsweredNumber, AnsweredRequest, Command, CommandId, CommandOutput, Envelope, Epoch, MarkedRequest, Node, NodeId,
    Refusal, Reply, RequestDigest, RequestId, State, WallTime,
};

/// How far a request id's timestamp may be ahead of the entry's wall clock.
const MAX_AHEAD_MS: u64 = 5 * 60 * 1_000;
/// How far `Meta::request_floor` may be ahead of the entry's wall clock before it counts as wrong.
///
/// After a clock was set back, the floor can rise to a future date once more requests have such a date than the window
/// holds (10,000). New requests then get `request_expired` for up to this long.
const MAX_FLOOR_AHEAD_MS: u64 = 60 * 60 * 1_000;
/// How far a node's command number may be ahead of `Node::floor`, the number up to which the node has all replies.
pub(crate) const NUMBER_WINDOW: u64 = 4_096;
/// The maximum number of stored replies that one command deletes after their node has received them. It is more than
/// one, so that a backlog shrinks.
const MAX_CLEARED: usize = 64;
/// How long the reply to a request is retained even if there are more than `Settings::request_window` replies. The age
/// is taken from the request id's timestamp. [`MAX_ANSWERED`] still applies.
const ANSWERED_MS: u64 = 10 * 60 * 1_000;
/// The maximum number of retained request replies. At 250 bytes each, they take 64 MB.
pub(crate) const MAX_ANSWERED: u64 = 250_000;
/// The maximum number of request replies that one command evicts.
const MAX_EVICTED: usize = 4;

pub(super) fn apply(scope: &mut Scope<'_>, envelope: &Envelope) -> Reply {
    correct_floor(scope);
    match envelope.id {
        CommandId::Unnumbered => dispatch(scope, envelope.id, &envelope.command),
        CommandId::Request(id) => apply_request(scope, id, None, envelope),
        CommandId::Marked { request, mark } => apply_request(scope, request, Some(mark), envelope),
        CommandId::Node { node, epoch, number, answered_below } => {
            apply_numbered(scope, (node, epoch), number, answered_below, envelope)
        }
    }
}

/// Lowers a floor that was raised while the clocks were ahead. It would refuse every new request until its date.
fn correct_floor(scope: &mut Scope<'_>) {
    let is_misdated = scope.state.meta.request_floor.unix_ms() > scope.wall.0.saturating_add(MAX_FLOOR_AHEAD_MS);
    if is_misdated && scope.state.feature_level() >= CORRECTS_DATES {
        scope.state.meta.request_floor = RequestId(u128::from(scope.wall.0) << 80);
    }
}

fn apply_request(scope: &mut Scope<'_>, id: RequestId, mark: Option<RequestDigest>, envelope: &Envelope) -> Reply {
    #[cfg(feature = "planted-bugs")]
    if crate::planted::is("double-apply") {
        return dispatch(scope, envelope.id, &envelope.command);
    }
    if let Some(answered) = scope.get::<AnsweredRequest>(&id) {
        let before = scope.state.digest_of(id);
        let is_another = before.zip(mark).is_some_and(|(before, mark)| before != mark);
        return if is_another { Err(Refusal::RequestReused) } else { answered.reply.clone() };
    }
    if id <= scope.state.meta.request_floor {
        return Err(Refusal::RequestExpired);
    }
    if id.unix_ms() > scope.wall.0.saturating_add(MAX_AHEAD_MS) {
        return Err(Refusal::RequestFromFuture);
    }
    let reply = dispatch(scope, envelope.id, &envelope.command);
    if scope.state.settings.is_some() {
        scope.put(AnsweredRequest { id, reply: reply.clone() });
        if let Some(mark) = mark {
            scope.put(MarkedRequest { id, mark });
        }
        evict_requests(scope);
    }
    reply
}

fn evict_requests(scope: &mut Scope<'_>) {
    for _ in 0..MAX_EVICTED {
        let Some(smallest) = scope.state.answered_requests.first().map(|row| row.id) else { return };
        if is_retained(scope.state, smallest, scope.wall) {
            return;
        }
        scope.remove::<AnsweredRequest>(&smallest);
        scope.remove::<MarkedRequest>(&smallest);
        scope.state.meta.request_floor = scope.state.meta.request_floor.max(smallest);
    }
}

/// Returns whether the oldest stored reply, that of the request `oldest`, must still be retained for deduplication.
fn is_retained(state: &State, oldest: RequestId, wall: WallTime) -> bool {
    let kept = state.answered_requests.len() as u64;
    let window = state.settings.as_ref().map_or(1, |settings| settings.request_window.max(1));
    let is_young = state.marks_requests() && oldest.unix_ms().saturating_add(ANSWERED_MS) > wall.0;
    kept <= window || is_young && kept <= MAX_ANSWERED
}

fn apply_numbered(
    scope: &mut Scope<'_>,
    (node, epoch): (NodeId, Epoch),
    number: u64,
    answered_below: u64,
    envelope: &Envelope,
) -> Reply {
    let Some(row) = scope.get::<Node>(&node) else { return Err(Refusal::NodeNotFound { node }) };
    if !scope.state.epoch_alive(node, epoch) {
        // The epoch's end has closed the session already.
        let closed = matches!(envelope.command, Command::CloseSession(_));
        return if closed { Ok(CommandOutput::Nothing) } else { Err(Refusal::StaleEpoch { node, epoch }) };
    }
    if number <= row.floor {
        return Err(Refusal::NumberForgotten { number });
    }
    if let Some(answered) = scope.get::<AnsweredNumber>(&(epoch, number)) {
        return answered.reply.clone();
    }
    // A node cannot have the reply to the command that it is sending.
    let floor = row.floor.max(answered_below.min(number).saturating_sub(1));
    if number > floor.saturating_add(NUMBER_WINDOW) {
        return Err(Refusal::NumberTooFar { number, window: NUMBER_WINDOW });
    }
    if floor > row.floor {
        scope.put(Node { floor, ..Node::clone(&row) });
    }
    clear_answered(scope, epoch, floor, MAX_CLEARED);
    let reply = dispatch(scope, envelope.id, &envelope.command);
    scope.put(AnsweredNumber { epoch, number, reply: reply.clone() });
    reply
}

/// Removes the stored replies to a node's commands under the lease `epoch`, from the lowest sequence number up to
/// `through`. Stops after `at_most` replies, and returns how many it removed.
pub(super) fn clear_answered(scope: &mut Scope<'_>, epoch: Epoch, through: u64, at_most: usize) -> usize {
    let rows = scope.state.answered_numbers.range((epoch, 0)..=(epoch, through));
    let numbers: Vec<u64> = rows.take(at_most).map(|row| row.number).collect();
    for number in &numbers {
        scope.remove::<AnsweredNumber>(&(epoch, *number));
    }
    numbers.len()
}
