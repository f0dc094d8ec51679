//! The outbox, which sends settlements to the log.
//!
//! Only one settlement is in flight at a time. Otherwise a recall answer, which states that all room is returned, could
//! overtake a settlement that returns some of it.

use flotilla_model::command::{AccountCommand, AccountSettlement, ConfirmLimited, RecallAnswer, ScanSettlement};
use flotilla_model::{Account, Amount, Holder, LoanStage, LogIndex, State};

use super::Book;
use crate::event::{Action, Errand};

/// The number of credited file names that a node may pin in the log. At this number it sends a settlement only to
/// report its progress, so that apply can drop them (protocol rule 6.2).
const NAMES_HELD_UP: usize = 256;

/// The settlement in flight, and the confirmations and answers that the log has accepted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Post {
    carried: Option<Parcel>,
    /// The last limit confirmation that the log accepted. The next two fields hold the last recall answer and scan
    /// message. The local state may not show them yet.
    confirmed: LogIndex,
    answered: LogIndex,
    said: Option<Word>,
    /// The change count at the last recall answer. `None` if an upload has changed since then.
    answer_covers: Option<u64>,
    owes_answer: bool,
    /// The last scan whose confirmation has stopped waiting for earlier writes.
    writes_awaited: LogIndex,
    life: Life,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Parcel {
    settlement: AccountSettlement,
    changes: u64,
    purpose: Purpose,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Purpose {
    Settle,
    Confirm { limited_since: LogIndex, held: Amount },
    Answer { begun: LogIndex },
    Scan(Word),
}

/// A scan's confirmation or report (protocol rule 7.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Word {
    pub begun: LogIndex,
    pub is_report: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Life {
    #[default]
    Alive,
    Dead,
    Settling,
    Settled,
}

impl Post {
    pub fn is_carrying(&self) -> bool {
        self.carried.is_some()
    }

    pub fn is_about_to_answer(&self) -> bool {
        self.owes_answer && !self.is_carrying()
    }

    pub fn outdate_answer(&mut self) {
        self.answer_covers = None;
    }

    pub fn is_settled_dead(&self) -> bool {
        self.life == Life::Settled
    }

    pub fn last_heard(&mut self, is_answered: bool) {
        self.life = if is_answered { Life::Settled } else { Life::Dead };
    }
}

impl Book {
    /// Returns whether `Event::Look` may have something to send, although the account's row has not changed.
    pub(super) fn has_news(&self) -> bool {
        self.post.life == Life::Dead || (self.has_news_for_waiters() && !self.post.owes_answer)
    }

    fn has_news_for_waiters(&self) -> bool {
        self.short && self.post.answer_covers != Some(self.unsettled.changes())
    }

    /// Sends a plain settlement if there are changes. A pending recall answer takes precedence, and includes them.
    pub(super) fn settle(&mut self, applied: LogIndex, out: &mut Vec<Action>) {
        if self.is_dirty() && !self.post.is_carrying() && !self.post.owes_answer && self.post.life == Life::Alive {
            out.push(Action::Settle(self.pack(Purpose::Settle, applied)));
        }
    }

    pub(super) fn send_what_is_owed(&mut self, own: Option<(&Account, &Holder)>, state: &State, out: &mut Vec<Action>) {
        self.post.owes_answer = own.is_some_and(|(row, holder)| self.owes_answer(row, holder));
        if let Some((row, holder)) = own {
            let word = self.due_word(row, out);
            let next = self.next_parcel(row, holder, word, state);
            out.extend(next.map(|command| Action::Send(Errand::Parcel, command)));
        }
        if self.post.is_carrying() {
            return;
        }
        let through = self.may_settle_through(state.applied_index());
        let holds_up = !self.is_dirty() && own.is_some_and(|(row, holder)| holds_up_names(row, holder, through));
        if holds_up {
            self.unsettled.touch();
        }
        if self.is_dirty() {
            out.push(Action::Due { at_once: self.members == 0 || holds_up });
        }
    }

    fn next_parcel(
        &mut self,
        row: &Account,
        holder: &Holder,
        word: Option<Word>,
        state: &State,
    ) -> Option<AccountCommand> {
        let applied = state.applied_index();
        if self.post.is_carrying() {
            None
        } else if row.is_limited() && self.post.confirmed.max(holder.confirmed) < row.limited_since {
            Some(self.confirm(row.limited_since, applied))
        } else if let Some(word) = word {
            let said = self.say(word, applied);
            Some(if word.is_report { AccountCommand::ScanReport(said) } else { AccountCommand::ScanConfirm(said) })
        } else {
            // A rename in progress may not have seen the claim, so the answer waits for it (protocol rule 10.2).
            let is_claimed = state.loans(row.id).iter().any(|loan| loan.stage == LoanStage::Claimed);
            let may_move_it = is_claimed && self.unseen.is_moving();
            (self.post.owes_answer && !may_move_it && !self.asks.is_on_the_way()).then(|| self.answer(applied))
        }
    }

    /// Confirms the account's new limit. From now on the node spends only grants (protocol rule 4.4).
    fn confirm(&mut self, limited_since: LogIndex, applied: LogIndex) -> AccountCommand {
        let held = self.room.adopt_ungranted();
        let settlement = self.pack(Purpose::Confirm { limited_since, held }, applied);
        AccountCommand::Confirm(ConfirmLimited { settlement, limited_since, held })
    }

    fn owes_answer(&self, row: &Account, holder: &Holder) -> bool {
        let wanted = if self.short { row.recall.max(holder.last_grant) } else { row.recall };
        let logged = holder.answer.as_ref().map_or(holder.since, |answer| answer.begun);
        let sent = match self.post.carried {
            Some(Parcel { purpose: Purpose::Answer { begun }, .. }) => begun,
            _ => self.post.answered,
        };
        sent.max(logged) < wanted || self.has_news_for_waiters()
    }

    /// Answers a recall by giving back the unspent room and listing the unpublished uploads (protocol rule 5.1).
    fn answer(&mut self, begun: LogIndex) -> AccountCommand {
        self.unsettled.give_back(self.room.empty_pots());
        let settlement = self.pack(Purpose::Answer { begun }, begun);
        (self.post.owes_answer, self.post.answer_covers) = (false, Some(self.unsettled.changes()));
        AccountCommand::Answer(RecallAnswer { settlement, begun, uploads: self.room.open_uploads(self.key.node) })
    }

    /// Returns the scan confirmation or report that is due, if any.
    ///
    /// A confirmation waits a limited time for earlier in-place writes to end. A write that takes longer disturbs the
    /// scan.
    fn due_word(&mut self, row: &Account, out: &mut Vec<Action>) -> Option<Word> {
        let scan = row.scan.as_ref()?;
        let live = scan.live.as_ref().filter(|live| live.awaited.contains(&(self.key.node, self.key.epoch)))?;
        let word = Word { begun: scan.begun, is_report: live.walked.is_some() };
        if !word.is_report && self.unseen.scan < word.begun {
            self.unseen.begin_scan(word.begun);
            out.extend(self.unseen.writes_from_before().then_some(Action::AwaitWrites(word.begun)));
        }
        let waits = !word.is_report && self.unseen.writes_from_before() && self.post.writes_awaited < word.begun;
        (!waits && self.post.said < Some(word)).then_some(word)
    }

    pub(super) fn writes_awaited(&mut self, scan: LogIndex, out: &mut Vec<Action>) {
        self.post.writes_awaited = self.post.writes_awaited.max(scan);
        out.push(Action::Look);
    }

    /// Builds a scan confirmation or report. A report also covers operations in progress, which the walk may have
    /// missed.
    pub(super) fn say(&mut self, word: Word, applied: LogIndex) -> ScanSettlement {
        if word.is_report {
            self.room.doubt_all();
        } else {
            self.unseen.forget_moves();
        }
        ScanSettlement { begun: word.begun, settlement: self.pack(Purpose::Scan(word), applied) }
    }

    fn may_settle_through(&self, applied: LogIndex) -> LogIndex {
        self.captures.oldest().map_or(applied, |oldest| oldest.min(applied))
    }

    fn pack(&mut self, purpose: Purpose, applied: LogIndex) -> AccountSettlement {
        if self.members == 0 {
            self.unsettled.give_back(self.room.empty_pots());
        }
        let (mut settlement, changes) = self.unsettled.pack(self.key, self.may_settle_through(applied));
        let is_report = matches!(purpose, Purpose::Scan(Word { is_report: true, .. }));
        let hides_something = self.unseen.is_under_way() || self.captures.has_nameless();
        settlement.disturbed = self.unseen.take() || (is_report && hides_something);
        self.post.carried = Some(Parcel { settlement: settlement.clone(), changes, purpose });
        settlement
    }

    pub(super) fn parcel_heard(&mut self, is_taken: bool) {
        let Some(parcel) = self.post.carried.take() else { return };
        if !is_taken {
            return self.unpack(parcel);
        }
        self.unsettled.delivered(parcel.changes);
        match parcel.purpose {
            Purpose::Settle => {}
            Purpose::Confirm { limited_since, .. } => self.post.confirmed = limited_since,
            Purpose::Answer { begun } => self.post.answered = begun,
            Purpose::Scan(word) => self.post.said = Some(word),
        }
    }

    fn unpack(&mut self, parcel: Parcel) {
        self.unseen.shrunk |= parcel.settlement.disturbed;
        self.unsettled.unpack(parcel.settlement);
        // The log did not count this room as granted, so it must not be settled as granted.
        if let Purpose::Confirm { mut held, .. } = parcel.purpose {
            self.room.disown_held(&mut held);
            self.unsettled.disown(&mut held);
            self.room.disown_unspent(&mut held);
        }
    }

    /// Settles a dead epoch whose process outlived its lease, once all its work has ended (protocol rule 7.1).
    pub(super) fn settle_dead(&mut self, row: Option<&Account>, out: &mut Vec<Action>) {
        let is_open = |row| self.key.holder_in(row).is_some_and(|holder| !holder.settled) || self.is_dirty();
        self.post.life = match self.post.life {
            Life::Settling | Life::Settled => return,
            _ if self.is_in_use() => Life::Dead,
            _ if !row.is_some_and(is_open) => Life::Settled,
            _ => {
                out.push(Action::Send(Errand::Last, AccountCommand::SettleDead(self.unsettled.last(self.key))));
                Life::Settling
            }
        };
    }
}

/// Returns whether a settlement would unpin at least [`NAMES_HELD_UP`] credited names. Names credited after a running
/// capture began do not count. They stay pinned, so they would cause endless settlements.
fn holds_up_names(row: &Account, holder: &Holder, through: LogIndex) -> bool {
    let passed = row.credited.values().filter(|index| (holder.settled_through + 1..=through).contains(index));
    row.credited.len() >= NAMES_HELD_UP && passed.count() >= NAMES_HELD_UP
}
