//! The quota engine's state and its event dispatch.

mod ask;
mod post;
mod queries;
#[cfg(test)]
mod tests;

use flotilla_model::{Account, Amount, Epoch, LogIndex, NodeId, State};

use crate::captures::Captures;
use crate::event::{Action, Errand, Event};
use crate::key::BookKey;
use crate::room::Room;
use crate::unseen::Unseen;
use crate::unsettled::Unsettled;
use ask::Asks;
use post::Post;

/// The quota engine of one account, on one node, for one epoch.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Book {
    key: BookKey,
    /// The number of this node's sessions that use the account.
    members: u32,
    /// Whether an upload on any node waits for room. If so, freed room returns to the log, and none is prefetched.
    short: bool,
    room: Room,
    asks: Asks,
    captures: Captures,
    unseen: Unseen,
    unsettled: Unsettled,
    post: Post,
}

impl Book {
    /// Creates the engine for an epoch's holder row, with no sessions. Returns `None` if the account has no such row.
    pub fn open(row: &Account, node: NodeId, epoch: Epoch) -> Option<Self> {
        let holder = row.holders.get(&(node, epoch))?;
        Some(Book::new(BookKey { account: row.id, node, epoch, since: holder.since }, holder.settled_total))
    }

    fn new(key: BookKey, settled: Amount) -> Self {
        let (room, asks, captures, unseen, post) = Default::default();
        let unsettled = Unsettled::behind(settled);
        Book { key, members: 0, short: false, room, asks, captures, unseen, unsettled, post }
    }

    /// Handles an event and returns the actions for the driver. This is the only way to change the engine's state.
    pub fn on(&mut self, event: Event<'_>) -> Vec<Action> {
        let (mut out, changes) = (Vec::new(), self.unsettled.changes());
        self.take(event, &mut out);
        if self.unsettled.changes() != changes {
            out.push(Action::Due { at_once: false });
        }
        if !matches!(event, Event::Look(_)) && self.has_news() {
            out.push(Action::Look);
        }
        out
    }

    fn take(&mut self, event: Event<'_>, out: &mut Vec<Action>) {
        match event {
            Event::Enter => self.members += 1,
            Event::Leave => self.leave(out),
            Event::FirstGrant(first, index) => self.room.fill(first.limits, first.amount, index),
            Event::Begin(upload) => self.room.begin(upload),
            Event::Raise { upload, want, limits } => self.raise(upload, want, limits, out),
            Event::Ask { upload, want, spender, state } => self.ask(upload, want, spender, state, out),
            Event::AskAhead { spender, limits } => self.ask_ahead(spender, limits, out),
            Event::Hurry(upload) => self.asks.hurry(upload),
            Event::Lent { upload, limits, amount, index } => {
                self.room.give(upload, Some((limits, index)), amount);
                self.room.note_loan(upload);
                self.post.outdate_answer();
            }
            Event::Impatient { upload, time_over, buffer_full } => self.urge(upload, time_over, buffer_full, out),
            Event::Withdraw(upload) => self.withdraw(upload, out),
            Event::Lower { upload, total } => self.free(upload, (self.room.held(upload) - total).at_least_zero()),
            Event::Fail(upload) => self.fail(upload),
            Event::Publish(upload) => self.publish(upload),
            Event::End(upload) => self.end(upload, out),
            Event::Capture { token, applied } => self.captures.begin(token, applied),
            Event::Unlink(token) => self.captures.unlink(token),
            Event::Credit(item) => self.unsettled.credit(item),
            Event::Hold { token, item } => self.unsettled.mark_if(!self.captures.hold(token, item)),
            Event::Release { token, charged, known_at } => self.release(token, charged, known_at),
            Event::EndCapture(token) => self.captures.end(token),
            Event::Mark => self.unsettled.mark_if(true),
            Event::BeginMove => self.unseen.begin_move(),
            Event::EndMove { shrinks, state } => self.end_move(shrinks, state, out),
            Event::BeginWrite => _ = self.unseen.begin_write(),
            Event::EndWrite(scan) => self.end_write(scan, out),
            Event::WritesAwaited(scan) => self.writes_awaited(scan, out),
            Event::Look(state) => self.look(state, out),
            Event::Settle(applied) => self.settle(applied, out),
            Event::Numbered(number) => self.asks.numbered(number),
            Event::Heard(errand, reply) => {
                match errand {
                    Errand::Grant => self.grant_heard(reply, out),
                    Errand::Parcel => self.parcel_heard(reply.is_some_and(Result::is_ok)),
                    Errand::Last => self.post.last_heard(reply.is_some()),
                    Errand::Word => {}
                }
                out.push(Action::Look);
            }
        }
    }

    fn look(&mut self, state: &State, out: &mut Vec<Action>) {
        // This state is older than the holder row, and may not contain its epoch either.
        if state.applied_index() < self.key.since {
            return;
        }
        let row = state.account(self.key.account).map(AsRef::as_ref);
        if !state.epoch_alive(self.key.node, self.key.epoch) {
            self.stop_asks(out);
            return self.settle_dead(row, out);
        }
        let own = row.and_then(|row| Some((row, self.key.holder_in(row)?)));
        if let Some((row, _)) = own {
            self.short = row.has_waiting();
            self.take_outcomes(row, out);
            self.unsettled.mark_if(self.captures.review(row, state.applied_index()));
            self.nudge(state.dead_holders(row).count(), out);
        }
        self.send_what_is_owed(own, state, out);
        self.send_next_ask(state, out);
    }

    fn leave(&mut self, out: &mut Vec<Action>) {
        self.members -= 1;
        out.extend([Action::Due { at_once: true }, Action::Look]);
    }

    fn publish(&mut self, upload: u64) {
        let (parts, doubtful) = self.room.publish(upload);
        self.unsettled.store(parts);
        self.unsettled.mark_if(doubtful);
    }

    fn fail(&mut self, upload: u64) {
        self.room.expect_back(upload);
        self.post.outdate_answer();
    }

    fn free(&mut self, upload: u64, amount: Amount) {
        if amount.is_zero() {
            return;
        }
        let granted = self.room.take_back(upload, amount).into_iter().filter_map(|(tag, part)| Some((tag?, part)));
        if self.short || self.asks.was_refused(upload) || self.room.borrows(upload) {
            self.unsettled.give_back(granted);
        } else {
            granted.for_each(|(limits, part)| self.room.put_back(limits, part));
        }
        self.post.outdate_answer();
    }

    fn end(&mut self, upload: u64, out: &mut Vec<Action>) {
        self.withdraw(upload, out);
        self.free(upload, self.room.held(upload));
        self.room.end(upload);
        if let Some(ask) = self.asks.forget_refusal(upload) {
            self.unsettled.see(ask);
        }
        if self.members == 0 {
            out.push(Action::Look);
        }
    }

    fn release(&mut self, token: u64, charged: u64, known_at: LogIndex) {
        let charged = if known_at < self.unseen.scan { 0 } else { charged };
        if let Some(item) = self.captures.release(token, charged) {
            self.unsettled.credit(item);
        }
    }

    /// Ends a rename or shrink. A rename makes a settlement due only during a live scan. Otherwise it can wait for the
    /// next settlement, because no walk starts before this node has applied the scan.
    fn end_move(&mut self, shrinks: bool, state: &State, out: &mut Vec<Action>) {
        self.unseen.end_move(shrinks);
        out.extend(self.post.is_about_to_answer().then_some(Action::Look));
        let scan = state.account(self.key.account).and_then(|row| row.scan.as_ref());
        self.unsettled.mark_if(shrinks);
        if !shrinks && scan.is_some_and(|scan| scan.live.is_some()) {
            self.unsettled.touch();
        }
    }

    fn end_write(&mut self, scan: LogIndex, out: &mut Vec<Action>) {
        if self.unseen.end_write(scan) {
            self.unsettled.touch();
            out.push(Action::Look);
        }
    }
}
