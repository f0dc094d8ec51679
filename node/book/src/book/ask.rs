//! Charges uploads, and asks the log for the room that is not here (`docs/protocol.md` 4.2, 5).

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use flotilla_model::command::{AccountCommand, Grant, WaitOver};
use flotilla_model::reply::{AccountDone, AccountRefusal};
use flotilla_model::{Account, Amount, Done, Limits, LogIndex, Refusal, Reply, Shortage, State, WaiterId, WaiterState};

use super::Book;
use crate::event::{Action, Errand, QuotaRefused, Spender, Want};

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Asks {
    /// Uploads that wait for their turn.
    queue: VecDeque<(u64, Want, Spender)>,
    /// The `Grant` that has no reply yet.
    on_the_way: Option<Sent>,
    /// Undecided asks that were sent, by upload.
    open: BTreeMap<u64, Ask>,
    /// Uploads whose present ask does not wait.
    hurried: BTreeSet<u64>,
    /// Refused asks by upload. The log may forget one once the upload's room is back.
    refused: BTreeMap<u64, (u64, Shortage)>,
    /// Asks whose outcome was taken from the row, until they leave it.
    taken: BTreeSet<u64>,
    /// How many dead holders the row had last.
    deaths: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Sent {
    Need { upload: u64, number: u64 },
    Ahead(Limits),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Ask {
    /// Number of its `Grant`, from 1 on.
    number: u64,
    need: Amount,
    /// What it took from the pots, so that nobody else takes it meanwhile. A refusal frees it at once, so no write may use it.
    found: Amount,
    /// Once it waits in the log: whether the log has heard that its time is over, and that its buffer is full.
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

    /// Charges all or nothing.
    fn charge(&mut self, upload: u64, want: Want, limits: Option<Limits>) -> bool {
        // The log counts on what the ask says that the upload holds, so that must not grow.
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

    /// An answer must overlook no grant, so it needs a moment without one on the way.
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
            (Some(Ok(Done::Account(AccountDone::Granted { index, limits, amount }))), _) => {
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
            None => out.push(word(WaitOver { gone: true, ..self.about(number) })),
        }
    }

    /// An upload that still asks gets its need. The rest goes into the pot.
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

    /// Takes the outcomes of this book's waits from the account's row.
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

    /// The end of an epoch touches no account's row. So apply must be asked to decide about the waiters again.
    pub(super) fn nudge(&mut self, deaths: usize, out: &mut Vec<Action>) {
        let is_news = std::mem::replace(&mut self.asks.deaths, deaths) != deaths;
        out.extend(self.asks.open.values().next().filter(|_| is_news).map(|ask| word(self.about(ask.number))));
    }

    pub(super) fn urge(&mut self, upload: u64, time_over: bool, buffer_full: bool, out: &mut Vec<Action>) {
        let Some(Ask { number, urged: Some(urged), .. }) = self.asks.open.get_mut(&upload) else { return };
        let (number, now) = (*number, (urged.0 || time_over, urged.1 || buffer_full));
        if std::mem::replace(urged, now) != now {
            out.push(word(WaitOver { time_over, buffer_full, ..self.about(number) }));
        }
    }

    pub(super) fn withdraw(&mut self, upload: u64, out: &mut Vec<Action>) {
        self.asks.hurried.remove(&upload);
        self.asks.queue.retain(|(queued, ..)| *queued != upload);
        if let Some(ask) = self.asks.open.remove(&upload) {
            self.free(upload, ask.found);
            out.extend(ask.urged.map(|_| word(WaitOver { gone: true, ..self.about(ask.number) })));
        }
    }

    /// The epoch is over, so the log decides nothing more.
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

    fn about(&self, number: u64) -> WaitOver {
        WaitOver { account: self.key.account, number, time_over: false, buffer_full: false, gone: false }
    }
}

fn word(word: WaitOver) -> Action {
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
