//! Decides whether each waiting upload gets quota, keeps waiting or is refused (protocol rules 5.2 and 5.3).
//!
//! Freed quota goes to the waiters, oldest first. Only an upload that requests quota can be refused. That happens when:
//!
//! - too little quota is left for it,
//! - every live holder has answered the recall since its last grant, and
//! - no younger or failed upload holds quota that may be returned.

use super::update::AccountUpdate;
use crate::{
    Amount, Epoch, Limits, LogIndex, NodeId, OpenUpload, Shortage, UploadOrder, Waiter, WaiterId, WaiterState,
};

/// Returns whether `need` fits into `room`. A dimension in which nothing is needed is ignored.
pub(super) fn fits(need: Amount, room: Amount) -> bool {
    (need.bytes <= 0 || need.bytes <= room.bytes) && (need.files <= 0 || need.files <= room.files)
}

/// Returns whether `held` has quota in a dimension in which `need` exceeds `room`.
fn helps(held: Amount, need: Amount, room: Amount) -> bool {
    (need.bytes > room.bytes && need.bytes > 0 && held.bytes > 0)
        || (need.files > room.files && need.files > 0 && held.files > 0)
}

/// Serves and refuses as many waiters as the rules currently allow.
pub(super) fn decide(update: &mut AccountUpdate<'_>) {
    if update.row.waiters.is_empty() {
        return;
    }
    update.forget_dead_waiters();
    update.serve();
    while update.refuse_one() {
        update.serve();
    }
}

impl AccountUpdate<'_> {
    /// Returns whether the account can issue grants. Its root must be inspected and its usage certain. If it is
    /// limited, every live holder must have confirmed the limit (protocol rule 4.4).
    pub fn takes_grants(&self) -> bool {
        let confirmed = self.live_holders().all(|(_, holder)| holder.confirmed >= self.row.limited_since);
        self.row.inspected && !self.is_uncertain() && (confirmed || !self.row.is_limited())
    }

    pub fn give(&mut self, node: NodeId, epoch: Epoch, limits: Limits, amount: Amount) {
        let index = self.index;
        if amount.is_zero() {
            return;
        }
        self.row.activity = index;
        if amount.bytes > 0 {
            self.row.granted.bytes = index;
        }
        if amount.files > 0 {
            self.row.granted.files = index;
        }
        if let Some(holder) = self.row.holders.get_mut(&(node, epoch)) {
            *holder.outstanding.entry(limits).or_default() += amount;
            holder.last_grant = index;
        }
    }

    fn forget_dead_waiters(&mut self) {
        let dead: Vec<WaiterId> =
            self.row.waiters.keys().filter(|id| !self.alive(id.node, id.epoch)).copied().collect();
        for id in dead {
            self.row.waiters.remove(&id);
        }
    }

    /// Returns the undecided waiters, oldest first. A waiter without an order counts as the youngest.
    fn waiting(&self) -> Vec<WaiterId> {
        let mut waiting: Vec<(bool, Option<UploadOrder>, WaiterId)> = self
            .row
            .waiters
            .iter()
            .filter(|(_, waiter)| waiter.state == WaiterState::Waiting)
            .map(|(id, waiter)| (waiter.order.is_none(), waiter.order, *id))
            .collect();
        waiting.sort();
        waiting.into_iter().map(|(_, _, id)| id).collect()
    }

    /// Grants quota to each waiter whose need fits, oldest first.
    pub fn serve(&mut self) {
        if !self.takes_grants() {
            return;
        }
        for id in self.waiting() {
            let Some(waiter) = self.row.waiters.get(&id) else { continue };
            let need = waiter.need;
            let Some(limits) = self.limits_of(&waiter.username, waiter.incarnation) else { continue };
            if !fits(need, self.room(limits)) || !self.row.holders.contains_key(&(id.node, id.epoch)) {
                continue;
            }
            self.give(id.node, id.epoch, limits, need);
            self.answer_waiter(id, WaiterState::Granted { index: self.index, limits });
        }
    }

    fn answer_waiter(&mut self, id: WaiterId, state: WaiterState) {
        if let Some(waiter) = self.row.waiters.get_mut(&id) {
            waiter.state = state;
        }
    }

    /// Refuses the youngest waiter that may be refused. Returns `false` if there is none.
    fn refuse_one(&mut self) -> bool {
        for id in self.waiting().into_iter().rev() {
            let Some(waiter) = self.row.waiters.get(&id) else { continue };
            let Some(limits) = self.limits_of(&waiter.username, waiter.incarnation) else {
                let shortage = self.shortage(Limits::NONE, waiter.need, true);
                self.answer_waiter(id, WaiterState::Refused(shortage));
                return true;
            };
            if self.may_refuse(waiter, limits) {
                let shortage = self.shortage(limits, waiter.need, false);
                self.answer_waiter(id, WaiterState::Refused(shortage));
                return true;
            }
        }
        false
    }

    fn may_refuse(&self, waiter: &Waiter, limits: Limits) -> bool {
        if !self.row.inspected || self.is_uncertain() {
            return true;
        }
        let room = self.room(limits);
        if fits(waiter.need, room) {
            // Other holders have yet to confirm the limit. Wait for them until the timeout.
            return waiter.time_over;
        }
        let hopeful = |held: Amount| helps(held, waiter.need, room);
        if self.failed_rooms().any(hopeful) {
            return false;
        }
        if waiter.time_over {
            return true;
        }
        self.all_have_answered() && !self.younger_rooms(waiter.order).any(hopeful)
    }

    /// Returns the quota that failed uploads are about to release. These are the refused uploads that are not yet
    /// credited, and the failures that nodes report.
    fn failed_rooms(&self) -> impl Iterator<Item = Amount> {
        let refused = self.row.waiters.values().filter(|waiter| matches!(waiter.state, WaiterState::Refused(_)));
        let reported = self.reported_uploads().filter(|upload| upload.failed).map(|upload| upload.room);
        refused.map(|waiter| waiter.holds).chain(reported)
    }

    /// Returns the quota held by each upload younger than `order`. No upload is younger than `None`.
    fn younger_rooms(&self, order: Option<UploadOrder>) -> impl Iterator<Item = Amount> {
        let uploads = self.reported_uploads().filter(move |upload| order.is_some_and(|mine| upload.order > mine));
        uploads.map(|upload| upload.room)
    }

    /// Returns the unpublished uploads of live epochs. Those of dead epochs count as used quota.
    fn reported_uploads(&self) -> impl Iterator<Item = &OpenUpload> {
        self.live_holders().filter_map(|(_, holder)| holder.answer.as_ref()).flat_map(|answer| answer.uploads.iter())
    }

    /// Returns whether every live holder has answered the recall, and has received no grant since its answer began.
    fn all_have_answered(&self) -> bool {
        self.live_holders()
            .all(|(_, holder)| self.has_answered(holder.last_grant, holder.answer.as_ref().map(|a| a.begun)))
    }

    fn has_answered(&self, last_grant: LogIndex, begun: Option<LogIndex>) -> bool {
        begun.is_some_and(|begun| begun >= self.row.recall.max(last_grant))
    }

    fn shortage(&self, limits: Limits, need: Amount, user_gone: bool) -> Shortage {
        let in_use: Amount = self.live_holders().map(|(_, holder)| holder.outstanding()).sum();
        let silent = self.live_holders().filter(|(_, holder)| {
            holder.outstanding().is_positive()
                && !self.has_answered(holder.last_grant, holder.answer.as_ref().map(|a| a.begun))
        });
        Shortage {
            limits,
            need,
            used: self.row.used,
            in_use,
            dead: self.row.outstanding() - in_use,
            out_of_reach: silent.map(|(node, _)| node).collect(),
            uncertain: !self.row.inspected || self.is_uncertain(),
            user_gone,
        }
    }
}
