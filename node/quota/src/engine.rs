//! The quota engine's state and its event dispatch.

mod outbox;
mod queries;
mod request;
#[cfg(test)]
mod tests;

use flotilla_model::{Account, Amount, Epoch, LogIndex, NodeId, State};

use crate::captures::Captures;
use crate::disturbances::ScanDisturbances;
use crate::event::{Action, Event, ProposalKind};
use crate::key::EngineKey;
use crate::reserved::ReservedQuota;
use crate::unsettled::UnsettledUsage;
use outbox::Outbox;
use request::GrantRequests;

/// Charges one account's uploads on this node against the quota that the Raft log has reserved for the node. An engine
/// serves one epoch, which is one lifetime of the node's lease.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct QuotaEngine {
    key: EngineKey,
    /// The number of this node's sessions that use the account.
    sessions: u32,
    /// Whether an upload on any node is waiting for quota. If so, this node returns freed quota to the cluster, and
    /// requests none in advance.
    has_waiters: bool,
    reserved: ReservedQuota,
    requests: GrantRequests,
    captures: Captures,
    disturbances: ScanDisturbances,
    unsettled: UnsettledUsage,
    outbox: Outbox,
}

impl QuotaEngine {
    /// Creates an engine with no sessions, from the account's record of the quota reserved for `node` in `epoch`.
    /// Returns `None` if the account has no such record.
    pub fn open(row: &Account, node: NodeId, epoch: Epoch) -> Option<Self> {
        let holder = row.holders.get(&(node, epoch))?;
        Some(QuotaEngine::new(EngineKey { account: row.id, node, epoch, since: holder.since }, holder.settled_total))
    }

    fn new(key: EngineKey, settled: Amount) -> Self {
        let (reserved, requests, captures, disturbances, outbox) = Default::default();
        let unsettled = UnsettledUsage::with_total(settled);
        QuotaEngine {
            key,
            sessions: 0,
            has_waiters: false,
            reserved,
            requests,
            captures,
            disturbances,
            unsettled,
            outbox,
        }
    }

    /// Handles an event and returns the actions that the caller must carry out. This is the only way to change the
    /// engine's state.
    pub fn on(&mut self, event: Event<'_>) -> Vec<Action> {
        let (mut out, changes) = (Vec::new(), self.unsettled.changes());
        self.dispatch(event, &mut out);
        if self.unsettled.changes() != changes {
            out.push(Action::SettlementDue { at_once: false });
        }
        if !matches!(event, Event::Reconcile(_)) && self.needs_reconcile() {
            out.push(Action::Reconcile);
        }
        out
    }

    fn dispatch(&mut self, event: Event<'_>, out: &mut Vec<Action>) {
        match event {
            Event::Enter => self.sessions += 1,
            Event::Leave => self.leave(out),
            Event::FirstGrant(first, index) => self.reserved.fill(first.limits, first.amount, index),
            Event::Begin(upload) => self.reserved.begin(upload),
            Event::TryCharge { upload, want, limits } => self.try_charge(upload, want, limits, out),
            Event::Request { upload, want, spender, state } => self.request(upload, want, spender, state, out),
            Event::Prefetch { spender, limits } => self.prefetch(spender, limits, out),
            Event::NoWait(upload) => self.requests.set_no_wait(upload),
            Event::Lent { upload, limits, amount, index } => {
                self.reserved.give(upload, Some((limits, index)), amount);
                self.reserved.note_loan(upload);
                self.outbox.invalidate_answer();
            }
            Event::WaitExpired { upload, time_over, buffer_full } => {
                self.on_wait_expired(upload, time_over, buffer_full, out)
            }
            Event::Withdraw(upload) => self.withdraw(upload, out),
            Event::ReduceCharge { upload, total } => {
                self.free(upload, (self.reserved.held(upload) - total).at_least_zero())
            }
            Event::Fail(upload) => self.fail(upload),
            Event::Publish(upload) => self.publish(upload),
            Event::End(upload) => self.end(upload, out),
            Event::Capture { token, applied } => self.captures.begin(token, applied),
            Event::Unlink(token) => self.captures.unlink(token),
            Event::Credit(item) => self.unsettled.credit(item),
            Event::HoldCredit { token, item } => self.unsettled.mark_if(!self.captures.hold(token, item)),
            Event::ReleaseCredit { token, charged, known_at } => self.release(token, charged, known_at),
            Event::EndCapture(token) => self.captures.end(token),
            Event::Mark => self.unsettled.mark_if(true),
            Event::BeginMove => self.disturbances.begin_move(),
            Event::EndMove { shrinks, state } => self.end_move(shrinks, state, out),
            Event::BeginWrite => _ = self.disturbances.begin_write(),
            Event::EndWrite(scan) => self.end_write(scan, out),
            Event::WritesAwaited(scan) => self.writes_awaited(scan, out),
            Event::Reconcile(state) => self.reconcile(state, out),
            Event::Settle(applied) => self.settle(applied, out),
            Event::Numbered(number) => self.requests.set_number(number),
            Event::Replied(kind, reply) => {
                match kind {
                    ProposalKind::Grant => self.on_grant_reply(reply, out),
                    ProposalKind::Settlement => self.on_settlement_reply(reply.is_some_and(Result::is_ok)),
                    ProposalKind::FinalSettlement => self.outbox.on_final_reply(reply.is_some()),
                    ProposalKind::Notice => {}
                }
                out.push(Action::Reconcile);
            }
        }
    }

    fn reconcile(&mut self, state: &State, out: &mut Vec<Action>) {
        // This state is older than the holder row, and may not contain its epoch either.
        if state.applied_index() < self.key.since {
            return;
        }
        let row = state.account(self.key.account).map(AsRef::as_ref);
        if !state.epoch_alive(self.key.node, self.key.epoch) {
            self.stop_requests(out);
            return self.settle_dead(row, out);
        }
        let own = row.and_then(|row| Some((row, self.key.holder_in(row)?)));
        if let Some((row, _)) = own {
            self.has_waiters = row.has_waiting();
            self.take_outcomes(row, out);
            self.unsettled.mark_if(self.captures.review(row, state.applied_index()));
            self.recheck_waiters(state.dead_holders(row).count(), out);
        }
        self.send_pending(own, state, out);
        self.send_next_request(state, out);
    }

    fn leave(&mut self, out: &mut Vec<Action>) {
        self.sessions -= 1;
        out.extend([Action::SettlementDue { at_once: true }, Action::Reconcile]);
    }

    fn publish(&mut self, upload: u64) {
        let (parts, maybe_scanned) = self.reserved.publish(upload);
        self.unsettled.store(parts);
        self.unsettled.mark_if(maybe_scanned);
    }

    fn fail(&mut self, upload: u64) {
        self.reserved.mark_failed(upload);
        self.outbox.invalidate_answer();
    }

    fn free(&mut self, upload: u64, amount: Amount) {
        if amount.is_zero() {
            return;
        }
        let granted = self.reserved.take_back(upload, amount).into_iter().filter_map(|(tag, part)| Some((tag?, part)));
        if self.has_waiters || self.requests.was_refused(upload) || self.reserved.borrows(upload) {
            self.unsettled.give_back(granted);
        } else {
            granted.for_each(|(limits, part)| self.reserved.put_back(limits, part));
        }
        self.outbox.invalidate_answer();
    }

    fn end(&mut self, upload: u64, out: &mut Vec<Action>) {
        self.withdraw(upload, out);
        self.free(upload, self.reserved.held(upload));
        self.reserved.end(upload);
        if let Some(request) = self.requests.forget_refusal(upload) {
            self.unsettled.acknowledge(request);
        }
        if self.sessions == 0 {
            out.push(Action::Reconcile);
        }
    }

    fn release(&mut self, token: u64, charged: u64, known_at: LogIndex) {
        let charged = if known_at < self.disturbances.scan { 0 } else { charged };
        if let Some(item) = self.captures.release(token, charged) {
            self.unsettled.credit(item);
        }
    }

    /// Records the end of a rename or truncation.
    ///
    /// A rename triggers a usage update to the Raft log only while a usage scan is running. Otherwise it can wait for
    /// the next update, because no scan walks the directories before this node has learned of it.
    fn end_move(&mut self, shrinks: bool, state: &State, out: &mut Vec<Action>) {
        self.disturbances.end_move(shrinks);
        out.extend(self.outbox.is_about_to_answer().then_some(Action::Reconcile));
        let scan = state.account(self.key.account).and_then(|row| row.scan.as_ref());
        self.unsettled.mark_if(shrinks);
        if !shrinks && scan.is_some_and(|scan| scan.live.is_some()) {
            self.unsettled.touch();
        }
    }

    fn end_write(&mut self, scan: LogIndex, out: &mut Vec<Action>) {
        if self.disturbances.end_write(scan) {
            self.unsettled.touch();
            out.push(Action::Reconcile);
        }
    }
}
