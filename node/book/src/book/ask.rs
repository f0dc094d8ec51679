//! Charges uploads, and requests room from the log when the node's grants do not suffice (protocol rules 4.2 and 5).

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use flotilla_model::command::{AccountCommand, Grant, WaiterUpdate};
use flotilla_model::reply::{AccountOutput, AccountRefusal};
use flotilla_model::{
    Account, Amount, CommandOutput, Limits, LogIndex, Refusal, Reply, Shortage, State, WaiterId, WaiterState,
};

use super::Book;
use crate::event::{Action, Errand, QuotaRefused, Spender, Want};

/// The engine's requests for room, from queued to decided.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Asks {
    /// The requests that have not been sent yet.
    queue: VecDeque<(u64, Want, Spender)>,
    /// The [`Grant`] command in flight.
    on_the_way: Option<Sent>,
    /// The requests that were sent and are still undecided, by upload.
    open: BTreeMap<u64, Ask>,
    /// The uploads whose current request must fail instead of waiting.
    hurried: BTreeSet<u64>,
    /// The number and reason of each refused request, by upload. The log may drop a refusal once the upload has
    /// returned its room.
    refused: BTreeMap<u64, (u64, Shortage)>,
    /// The numbers of the requests whose outcome has been handled. Each stays until it leaves the account's row.
    taken: BTreeSet<u64>,
    /// The number of dead holders that the account had at the last check.
    deaths: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Sent {
    Need { upload: u64, number: u64 },
    Ahead(Limits),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Ask {
    /// The number of the request's [`Grant`] command. Numbers start at 1, and 0 means not assigned yet.
    number: u64,
    need: Amount,
    /// The room that the request took from the local pools, so that no other upload takes it meanwhile. No write may
    /// use it, because a refusal frees it at once.
    found: Amount,
    /// The `time_over` and `buffer_full` flags that were sent to the log. `None` until the request waits in the log.
    urged: Option<(bool, bool)>,
}

impl Asks {
    pub fn is_on_the_way(&self) -> bool {
        self.on_the_way.is_some()
    }

    pub fn is_waiting(&self, upload: u64) -> bool {
        self.open.get(&upload).is_some_and(|ask| ask.urged.is_some())
    }

    pub fn hurry(&mut self, upload: u64) {
        self.hurried.insert(upload);
    }

    pub fn was_refused(&self, upload: u64) -> bool {
        self.refused.contains_key(&upload)
    }

    pub fn forget_refusal(&mut self, upload: u64) -> Option<u64> {
        self.refused.remove(&upload).map(|(ask, _)| ask)
    }

    pub fn numbered(&mut self, given: u64) {
        if let Some(Sent::Need { upload, number }) = &mut self.on_the_way {
            *number = given;
            self.open.entry(*upload).and_modify(|ask| ask.number = given);
        }
    }
}

impl Book {
    pub(super) fn raise(&mut self, upload: u64, want: Want, limits: Option<Limits>, out: &mut Vec<Action>) {
        if self.charge(upload, want, limits) {
            out.push(Action::Charged);
            out.extend(limits.filter(|limits| self.may_ask_ahead(*limits)).map(Action::RunsLow));
        }
    }

    /// Charges all of `want` locally and returns `true`, or charges nothing.
    fn charge(&mut self, upload: u64, want: Want, limits: Option<Limits>) -> bool {
        // The log relies on the amount that the open request reported as held, so that amount must not grow.
        if let Some(ask) = self.asks.open.get(&upload) {
            return want.beyond(self.room.held(upload) - ask.found).is_zero();
        }
        let more = want.beyond(self.room.held(upload));
        match limits {
            None => self.room.give(upload, None, more),
            Some(limits) if more.fits(self.room.spendable(limits)) => _ = self.room.spend(upload, limits, more),
            Some(_) => return false,
        }
        true
    }

    pub(super) fn ask(&mut self, upload: u64, want: Want, spender: &Spender, state: &State, out: &mut Vec<Action>) {
        if let Some((_, shortage)) = self.asks.refused.get(&upload) {
            return out.push(Action::Decided { upload, outcome: Err(QuotaRefused::Exceeded(shortage.to_string())) });
        }
        self.asks.hurried.remove(&upload);
        self.asks.queue.push_back((upload, want, spender.clone()));
        self.send_next_ask(state, out);
    }

    /// Returns whether a [`Grant`] command may be sent now. A pending recall answer goes first, because it must account
    /// for every grant, and so needs a moment with none in flight.
    fn may_send_grant(&self) -> bool {
        !self.asks.is_on_the_way() && !self.post.is_about_to_answer()
    }

    pub(super) fn send_next_ask(&mut self, state: &State, out: &mut Vec<Action>) {
        while self.may_send_grant() {
            let Some((upload, want, spender)) = self.asks.queue.pop_front() else { return };
            let limits = spender.limits(state, self.key.account);
            match (self.charge(upload, want, limits), limits) {
                (true, _) => out.push(Action::Decided { upload, outcome: Ok(()) }),
                (false, limits) => out.push(self.send_ask(upload, want, spender, limits.unwrap_or(Limits::NONE))),
            }
        }
    }

    pub(super) fn send_ask(&mut self, upload: u64, want: Want, spender: Spender, limits: Limits) -> Action {
        let want = want.beyond(self.room.held(upload));
        let found = self.room.spend(upload, limits, want);
        let (need, holds, order) = (want - found, self.room.held(upload), self.room.order(upload, self.key.node));
        self.asks.open.insert(upload, Ask { number: 0, need, found, urged: None });
        self.asks.on_the_way = Some(Sent::Need { upload, number: 0 });
        let grant = Grant { need, holds, order, ..self.grant_ahead(spender, limits, want) };
        Action::Send(Errand::Grant, AccountCommand::Grant(grant))
    }

    fn grant_ahead(&self, Spender { username, incarnation }: Spender, limits: Limits, want: Amount) -> Grant {
        let (account, ahead) = (self.key.account, self.room.ahead(limits, want));
        Grant { account, username, incarnation, need: Amount::ZERO, ahead, holds: Amount::ZERO, order: None }
    }

    fn may_ask_ahead(&self, limits: Limits) -> bool {
        let is_free = self.may_send_grant() && self.asks.queue.is_empty();
        is_free && !self.short && self.members > 0 && self.room.runs_low(limits)
    }

    pub(super) fn ask_ahead(&mut self, spender: &Spender, limits: Limits, out: &mut Vec<Action>) {
        if self.may_ask_ahead(limits) {
            self.asks.on_the_way = Some(Sent::Ahead(limits));
            let grant = self.grant_ahead(spender.clone(), limits, Amount::ZERO);
            out.push(Action::Send(Errand::Grant, AccountCommand::Grant(grant)));
        }
    }

    pub(super) fn grant_heard(&mut self, reply: Option<&Reply>, out: &mut Vec<Action>) {
        let Some(sent) = self.asks.on_the_way.take() else { return };
        let asker = if let Sent::Need { upload, .. } = sent { Some(upload) } else { None };
        match (reply, sent) {
            (Some(Ok(CommandOutput::Account(AccountOutput::Granted { index, limits, amount }))), _) => {
                self.deliver(asker, (*limits, *index), *amount, out);
            }
            (Some(Ok(_)), Sent::Need { upload, number }) => self.waits(upload, number, out),
            (Some(Err(refusal)), Sent::Need { upload, .. }) => self.refuse(upload, why(refusal), out),
            (None, Sent::Need { upload, .. }) => self.refuse(upload, QuotaRefused::Stopped, out),
            (_, Sent::Ahead(_)) => {}
        }
        if let Sent::Ahead(limits) = sent {
            self.room.asked_ahead(limits);
        }
    }

    fn waits(&mut self, upload: u64, number: u64, out: &mut Vec<Action>) {
        self.short = true;
        if self.asks.hurried.contains(&upload) {
            self.refuse(upload, QuotaRefused::Exceeded("no room is free now".into()), out);
        }
        match self.asks.open.get_mut(&upload) {
            Some(ask) => ask.urged = Some((false, false)),
            None if self.asks.taken.contains(&number) => {}
            None => out.push(word(WaiterUpdate { gone: true, ..self.about(number) })),
        }
    }

    /// Distributes a grant. If the upload's request is still open, it gets its need. The rest goes into the pool.
    fn deliver(&mut self, asker: Option<u64>, grant: (Limits, LogIndex), mut amount: Amount, out: &mut Vec<Action>) {
        if let Some((upload, ask)) = asker.and_then(|upload| self.asks.open.remove_entry(&upload)) {
            amount -= ask.need;
            self.room.give(upload, Some(grant), ask.need);
            out.push(Action::Decided { upload, outcome: Ok(()) });
        }
        self.room.fill(grant.0, amount, grant.1);
    }

    fn refuse(&mut self, upload: u64, why: QuotaRefused, out: &mut Vec<Action>) {
        if let Some(ask) = self.asks.open.remove(&upload) {
            self.free(upload, ask.found);
            out.push(Action::Decided { upload, outcome: Err(why) });
        }
    }

    /// Handles this engine's waiting requests that the account's row shows as decided.
    pub(super) fn take_outcomes(&mut self, row: &Account, out: &mut Vec<Action>) {
        let (node, epoch) = (self.key.node, self.key.epoch);
        let id = |number| WaiterId { node, epoch, number };
        self.asks.taken.retain(|ask| row.waiters.contains_key(&id(*ask)));
        for (&WaiterId { number, .. }, waiter) in row.waiters.range(id(0)..=id(u64::MAX)) {
            if waiter.state == WaiterState::Waiting || !self.asks.taken.insert(number) {
                continue;
            }
            let asker = self.asks.open.iter().find(|(_, ask)| ask.number == number).map(|(upload, _)| *upload);
            match (&waiter.state, asker) {
                (WaiterState::Granted { index, limits }, _) => {
                    self.deliver(asker, (*limits, *index), waiter.need, out);
                    self.unsettled.see(number);
                }
                (WaiterState::Refused(shortage), Some(upload)) => {
                    self.asks.refused.insert(upload, (number, shortage.clone()));
                    self.fail(upload);
                    self.refuse(upload, QuotaRefused::Exceeded(shortage.to_string()), out);
                }
                _ => self.unsettled.see(number),
            }
        }
    }

    /// Makes apply reconsider the waiters when the number of dead holders changes. The end of an epoch does not do that
    /// by itself, because it touches no account's row.
    pub(super) fn nudge(&mut self, deaths: usize, out: &mut Vec<Action>) {
        let is_news = std::mem::replace(&mut self.asks.deaths, deaths) != deaths;
        out.extend(self.asks.open.values().next().filter(|_| is_news).map(|ask| word(self.about(ask.number))));
    }

    pub(super) fn urge(&mut self, upload: u64, time_over: bool, buffer_full: bool, out: &mut Vec<Action>) {
        let Some(Ask { number, urged: Some(urged), .. }) = self.asks.open.get_mut(&upload) else { return };
        let (number, now) = (*number, (urged.0 || time_over, urged.1 || buffer_full));
        if std::mem::replace(urged, now) != now {
            out.push(word(WaiterUpdate { time_over, buffer_full, ..self.about(number) }));
        }
    }

    pub(super) fn withdraw(&mut self, upload: u64, out: &mut Vec<Action>) {
        self.asks.hurried.remove(&upload);
        self.asks.queue.retain(|(queued, ..)| *queued != upload);
        if let Some(ask) = self.asks.open.remove(&upload) {
            self.free(upload, ask.found);
            out.extend(ask.urged.map(|_| word(WaiterUpdate { gone: true, ..self.about(ask.number) })));
        }
    }

    /// Refuses all queued and open requests. The log will not decide them, because the epoch has ended.
    pub(super) fn stop_asks(&mut self, out: &mut Vec<Action>) {
        out.extend(
            self.asks
                .queue
                .drain(..)
                .map(|(upload, ..)| Action::Decided { upload, outcome: Err(QuotaRefused::Stopped) }),
        );
        while let Some(upload) = self.asks.open.keys().next().copied() {
            self.refuse(upload, QuotaRefused::Stopped, out);
        }
    }

    fn about(&self, number: u64) -> WaiterUpdate {
        WaiterUpdate { account: self.key.account, number, time_over: false, buffer_full: false, gone: false }
    }
}

fn word(word: WaiterUpdate) -> Action {
    Action::Send(Errand::Word, AccountCommand::WaitOver(word))
}

fn why(refusal: &Refusal) -> QuotaRefused {
    match refusal {
        Refusal::Account(why @ (AccountRefusal::TooManyWaiting | AccountRefusal::UserGone)) => {
            QuotaRefused::Exceeded(why.to_string())
        }
        other => QuotaRefused::Unavailable(other.to_string()),
    }
}
