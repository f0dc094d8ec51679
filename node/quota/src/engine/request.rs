//! Charges uploads, and requests more quota through the Raft log when the node's reserved quota does not suffice
//! (protocol rules 4.2 and 5).

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use flotilla_model::command::{AccountCommand, Grant, WaiterUpdate};
use flotilla_model::reply::{AccountOutput, AccountRefusal};
use flotilla_model::{
    Account, Amount, CommandOutput, Limits, LogIndex, Refusal, Reply, Shortage, State, WaiterId, WaiterState,
};

use super::QuotaEngine;
use crate::event::{Action, ChargeAmount, ProposalKind, QuotaError, Spender};

/// The state of this engine's requests for more quota, whether queued, sent or decided.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct GrantRequests {
    /// The quota requests that have not been sent yet, each as (upload, amount, user).
    queue: VecDeque<(u64, ChargeAmount, Spender)>,
    /// The [`Grant`] command in flight.
    in_flight: Option<InFlightGrant>,
    /// The requests that were sent and are still undecided, by upload.
    open: BTreeMap<u64, OpenRequest>,
    /// The uploads whose current request must fail instead of waiting.
    no_wait: BTreeSet<u64>,
    /// The number and reason of each refused request, by upload. The replicated state keeps a refusal until the upload
    /// has returned its quota.
    refused: BTreeMap<u64, (u64, Shortage)>,
    /// The command numbers of the quota requests whose grant or refusal this engine has handled. A number is kept until
    /// the replicated state no longer lists its request.
    handled: BTreeSet<u64>,
    /// The number of ended node leases that the account still listed as holding quota, at the last check.
    dead_holders: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum InFlightGrant {
    Need { upload: u64, number: u64 },
    Prefetch(Limits),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct OpenRequest {
    /// The number of the request's [`Grant`] command. Numbers start at 1, and 0 means not assigned yet.
    number: u64,
    need: Amount,
    /// The part of the wanted quota that this node already had, set aside so that no other upload takes it meanwhile.
    /// No write may use it yet, because it is freed at once if the request is refused.
    set_aside: Amount,
    /// The flags `(time_over, buffer_full)` of `Event::WaitExpired` that were sent to the Raft log for this request.
    /// `None` until the replicated state has queued the request to wait for quota.
    wait_flags: Option<(bool, bool)>,
}

impl GrantRequests {
    pub fn has_in_flight(&self) -> bool {
        self.in_flight.is_some()
    }

    pub fn is_waiting(&self, upload: u64) -> bool {
        self.open.get(&upload).is_some_and(|request| request.wait_flags.is_some())
    }

    pub fn set_no_wait(&mut self, upload: u64) {
        self.no_wait.insert(upload);
    }

    pub fn was_refused(&self, upload: u64) -> bool {
        self.refused.contains_key(&upload)
    }

    pub fn forget_refusal(&mut self, upload: u64) -> Option<u64> {
        self.refused.remove(&upload).map(|(request, _)| request)
    }

    pub fn set_number(&mut self, given: u64) {
        if let Some(InFlightGrant::Need { upload, number }) = &mut self.in_flight {
            *number = given;
            self.open.entry(*upload).and_modify(|request| request.number = given);
        }
    }
}

impl QuotaEngine {
    pub(super) fn try_charge(
        &mut self,
        upload: u64,
        want: ChargeAmount,
        limits: Option<Limits>,
        out: &mut Vec<Action>,
    ) {
        if self.charge(upload, want, limits) {
            out.push(Action::Charged);
            out.extend(limits.filter(|limits| self.may_prefetch(*limits)).map(Action::RunsLow));
        }
    }

    /// Charges all of `want` locally and returns `true`, or charges nothing.
    fn charge(&mut self, upload: u64, want: ChargeAmount, limits: Option<Limits>) -> bool {
        // The log relies on the amount that the open request reported as held, so that amount must not grow.
        if let Some(request) = self.requests.open.get(&upload) {
            return want.beyond(self.reserved.held(upload) - request.set_aside).is_zero();
        }
        let more = want.beyond(self.reserved.held(upload));
        match limits {
            None => self.reserved.give(upload, None, more),
            Some(limits) if more.fits(self.reserved.spendable(limits)) => _ = self.reserved.spend(upload, limits, more),
            Some(_) => return false,
        }
        true
    }

    pub(super) fn request(
        &mut self,
        upload: u64,
        want: ChargeAmount,
        spender: &Spender,
        state: &State,
        out: &mut Vec<Action>,
    ) {
        if let Some((_, shortage)) = self.requests.refused.get(&upload) {
            return out.push(Action::Decided { upload, outcome: Err(QuotaError::Exceeded(shortage.to_string())) });
        }
        self.requests.no_wait.remove(&upload);
        self.requests.queue.push_back((upload, want, spender.clone()));
        self.send_next_request(state, out);
    }

    /// Returns whether a request for more quota may be sent now.
    ///
    /// If the cluster has asked this node to return unspent quota, the answer goes first. That answer must account for
    /// all granted quota, so it can only be sent while no request is in flight.
    fn may_send_grant(&self) -> bool {
        !self.requests.has_in_flight() && !self.outbox.is_about_to_answer()
    }

    pub(super) fn send_next_request(&mut self, state: &State, out: &mut Vec<Action>) {
        while self.may_send_grant() {
            let Some((upload, want, spender)) = self.requests.queue.pop_front() else { return };
            let limits = spender.limits(state, self.key.account);
            match (self.charge(upload, want, limits), limits) {
                (true, _) => out.push(Action::Decided { upload, outcome: Ok(()) }),
                (false, limits) => out.push(self.send_request(upload, want, spender, limits.unwrap_or(Limits::NONE))),
            }
        }
    }

    pub(super) fn send_request(&mut self, upload: u64, want: ChargeAmount, spender: Spender, limits: Limits) -> Action {
        let want = want.beyond(self.reserved.held(upload));
        let set_aside = self.reserved.spend(upload, limits, want);
        let (need, holds, order) =
            (want - set_aside, self.reserved.held(upload), self.reserved.order(upload, self.key.node));
        self.requests.open.insert(upload, OpenRequest { number: 0, need, set_aside, wait_flags: None });
        self.requests.in_flight = Some(InFlightGrant::Need { upload, number: 0 });
        let grant = Grant { need, holds, order, ..self.prefetch_command(spender, limits, want) };
        Action::Propose(ProposalKind::Grant, AccountCommand::Grant(grant))
    }

    fn prefetch_command(&self, Spender { username, incarnation }: Spender, limits: Limits, want: Amount) -> Grant {
        let (account, ahead) = (self.key.account, self.reserved.prefetch_amount(limits, want));
        Grant { account, username, incarnation, need: Amount::ZERO, ahead, holds: Amount::ZERO, order: None }
    }

    fn may_prefetch(&self, limits: Limits) -> bool {
        let is_free = self.may_send_grant() && self.requests.queue.is_empty();
        is_free && !self.has_waiters && self.sessions > 0 && self.reserved.runs_low(limits)
    }

    pub(super) fn prefetch(&mut self, spender: &Spender, limits: Limits, out: &mut Vec<Action>) {
        if self.may_prefetch(limits) {
            self.requests.in_flight = Some(InFlightGrant::Prefetch(limits));
            let grant = self.prefetch_command(spender.clone(), limits, Amount::ZERO);
            out.push(Action::Propose(ProposalKind::Grant, AccountCommand::Grant(grant)));
        }
    }

    pub(super) fn on_grant_reply(&mut self, reply: Option<&Reply>, out: &mut Vec<Action>) {
        let Some(sent) = self.requests.in_flight.take() else { return };
        let requester = if let InFlightGrant::Need { upload, .. } = sent { Some(upload) } else { None };
        match (reply, sent) {
            (Some(Ok(CommandOutput::Account(AccountOutput::Granted { index, limits, amount }))), _) => {
                self.deliver(requester, (*limits, *index), *amount, out);
            }
            (Some(Ok(_)), InFlightGrant::Need { upload, number }) => self.on_waiting(upload, number, out),
            (Some(Err(refusal)), InFlightGrant::Need { upload, .. }) => {
                self.refuse(upload, to_quota_error(refusal), out)
            }
            (None, InFlightGrant::Need { upload, .. }) => self.refuse(upload, QuotaError::Stopped, out),
            (_, InFlightGrant::Prefetch(_)) => {}
        }
        if let InFlightGrant::Prefetch(limits) = sent {
            self.reserved.end_prefetch(limits);
        }
    }

    fn on_waiting(&mut self, upload: u64, number: u64, out: &mut Vec<Action>) {
        self.has_waiters = true;
        if self.requests.no_wait.contains(&upload) {
            self.refuse(upload, QuotaError::Exceeded("no room is free now".into()), out);
        }
        match self.requests.open.get_mut(&upload) {
            Some(request) => request.wait_flags = Some((false, false)),
            None if self.requests.handled.contains(&number) => {}
            None => out.push(send_notice(WaiterUpdate { gone: true, ..self.wait_over(number) })),
        }
    }

    /// Distributes newly granted quota. The requesting upload gets the amount it asked for, if it is still waiting. The
    /// rest is kept for later charges.
    fn deliver(
        &mut self,
        requester: Option<u64>,
        grant: (Limits, LogIndex),
        mut amount: Amount,
        out: &mut Vec<Action>,
    ) {
        if let Some((upload, request)) = requester.and_then(|upload| self.requests.open.remove_entry(&upload)) {
            amount -= request.need;
            self.reserved.give(upload, Some(grant), request.need);
            out.push(Action::Decided { upload, outcome: Ok(()) });
        }
        self.reserved.fill(grant.0, amount, grant.1);
    }

    fn refuse(&mut self, upload: u64, why: QuotaError, out: &mut Vec<Action>) {
        if let Some(request) = self.requests.open.remove(&upload) {
            self.free(upload, request.set_aside);
            out.push(Action::Decided { upload, outcome: Err(why) });
        }
    }

    /// Handles those of this engine's waiting quota requests that the replicated account now shows as granted or
    /// refused.
    pub(super) fn take_outcomes(&mut self, row: &Account, out: &mut Vec<Action>) {
        let (node, epoch) = (self.key.node, self.key.epoch);
        let id = |number| WaiterId { node, epoch, number };
        self.requests.handled.retain(|request| row.waiters.contains_key(&id(*request)));
        for (&WaiterId { number, .. }, waiter) in row.waiters.range(id(0)..=id(u64::MAX)) {
            if waiter.state == WaiterState::Waiting || !self.requests.handled.insert(number) {
                continue;
            }
            let requester =
                self.requests.open.iter().find(|(_, request)| request.number == number).map(|(upload, _)| *upload);
            match (&waiter.state, requester) {
                (WaiterState::Granted { index, limits }, _) => {
                    self.deliver(requester, (*limits, *index), waiter.need, out);
                    self.unsettled.acknowledge(number);
                }
                (WaiterState::Refused(shortage), Some(upload)) => {
                    self.requests.refused.insert(upload, (number, shortage.clone()));
                    self.fail(upload);
                    self.refuse(upload, QuotaError::Exceeded(shortage.to_string()), out);
                }
                _ => self.unsettled.acknowledge(number),
            }
        }
    }

    /// Makes the state machine reconsider the waiting quota requests when `dead_holders` changes. That is the number of
    /// ended node leases that still hold quota of the account.
    ///
    /// The end of a lease does not trigger this by itself, because it modifies no account.
    pub(super) fn recheck_waiters(&mut self, dead_holders: usize, out: &mut Vec<Action>) {
        let has_changed = std::mem::replace(&mut self.requests.dead_holders, dead_holders) != dead_holders;
        out.extend(
            self.requests
                .open
                .values()
                .next()
                .filter(|_| has_changed)
                .map(|request| send_notice(self.wait_over(request.number))),
        );
    }

    pub(super) fn on_wait_expired(&mut self, upload: u64, time_over: bool, buffer_full: bool, out: &mut Vec<Action>) {
        let Some(OpenRequest { number, wait_flags: Some(wait_flags), .. }) = self.requests.open.get_mut(&upload) else {
            return;
        };
        let (number, now) = (*number, (wait_flags.0 || time_over, wait_flags.1 || buffer_full));
        if std::mem::replace(wait_flags, now) != now {
            out.push(send_notice(WaiterUpdate { time_over, buffer_full, ..self.wait_over(number) }));
        }
    }

    pub(super) fn withdraw(&mut self, upload: u64, out: &mut Vec<Action>) {
        self.requests.no_wait.remove(&upload);
        self.requests.queue.retain(|(queued, ..)| *queued != upload);
        if let Some(request) = self.requests.open.remove(&upload) {
            self.free(upload, request.set_aside);
            out.extend(
                request.wait_flags.map(|_| send_notice(WaiterUpdate { gone: true, ..self.wait_over(request.number) })),
            );
        }
    }

    /// Fails all queued and undecided quota requests. The cluster will never decide them, because this node's lease has
    /// ended.
    pub(super) fn stop_requests(&mut self, out: &mut Vec<Action>) {
        out.extend(
            self.requests
                .queue
                .drain(..)
                .map(|(upload, ..)| Action::Decided { upload, outcome: Err(QuotaError::Stopped) }),
        );
        while let Some(upload) = self.requests.open.keys().next().copied() {
            self.refuse(upload, QuotaError::Stopped, out);
        }
    }

    fn wait_over(&self, number: u64) -> WaiterUpdate {
        WaiterUpdate { account: self.key.account, number, time_over: false, buffer_full: false, gone: false }
    }
}

fn send_notice(notice: WaiterUpdate) -> Action {
    Action::Propose(ProposalKind::Notice, AccountCommand::WaitOver(notice))
}

fn to_quota_error(refusal: &Refusal) -> QuotaError {
    match refusal {
        Refusal::Account(why @ (AccountRefusal::TooManyWaiting | AccountRefusal::UserGone)) => {
            QuotaError::Exceeded(why.to_string())
        }
        other => QuotaError::Unavailable(other.to_string()),
    }
}
