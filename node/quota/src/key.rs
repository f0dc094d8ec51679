//! The identity of a quota engine.

use flotilla_model::{Account, AccountId, Epoch, Holder, LogIndex, NodeId};

/// Identifies a quota engine by its holder row, which is the account's record of one epoch's grants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EngineKey {
    pub account: AccountId,
    pub node: NodeId,
    pub epoch: Epoch,
    /// The log index at which the holder row was created.
    pub since: LogIndex,
}

impl EngineKey {
    pub(crate) fn holder_in(self, row: &Account) -> Option<&Holder> {
        row.holders.get(&(self.node, self.epoch)).filter(|holder| holder.since == self.since)
    }
}
