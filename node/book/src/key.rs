//! The name of a book.

use flotilla_model::{Account, AccountId, Epoch, Holder, LogIndex, NodeId};

/// The holder row that a book speaks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BookKey {
    pub account: AccountId,
    pub node: NodeId,
    pub epoch: Epoch,
    pub since: LogIndex,
}

impl BookKey {
    pub(crate) fn holder_in(self, row: &Account) -> Option<&Holder> {
        row.holders.get(&(self.node, self.epoch)).filter(|holder| holder.since == self.since)
    }
}
