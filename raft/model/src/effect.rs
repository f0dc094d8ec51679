//! Hints from apply about the rows that a node should read again.
//!
//! Effects are level-triggered. The state is authoritative, so a duplicated or lost effect does no harm.

use crate::{AccountId, NodeId, SessionId, StorageName, Username};

/// A row that an entry changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The user was changed or deleted. Its sessions may be cut or have gained permissions.
    User(Username),
    /// The session's own row changed (opened, cut, closed).
    Session(SessionId),
    /// A node's epoch began or ended.
    Node(NodeId),
    /// A quota account changed. The node may have to return unused quota, wake a waiting upload, clean up after a dead
    /// node or start a scan.
    Account(AccountId),
    Storage(StorageName),
    /// Secrets, tokens, settings or administrative records changed.
    Settings,
    /// Certificates were revoked, so a session of any user may be cut.
    CertificatesRevoked,
}
