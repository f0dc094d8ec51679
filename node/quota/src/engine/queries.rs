//! The quota engine's read-only queries.

use flotilla_model::{Amount, Limits, LogIndex, State};

use super::QuotaEngine;
use crate::key::EngineKey;
use crate::unsettled::UnsettledUsage;

impl QuotaEngine {
    pub fn key(&self) -> EngineKey {
        self.key
    }

    /// Returns the quota that is currently charged to the upload.
    pub fn held(&self, upload: u64) -> Amount {
        self.reserved.held(upload)
    }

    /// Returns whether some of the upload's quota was obtained under other limits, and may not be spent by a user with
    /// `limits` (protocol rule 4.4).
    pub fn is_outdated(&self, upload: u64, limits: Limits) -> bool {
        self.reserved.is_outdated(upload, limits)
    }

    /// Returns the quota that is reserved for this node, not yet charged to an upload, and available to a user with
    /// these limits.
    pub fn spendable(&self, limits: Limits) -> Amount {
        self.reserved.spendable(limits)
    }

    /// Returns whether the upload's request is queued in the replicated state, waiting for quota to become free.
    pub fn is_waiting(&self, upload: u64) -> bool {
        self.requests.is_waiting(upload)
    }

    /// Returns the total size of the removed files that stay charged because they are still open on this node.
    pub fn held_back_bytes(&self) -> i64 {
        self.captures.held_bytes()
    }

    /// Returns the log index of the last usage scan whose start this node confirmed. For files written in place, sizes
    /// recorded before that scan are stale.
    pub fn last_scan(&self) -> LogIndex {
        self.disturbances.scan
    }

    pub fn unsettled(&self) -> &UnsettledUsage {
        &self.unsettled
    }

    /// Returns whether the engine has anything to send to the Raft log: usage changes, or unspent quota to return after
    /// the last session has left.
    pub fn is_dirty(&self) -> bool {
        let has_idle_room = self.sessions == 0 && !self.reserved.spendable(Limits::NONE).is_zero();
        !self.unsettled.has_settled(self.unsettled.changes()) || has_idle_room
    }

    /// Returns whether a finished session's usage has reached the Raft log, so that the session may be closed there.
    /// `changes` is the value of [`UnsettledUsage::changes`] when the session left.
    pub fn may_close(&self, changes: u64) -> bool {
        self.unsettled.has_settled(changes)
            && (self.sessions > 0 || !(self.is_dirty() || self.has_proposals_in_flight()))
    }

    /// Returns whether the engine may be dropped.
    ///
    /// Even an idle engine must stay while the account lists this node as holding quota. If the node loses its lease,
    /// the engine has to report that none of its operations is still running.
    pub fn is_finished(&self, state: &State) -> bool {
        if !state.epoch_alive(self.key.node, self.key.epoch) {
            return self.outbox.is_settled_dead();
        }
        let is_known = state.account(self.key.account).is_some_and(|row| self.key.holder_in(row).is_some());
        !is_known && !self.is_in_use() && !self.is_dirty()
    }

    pub(super) fn is_in_use(&self) -> bool {
        let has_jobs = self.reserved.has_uploads() || self.captures.oldest().is_some() || !self.disturbances.is_quiet();
        self.sessions > 0 || has_jobs || self.has_proposals_in_flight()
    }

    fn has_proposals_in_flight(&self) -> bool {
        self.requests.has_in_flight() || self.outbox.has_in_flight()
    }
}
