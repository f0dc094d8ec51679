//! Decides whether each waiting upload gets quota, keeps waiting or is refused (protocol rules 5.2 and 5.3).
//!
//! Freed quota goes to the oldest waiting upload first. Only an upload that requests quota can be refused. That happens
//! when:
//!
//! - too little quota is left for it,
//! - every live node has returned its unused quota since it last reserved any, and
//! - no younger or failed upload holds quota that may be returned.

use super::update::AccountUpdate;
use crate::{
    Amount, Epoch, Limits, LogIndex, NodeId, OpenUpload, Shortage, UploadOrder, Waiter, WaiterId, WaiterState,
};

/// Returns whether `need` fits into the free quota `room`. Bytes or files are not compared if none are needed.
pub(super) fn fits(need: Amount, room: Amount) -> bool {
    (need.bytes <= 0 || need.bytes <= room.bytes) && (need.files <= 0 || need.files <= room.files)
}

/// Returns whether releasing `held` would help a request for `need`: whether it includes bytes when the free quota
/// `room` is short of bytes, or files when `room` is short of files.
fn helps(held: Amount, need: Amount, room: Amount) -> bool {
    (need.bytes > room.bytes && need.bytes > 0 && held.bytes > 0)
        || (need.files > room.files && need.files > 0 && held.files > 0)
}

/// Grants or refuses every waiting quota request that can be decided now.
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
    /// Returns whether nodes may reserve quota in this account now.
    ///
    /// Its folder must have been checked for existing files, and its usage must not be possibly under-counted. If it
    /// has a limit, every live node that uses it must have confirmed that limit (protocol rule 4.4).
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

    /// Returns the quota requests that are still waiting, oldest upload first. Those whose `order` is `None` come last.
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

    /// Reserves quota for each waiting request that fits into the free quota, oldest upload first.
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

    /// Refuses one waiting quota request, trying the youngest upload first. Returns `false` if no request may be
    /// refused yet.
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

    /// Returns the amounts of quota that failed uploads still hold and are about to release. This covers uploads that
    /// were refused more quota, and uploads that their nodes reported as failed.
    fn failed_rooms(&self) -> impl Iterator<Item = Amount> {
        let refused = self.row.waiters.values().filter(|waiter| matches!(waiter.state, WaiterState::Refused(_)));
        let reported = self.reported_uploads().filter(|upload| upload.failed).map(|upload| upload.room);
        refused.map(|waiter| waiter.holds).chain(reported)
    }

    /// Returns the quota held by each upload that is younger than the upload at `order`. Returns nothing if `order` is
    /// `None`.
    fn younger_rooms(&self, order: Option<UploadOrder>) -> impl Iterator<Item = Amount> {
        let uploads = self.reported_uploads().filter(move |upload| order.is_some_and(|mine| upload.order > mine));
        uploads.map(|upload| upload.room)
    }

    /// Returns the unfinished uploads that live nodes have reported. Uploads of nodes that lost their lease are left
    /// out, because their quota is treated as used.
    fn reported_uploads(&self) -> impl Iterator<Item = &OpenUpload> {
        self.live_holders().filter_map(|(_, holder)| holder.answer.as_ref()).flat_map(|answer| answer.uploads.iter())
    }

    /// Returns whether every live node that uses the account has answered the request to return unused quota, and has
    /// reserved no more since it began that answer.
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
