//! The identity of a quota engine.

use flotilla_model::{Account, AccountId, Epoch, Holder, LogIndex, NodeId};

/// Identifies a quota engine by its account, its node and the node's lease (`epoch`). It matches one [`Holder`], the
/// account's record of the quota reserved under that lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EngineKey {
    pub account: AccountId,
    pub node: NodeId,
    pub epoch: Epoch,
    /// The log index at which the account's [`Holder`] record for this node and epoch was created.
    pub since: LogIndex,
}

impl EngineKey {
    pub(crate) fn holder_in(self, row: &Account) -> Option<&Holder> {
        row.holders.get(&(self.node, self.epoch)).filter(|holder| holder.since == self.since)
    }
}
