//! Sends settlements to the Raft log. A settlement reports the quota that this node has spent, freed or returned.
//!
//! Only one settlement is in flight at a time. Otherwise a message which states that all unspent quota is returned
//! could overtake a settlement that returns some of it.

use flotilla_model::command::{AccountCommand, AccountSettlement, ConfirmLimited, RecallAnswer, ScanSettlement};
use flotilla_model::{Account, Amount, Holder, LoanStage, LogIndex, State};

use super::QuotaEngine;
use crate::event::{Action, ProposalKind};

/// The number of removed files that the replicated state may have to remember for this node's sake, to avoid freeing
/// their quota twice.
///
/// At this number the node reports its progress even if its usage has not changed, so that the state machine can forget
/// those files (protocol rule 6.2).
const MAX_PINNED_NAMES: usize = 256;

/// Tracks the engine's usage updates to the Raft log: the one in flight, and the latest accepted one of each kind.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Outbox {
    in_flight: Option<InFlightSettlement>,
    /// The log index at which the account got a quota limit, taken from this node's last confirmation of such a change.
    ///
    /// `confirmed`, `answered` and `last_scan_message` record messages that the Raft log has accepted, because the
    /// local replica may not show them yet.
    confirmed: LogIndex,
    answered: LogIndex,
    last_scan_message: Option<ScanMessage>,
    /// The value of `UnsettledUsage::changes` when this node last answered a request to return unspent quota. `None` if
    /// an upload has changed since then.
    answer_covers: Option<u64>,
    answer_pending: bool,
    /// The log index of the last usage scan for which this node has stopped waiting for older writes to finish.
    writes_awaited: LogIndex,
    epoch_state: EpochState,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct InFlightSettlement {
    settlement: AccountSettlement,
    changes: u64,
    purpose: SettlementPurpose,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum SettlementPurpose {
    Settle,
    Confirm { limited_since: LogIndex, held: Amount },
    Answer { begun: LogIndex },
    Scan(ScanMessage),
}

/// Identifies one of a node's two messages about a usage scan: the confirmation before the directory walk, or the
/// report after it (protocol rule 7.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct ScanMessage {
    pub begun: LogIndex,
    pub is_report: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum EpochState {
    #[default]
    Alive,
    Dead,
    Settling,
    Settled,
}

impl Outbox {
    pub fn has_in_flight(&self) -> bool {
        self.in_flight.is_some()
    }

    pub fn is_about_to_answer(&self) -> bool {
        self.answer_pending && !self.has_in_flight()
    }

    pub fn invalidate_answer(&mut self) {
        self.answer_covers = None;
    }

    pub fn is_settled_dead(&self) -> bool {
        self.epoch_state == EpochState::Settled
    }

    pub fn on_final_reply(&mut self, is_answered: bool) {
        self.epoch_state = if is_answered { EpochState::Settled } else { EpochState::Dead };
    }
}

impl QuotaEngine {
    /// Returns whether `Event::Reconcile` may have a command to send, even if the account's replicated state has not
    /// changed.
    pub(super) fn needs_reconcile(&self) -> bool {
        self.outbox.epoch_state == EpochState::Dead || (self.is_answer_stale() && !self.outbox.answer_pending)
    }

    fn is_answer_stale(&self) -> bool {
        self.has_waiters && self.outbox.answer_covers != Some(self.unsettled.changes())
    }

    /// Sends the unreported usage changes to the Raft log, if there are any.
    ///
    /// It sends nothing if this node is about to answer a request to return unspent quota, because that answer includes
    /// the changes.
    pub(super) fn settle(&mut self, applied: LogIndex, out: &mut Vec<Action>) {
        if self.is_dirty()
            && !self.outbox.has_in_flight()
            && !self.outbox.answer_pending
            && self.outbox.epoch_state == EpochState::Alive
        {
            out.push(Action::Settle(self.begin_settlement(SettlementPurpose::Settle, applied)));
        }
    }

    pub(super) fn send_pending(&mut self, own: Option<(&Account, &Holder)>, state: &State, out: &mut Vec<Action>) {
        self.outbox.answer_pending = own.is_some_and(|(row, holder)| self.must_answer_recall(row, holder));
        if let Some((row, holder)) = own {
            let message = self.due_scan_message(row, out);
            let next = self.next_settlement(row, holder, message, state);
            out.extend(next.map(|command| Action::Propose(ProposalKind::Settlement, command)));
        }
        if self.outbox.has_in_flight() {
            return;
        }
        let through = self.may_settle_through(state.applied_index());
        let pins_names = !self.is_dirty() && own.is_some_and(|(row, holder)| pins_many_names(row, holder, through));
        if pins_names {
            self.unsettled.touch();
        }
        if self.is_dirty() {
            out.push(Action::SettlementDue { at_once: self.sessions == 0 || pins_names });
        }
    }

    fn next_settlement(
        &mut self,
        row: &Account,
        holder: &Holder,
        message: Option<ScanMessage>,
        state: &State,
    ) -> Option<AccountCommand> {
        let applied = state.applied_index();
        if self.outbox.has_in_flight() {
            None
        } else if row.is_limited() && self.outbox.confirmed.max(holder.confirmed) < row.limited_since {
            Some(self.confirm(row.limited_since, applied))
        } else if let Some(message) = message {
            let body = self.build_scan_message(message, applied);
            Some(if message.is_report { AccountCommand::ScanReport(body) } else { AccountCommand::ScanConfirm(body) })
        } else {
            // A rename in progress may not have seen the claim, so the answer waits for it (protocol rule 10.2).
            let is_claimed = state.loans(row.id).iter().any(|loan| loan.stage == LoanStage::Claimed);
            let may_move_it = is_claimed && self.disturbances.is_moving();
            (self.outbox.answer_pending && !may_move_it && !self.requests.has_in_flight())
                .then(|| self.answer_recall(applied))
        }
    }

    /// Builds the command which confirms that this node has seen the account become limited. From now on the node
    /// spends only quota that the Raft log has reserved for it (protocol rule 4.4).
    fn confirm(&mut self, limited_since: LogIndex, applied: LogIndex) -> AccountCommand {
        let held = self.reserved.adopt_ungranted();
        let settlement = self.begin_settlement(SettlementPurpose::Confirm { limited_since, held }, applied);
        AccountCommand::Confirm(ConfirmLimited { settlement, limited_since, held })
    }

    fn must_answer_recall(&self, row: &Account, holder: &Holder) -> bool {
        let wanted = if self.has_waiters { row.recall.max(holder.last_grant) } else { row.recall };
        let logged = holder.answer.as_ref().map_or(holder.since, |answer| answer.begun);
        let sent = match self.outbox.in_flight {
            Some(InFlightSettlement { purpose: SettlementPurpose::Answer { begun }, .. }) => begun,
            _ => self.outbox.answered,
        };
        sent.max(logged) < wanted || self.is_answer_stale()
    }

    /// Builds the answer to a recall, which is the cluster's request to return unspent quota. The answer returns that
    /// quota and lists the unfinished uploads (protocol rule 5.1).
    fn answer_recall(&mut self, begun: LogIndex) -> AccountCommand {
        self.unsettled.give_back(self.reserved.drain_pools());
        let settlement = self.begin_settlement(SettlementPurpose::Answer { begun }, begun);
        (self.outbox.answer_pending, self.outbox.answer_covers) = (false, Some(self.unsettled.changes()));
        AccountCommand::Answer(RecallAnswer { settlement, begun, uploads: self.reserved.open_uploads(self.key.node) })
    }

    /// Returns the message that a running usage scan needs from this node now, if any.
    ///
    /// A scan walks the directories only after this node has confirmed the scan's start. The node delays that
    /// confirmation for a limited time, so that older in-place writes can end. A write that takes longer is reported as
    /// having disturbed the scan.
    fn due_scan_message(&mut self, row: &Account, out: &mut Vec<Action>) -> Option<ScanMessage> {
        let scan = row.scan.as_ref()?;
        let live = scan.live.as_ref().filter(|live| live.awaited.contains(&(self.key.node, self.key.epoch)))?;
        let message = ScanMessage { begun: scan.begun, is_report: live.walked.is_some() };
        if !message.is_report && self.disturbances.scan < message.begun {
            self.disturbances.begin_scan(message.begun);
            out.extend(self.disturbances.has_earlier_writes().then_some(Action::AwaitWrites(message.begun)));
        }
        let waits =
            !message.is_report && self.disturbances.has_earlier_writes() && self.outbox.writes_awaited < message.begun;
        (!waits && self.outbox.last_scan_message < Some(message)).then_some(message)
    }

    pub(super) fn writes_awaited(&mut self, scan: LogIndex, out: &mut Vec<Action>) {
        self.outbox.writes_awaited = self.outbox.writes_awaited.max(scan);
        out.push(Action::Reconcile);
    }

    /// Builds this node's message to a usage scan, before or after the scan's directory walk. The message after the
    /// walk also flags operations in progress, whose files the walk may have missed.
    pub(super) fn build_scan_message(&mut self, message: ScanMessage, applied: LogIndex) -> ScanSettlement {
        if message.is_report {
            self.reserved.mark_maybe_scanned();
        } else {
            self.disturbances.forget_moves();
        }
        ScanSettlement {
            begun: message.begun,
            settlement: self.begin_settlement(SettlementPurpose::Scan(message), applied),
        }
    }

    fn may_settle_through(&self, applied: LogIndex) -> LogIndex {
        self.captures.oldest().map_or(applied, |oldest| oldest.min(applied))
    }

    fn begin_settlement(&mut self, purpose: SettlementPurpose, applied: LogIndex) -> AccountSettlement {
        if self.sessions == 0 {
            self.unsettled.give_back(self.reserved.drain_pools());
        }
        let (mut settlement, changes) = self.unsettled.take_settlement(self.key, self.may_settle_through(applied));
        let is_report = matches!(purpose, SettlementPurpose::Scan(ScanMessage { is_report: true, .. }));
        let hides_something = self.disturbances.is_in_progress() || self.captures.has_nameless();
        settlement.disturbed = self.disturbances.take() || (is_report && hides_something);
        self.outbox.in_flight = Some(InFlightSettlement { settlement: settlement.clone(), changes, purpose });
        settlement
    }

    pub(super) fn on_settlement_reply(&mut self, is_accepted: bool) {
        let Some(in_flight) = self.outbox.in_flight.take() else { return };
        if !is_accepted {
            return self.restore_settlement(in_flight);
        }
        self.unsettled.delivered(in_flight.changes);
        match in_flight.purpose {
            SettlementPurpose::Settle => {}
            SettlementPurpose::Confirm { limited_since, .. } => self.outbox.confirmed = limited_since,
            SettlementPurpose::Answer { begun } => self.outbox.answered = begun,
            SettlementPurpose::Scan(message) => self.outbox.last_scan_message = Some(message),
        }
    }

    fn restore_settlement(&mut self, in_flight: InFlightSettlement) {
        self.disturbances.shrunk |= in_flight.settlement.disturbed;
        self.unsettled.restore(in_flight.settlement);
        // The log did not count this room as granted, so it must not be settled as granted.
        if let SettlementPurpose::Confirm { mut held, .. } = in_flight.purpose {
            self.reserved.disown_held(&mut held);
            self.unsettled.disown(&mut held);
            self.reserved.disown_unspent(&mut held);
        }
    }

    /// Sends the final usage update after this node has lost its lease, once all work begun under that lease has ended
    /// (protocol rule 7.1).
    pub(super) fn settle_dead(&mut self, row: Option<&Account>, out: &mut Vec<Action>) {
        let is_open = |row| self.key.holder_in(row).is_some_and(|holder| !holder.settled) || self.is_dirty();
        self.outbox.epoch_state = match self.outbox.epoch_state {
            EpochState::Settling | EpochState::Settled => return,
            _ if self.is_in_use() => EpochState::Dead,
            _ if !row.is_some_and(is_open) => EpochState::Settled,
            _ => {
                out.push(Action::Propose(
                    ProposalKind::FinalSettlement,
                    AccountCommand::SettleDead(self.unsettled.final_settlement(self.key)),
                ));
                EpochState::Settling
            }
        };
    }
}

/// Returns whether this node should report its progress up to log index `through`, so that the account can forget
/// removed files. The account remembers them to avoid freeing their quota twice.
///
/// A report is due if it covers at least [`MAX_PINNED_NAMES`] more files. Files recorded after `through` do not count.
/// A running removal still needs their records, so counting them would trigger reports endlessly.
fn pins_many_names(row: &Account, holder: &Holder, through: LogIndex) -> bool {
    let passed = row.credited.values().filter(|index| (holder.settled_through + 1..=through).contains(index));
    row.credited.len() >= MAX_PINNED_NAMES && passed.count() >= MAX_PINNED_NAMES
}
