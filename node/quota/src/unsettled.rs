//! Collects changes of an account's usage, and batches them into settlements, the updates that a node sends to the Raft
//! log.

use std::collections::BTreeMap;
use std::mem::take;

use flotilla_model::command::{AccountSettlement, CreditItem, MAX_CREDITS, SettleDead};
use flotilla_model::{Amount, Limits, LogIndex};

use crate::key::EngineKey;
use crate::reserved::{AmountsByLimits, take_part};

/// The changes of an account's usage that have not been reported to the Raft log yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct UnsettledUsage {
    stored: AmountsByLimits,
    /// The reserved quota that the next usage update returns to the cluster. This node must not spend it.
    returning: BTreeMap<Limits, Amount>,
    credits: Vec<CreditItem>,
    /// The numbers of the quota requests whose outcome this node has handled, so that the replicated state may forget
    /// them.
    seen: Vec<u64>,
    mark: bool,
    /// The total that this node has stored since the account's `Holder` record for its lease was created.
    total: Amount,
    /// The number of usage changes so far. `settled_changes` counts those that the Raft log has accepted.
    changes: u64,
    settled_changes: u64,
}

impl UnsettledUsage {
    pub fn stored(&self) -> Amount {
        self.stored.values().copied().sum()
    }

    pub fn credits(&self) -> &[CreditItem] {
        &self.credits
    }

    pub fn changes(&self) -> u64 {
        self.changes
    }

    /// Creates a value with no pending changes. `total` is the stored amount that an earlier engine with the same
    /// [`EngineKey`] has already reported.
    pub(crate) fn with_total(total: Amount) -> Self {
        UnsettledUsage { total, ..UnsettledUsage::default() }
    }

    pub(crate) fn has_settled(&self, changes: u64) -> bool {
        self.settled_changes >= changes
    }

    /// Increments the change counter. This forces a usage update to the Raft log, even if the update is empty.
    pub(crate) fn touch(&mut self) {
        self.changes += 1;
    }

    pub(crate) fn store(&mut self, parts: AmountsByLimits) {
        for (tag, amount) in parts {
            self.total += amount;
            *self.stored.entry(tag).or_default() += amount;
        }
        self.touch();
    }

    pub(crate) fn give_back(&mut self, room: impl IntoIterator<Item = (Limits, Amount)>) {
        for (limits, amount) in room.into_iter().filter(|(_, amount)| !amount.is_zero()) {
            *self.returning.entry(limits).or_default() += amount;
            self.touch();
        }
    }

    pub(crate) fn credit(&mut self, item: CreditItem) {
        self.credits.push(item);
        self.touch();
    }

    pub(crate) fn acknowledge(&mut self, request: u64) {
        self.seen.push(request);
        self.touch();
    }

    pub(crate) fn mark_if(&mut self, is_over_counted: bool) {
        if is_over_counted {
            self.mark = true;
            self.touch();
        }
    }

    /// Moves the pending changes into a usage update for the Raft log. Returns the update, and the value of
    /// [`Self::changes`] up to which all changes are then reported.
    ///
    /// The caller must ensure that no running file removal began before log index `through`.
    pub(crate) fn take_settlement(&mut self, key: EngineKey, through: LogIndex) -> (AccountSettlement, u64) {
        let credits = self.credits.drain(..self.credits.len().min(MAX_CREDITS)).collect();
        let counts = |(_, amount): &(Limits, Amount)| !amount.is_zero();
        let reported = self.stored.remove(&None).unwrap_or_default();
        let spent = take(&mut self.stored).into_iter().filter_map(|(tag, amount)| Some((tag?, amount)));
        let settlement = AccountSettlement {
            account: key.account,
            since: key.since,
            spent: spent.filter(counts).collect(),
            returned: take(&mut self.returning).into_iter().filter(counts).collect(),
            reported,
            credits,
            settled_through: self.credits.iter().map(|credit| credit.measured).fold(through, LogIndex::min),
            mark: take(&mut self.mark),
            disturbed: false,
            seen: take(&mut self.seen),
        };
        (settlement, if self.credits.is_empty() { self.changes } else { self.settled_changes })
    }

    pub(crate) fn delivered(&mut self, changes: u64) {
        self.settled_changes = self.settled_changes.max(changes);
    }

    /// Makes the changes in `settlement` pending again, because the Raft log did not accept it.
    pub(crate) fn restore(&mut self, settlement: AccountSettlement) {
        let spent = settlement.spent.into_iter().map(|(limits, amount)| (Some(limits), amount));
        for (tag, amount) in spent.chain([(None, settlement.reported)]) {
            *self.stored.entry(tag).or_default() += amount;
        }
        self.give_back(settlement.returned);
        self.credits.extend(settlement.credits);
        self.mark |= settlement.mark;
        self.seen.extend(settlement.seen);
        self.touch();
    }

    /// Stops treating quota as reserved that has been spent on stored data or queued for return. This undoes
    /// `ReservedQuota::adopt_ungranted` after the Raft log did not accept that reservation.
    ///
    /// `left` is the amount still to undo, and is reduced by the amount undone here.
    pub(crate) fn disown(&mut self, left: &mut Amount) {
        let part = take_part(self.stored.entry(Some(Limits::NONE)).or_default(), left);
        *self.stored.entry(None).or_default() += part;
        take_part(self.returning.entry(Limits::NONE).or_default(), left);
    }

    /// Builds the last usage update after the node's lease has ended. It states the total that the node stored under
    /// that lease (protocol rule 7.1).
    pub(crate) fn final_settlement(&self, EngineKey { account, node, epoch, since }: EngineKey) -> SettleDead {
        let credits = self.credits.iter().take(MAX_CREDITS).copied().collect();
        // The files of credits that do not fit stay charged until a scan.
        let mark = self.mark || self.credits.len() > MAX_CREDITS;
        SettleDead { account, node, epoch, since, total: self.total, credits, mark }
    }
}
