//! Commands for the block and safe lists, and for automatic bans.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::WriteCondition;
use crate::{BanSpec, Cidr, LogIndex, NodeId};

/// A change of the lists or of the automatic bans.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BanCommand {
    /// Creates or replaces a list entry.
    Put {
        range: Cidr,
        expected: Option<WriteCondition>,
        spec: BanSpec,
    },
    Delete {
        range: Cidr,
        expected_revision: Option<LogIndex>,
    },
    /// Makes the bans of one node hold on all nodes. It writes no event, so that a flood cannot fill the history.
    Share {
        node: NodeId,
        sources: Vec<BannedSource>,
    },
    /// Removes up to [`BanCommand::MAX_LIFTED`] automatic bans in a range. The reply is `Nothing` if none is left.
    Lift(Cidr),
    /// Creates a list entry, or extends it by [`BanSpec::added_to`].
    Add {
        range: Cidr,
        spec: BanSpec,
    },
}

/// A client that a node has banned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BannedSource {
    pub address: IpAddr,
    pub length_ms: u64,
    pub reason: String,
}

impl BanCommand {
    /// The most sources in one `Share`.
    pub const MAX_SHARED: usize = 100;
    pub const MAX_LIFTED: usize = 900;
    /// The most automatic bans in the state. The first to end makes way for a new one.
    pub const MAX_AUTOMATIC: usize = 10_000;

    /// Returns an upper bound on the rows that the command touches. Each ban has one index row.
    pub(super) fn max_rows(&self) -> u64 {
        let bans = match self {
            BanCommand::Put { .. } | BanCommand::Add { .. } | BanCommand::Delete { .. } => 1,
            BanCommand::Share { .. } => 2 * Self::MAX_SHARED,
            BanCommand::Lift(_) => Self::MAX_LIFTED,
        };
        2 * bans as u64
    }
}
